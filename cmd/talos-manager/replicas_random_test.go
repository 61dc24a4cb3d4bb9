package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// dbProxy is a TCP proxy to a database that a test can disconnect.
type dbProxy struct {
	t            *testing.T
	target, addr string
	mu           sync.Mutex
	disconnected bool
	open         []net.Conn
}

func newDBProxy(t *testing.T, target string) *dbProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := &dbProxy{t: t, target: target, addr: l.Addr().String()}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(conn)
		}
	}()
	return p
}

func (p *dbProxy) forward(clientConn net.Conn) {
	defer clientConn.Close()
	dbConn, err := net.Dial("tcp", p.target)
	if err != nil {
		return
	}
	defer dbConn.Close()
	p.mu.Lock()
	disconnected := p.disconnected
	p.open = append(p.open, clientConn, dbConn)
	p.mu.Unlock()
	if disconnected {
		return
	}
	go func() {
		io.Copy(dbConn, clientConn) //nolint:errcheck // it ends with the connection
		dbConn.Close()
	}()
	io.Copy(clientConn, dbConn) //nolint:errcheck
}

func (p *dbProxy) setDisconnected(disconnected bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disconnected = disconnected
	for _, conn := range p.open {
		conn.Close()
	}
	p.open = nil
}

// failureRoundsEnv sets the number of random replica failures after the first kill.
const failureRoundsEnv = "TALOS_MANAGER_TEST_FAILURES"

// Three replicas share a small database behind a pooler, as hosting companies offer it. One is killed during installs, and
// others are killed, stopped and disconnected at random. Nothing may be lost, and nothing that must happen once may happen
// twice.
func TestReplicasThatFailAtRandomLoseNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 3)
	server := storetest.DedicatedServer(t, "max_connections=20")
	address := storetest.StartPooler(t, server, 10)
	config, err := pgx.ParseConfig(address)
	if err != nil {
		t.Fatal(err)
	}
	pooler := fmt.Sprintf("%s:%d", config.Host, config.Port)
	front := newBalancer(t)
	var all []*managerProcess
	var cables []*dbProxy
	for range 3 {
		c := newDBProxy(t, pooler)
		cables = append(cables, c)
		all = append(all, newSimulatedManager(t, l, "DATABASE_URL="+strings.Replace(address, pooler, c.addr, 1), "SEAL_KEY="+sealKey, "HOST=http://"+front.addr))
	}
	for _, p := range all {
		p.launch()
	}
	for _, p := range all {
		p.waitForAPI()
	}
	front.setBackends(all...)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	l.addAccounts(ctx, all[0].client)
	ops := l.startInstalls(ctx, all[0].client)

	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // no secret
	w := newJournalReader(ctx, t, server.Address(config.Database))
	rounds, _ := strconv.Atoi(os.Getenv(failureRoundsEnv))
	for round := range 1 + rounds {
		before := w.countFinishedSteps(ctx)
		eventually(t, "the installs go on", func() bool {
			inside := len(w.activeLeases(ctx)) > 0
			if round == 0 { // the victim must be inside a step, or the kill proves nothing
				return inside && w.countFinishedSteps(ctx) > before
			}
			return !inside || w.countFinishedSteps(ctx) > before
		})
		i := random.IntN(3)
		held := w.activeLeases(ctx)
		if round == 0 { // the victim dies inside a step of each operation
			all[i].kill()
			killed := time.Now()
			if took := w.waitForResumption(ctx, held, killed); took > 30*time.Second {
				t.Errorf("it took %s until another one went on", took)
			}
			all[i].start()
			continue
		}
		switch random.IntN(3) {
		case 0:
			all[i].kill()
			all[i].start()
		case 1: // it resumes unaware that time has passed
			all[i].process.Process.Signal(syscall.SIGSTOP) //nolint:errcheck // it lives
			time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
			all[i].process.Process.Signal(syscall.SIGCONT) //nolint:errcheck
		case 2:
			cables[i].setDisconnected(true)
			time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
			cables[i].setDisconnected(false)
		}
	}
	l.waitForSuccess(ctx, all[0].client, ops)
	l.assertImageWrittenOnce()
	l.assertSingleEtcdCluster(ctx, all[0].client)
}

// A load balancer polls each replica's readiness. The replicas restart one by one while they are in use.
func TestARollingRestartDropsNoRequests(t *testing.T) {
	t.Parallel()
	database := storetest.UnmigratedPostgres(t).Options.DatabaseURL
	var all []*managerProcess
	ready := make([]atomic.Bool, 3)
	for range 3 {
		p := newManagerProcess(t, "DATABASE_URL="+database, "SEAL_KEY="+sealKey, "DRAIN=1s")
		p.start()
		all = append(all, p)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	for i, p := range all {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				r, err := fresh.Get(p.url + "/readyz")
				ready[i].Store(err == nil && r.StatusCode == http.StatusOK)
				if err == nil {
					r.Body.Close()
				}
			}
		})
	}
	var asked atomic.Int64
	for n := range 4 {
		running.Go(func() {
			for i := n; ctx.Err() == nil; i++ {
				time.Sleep(10 * time.Millisecond)
				if !ready[i%3].Load() {
					continue
				}
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, all[i%3].url+"/api/v1/servers", nil)
				if err != nil {
					t.Error(err)
					return
				}
				r.SetBasicAuth("admin", password)
				resp, err := fresh.Do(r)
				if err != nil {
					t.Errorf("a request was refused: %v", err)
					return
				}
				if resp.Body.Close(); resp.StatusCode != http.StatusOK {
					t.Errorf("a request got %s", resp.Status)
					return
				}
				asked.Add(1)
			}
		})
	}
	for i, p := range all {
		eventually(t, "the others are ready", func() bool { return ready[(i+1)%3].Load() && ready[(i+2)%3].Load() })
		p.signalAndWait(syscall.SIGTERM)
		p.start()
	}
	stop()
	running.Wait()
	if asked.Load() < 100 {
		t.Errorf("only %d requests were made", asked.Load())
	}
}
