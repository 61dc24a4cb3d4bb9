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

// cable leads to a database, and can be pulled.
type cable struct {
	t      *testing.T
	to, at string
	mu     sync.Mutex
	pulled bool
	open   []net.Conn
}

func newCable(t *testing.T, to string) *cable {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	c := &cable{t: t, to: to, at: l.Addr().String()}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			go c.pass(near)
		}
	}()
	return c
}

func (c *cable) pass(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", c.to)
	if err != nil {
		return
	}
	defer far.Close()
	c.mu.Lock()
	pulled := c.pulled
	c.open = append(c.open, near, far)
	c.mu.Unlock()
	if pulled {
		return
	}
	go func() {
		io.Copy(far, near) //nolint:errcheck // it ends with the connection
		far.Close()
	}()
	io.Copy(near, far) //nolint:errcheck
}

func (c *cable) pull(pulled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulled = pulled
	for _, conn := range c.open {
		conn.Close()
	}
	c.open = nil
}

// roundsVariable is how often a replica fails at random, besides the one that is killed first.
const roundsVariable = "TALOS_MANAGER_TEST_FAILURES"

// Three replicas share a small database behind a pooler, as companies rent it. One is killed while servers are installed, and others are killed, stopped
// and cut off at random: nothing is lost, and nothing that must happen once happens twice.
func TestReplicasThatFailAtRandomLoseNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 3)
	server := storetest.OwnServer(t, "max_connections=20")
	address := storetest.Pooler(t, server, 10)
	config, err := pgx.ParseConfig(address)
	if err != nil {
		t.Fatal(err)
	}
	pooler := fmt.Sprintf("%s:%d", config.Host, config.Port)
	front := newBalancer(t)
	var all []*program
	var cables []*cable
	for range 3 {
		c := newCable(t, pooler)
		cables = append(cables, c)
		all = append(all, serve(t, l, "DATABASE_URL="+strings.Replace(address, pooler, c.at, 1), "SEAL_KEY="+sealKey, "HOST=http://"+front.addr))
	}
	for _, p := range all {
		p.launch()
	}
	for _, p := range all {
		p.answers()
	}
	front.to(all...)
	ctx, cancel := context.WithTimeout(t.Context(), story)
	defer cancel()
	l.accounts(ctx, all[0].client)
	ops := l.install(ctx, all[0].client)

	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // no secret
	w := watch(ctx, t, server.Address(config.Database))
	rounds, _ := strconv.Atoi(os.Getenv(roundsVariable))
	for round := range 1 + rounds {
		before := w.finishedSteps(ctx)
		eventually(t, "the installs go on", func() bool {
			inside := len(w.look(ctx)) > 0
			if round == 0 { // who dies must be inside of one, or its death proves nothing
				return inside && w.finishedSteps(ctx) > before
			}
			return !inside || w.finishedSteps(ctx) > before
		})
		i := random.IntN(3)
		held := w.look(ctx)
		if round == 0 { // whoever it is, it dies inside a step of each operation
			all[i].kill()
			killed := time.Now()
			if took := w.resumed(ctx, held, killed); took > 30*time.Second {
				t.Errorf("it took %s until another one went on", took)
			}
			all[i].start()
			continue
		}
		switch random.IntN(3) {
		case 0:
			all[i].kill()
			all[i].start()
		case 1: // it wakes up, and believes that no time has passed
			all[i].process.Process.Signal(syscall.SIGSTOP) //nolint:errcheck // it lives
			time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
			all[i].process.Process.Signal(syscall.SIGCONT) //nolint:errcheck
		case 2:
			cables[i].pull(true)
			time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
			cables[i].pull(false)
		}
	}
	l.finished(ctx, all[0].client, ops)
	l.written()
	l.etcd(ctx, all[0].client)
}

// A load balancer asks each replica whether it is ready. All are restarted, one after the other, while people use them.
func TestARollingRestartRefusesNobody(t *testing.T) {
	t.Parallel()
	database := storetest.EmptyPostgres(t).Options.DatabaseURL
	var all []*program
	ready := make([]atomic.Bool, 3)
	for range 3 {
		p := manager(t, "DATABASE_URL="+database, "SEAL_KEY="+sealKey, "DRAIN=1s")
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
		p.signal(syscall.SIGTERM)
		p.start()
	}
	stop()
	running.Wait()
	if asked.Load() < 100 {
		t.Errorf("only %d requests were made", asked.Load())
	}
}
