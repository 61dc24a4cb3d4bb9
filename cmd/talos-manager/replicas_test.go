package main

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const sealKey = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"

// Two replicas start simultaneously on an empty database. One is killed in the middle of install steps. The other takes over
// within 30 s, and nothing that must happen once happens twice.
func TestAReplicaFinishesWhatAKilledOneWasDoing(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 3)
	database := storetest.UnmigratedPostgres(t).Options.DatabaseURL
	front := newBalancer(t)
	a := newSimulatedManager(t, l, "DATABASE_URL="+database, "SEAL_KEY="+sealKey, "HOST=http://"+front.addr)
	b := newSimulatedManager(t, l, "DATABASE_URL="+database, "SEAL_KEY="+sealKey, "HOST=http://"+front.addr)
	a.launch()
	b.launch()
	a.waitForAPI()
	b.waitForAPI()
	front.setBackends(a, b)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	assertSameSSHKey(ctx, t, a.client, b.client)
	l.addAccounts(ctx, a.client)
	ops := l.startInstalls(ctx, a.client)

	w := newJournalReader(ctx, t, database)
	// Wait until both replicas are inside steps, so that either dies in the middle of one. Sometimes one replica has claimed
	// everything, and then either may be killed.
	eventually(t, "the replicas are inside steps", func() bool {
		done, holders := w.countFinishedSteps(ctx), len(w.activeLeases(ctx).holders())
		return done >= 3*len(ops) && holders == 2 || done >= 7*len(ops) && holders > 0
	})
	a.kill()
	killed := time.Now()
	held := w.activeLeases(ctx)
	resumed := w.waitForResumption(ctx, held, killed)
	t.Logf("killed inside %s; every step that was held went on within %.1f s", strings.Join(held.steps(), ", "), resumed.Seconds())
	if resumed > 30*time.Second {
		t.Errorf("it took %s until the other one went on", resumed)
	}
	l.waitForSuccess(ctx, b.client, ops)
	l.assertImageWrittenOnce()
	l.assertSingleEtcdCluster(ctx, b.client)
	for _, m := range l.machines {
		// Three boots are normal: delivery, rescue and Talos. A kill between a request and its record may add one rescue boot.
		if n := m.BootCount(); n > 4 {
			t.Errorf("%s booted %d times", m.Name, n)
		}
	}
	a.start() // it returns and finds nothing to do
	left, err := a.client.Operations(ctx, client.OperationFilter{States: []string{"active"}})
	if err != nil || len(left.Items) > 0 {
		t.Errorf("left: %v, %v", left.Items, err)
	}
}

func TestThreeInstallsSurviveARestartOfPostgres(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 2)
	server := storetest.DedicatedServer(t)
	database := storetest.PostgresOn(t, server).Options.DatabaseURL
	p := newSimulatedManager(t, l, "DATABASE_URL="+database, "SEAL_KEY="+sealKey)
	p.start()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	l.addAccounts(ctx, p.client)
	ops := l.startInstalls(ctx, p.client)
	w := newJournalReader(ctx, t, database)
	for range 2 {
		before := w.countFinishedSteps(ctx)
		eventually(t, "the installs go on", func() bool { return w.countFinishedSteps(ctx) >= before+3 })
		if err := server.Stop(); err != nil {
			t.Fatal(err)
		}
		_, err := p.client.Operation(ctx, ops[0].ID)
		if e := new(client.Error); !errors.As(err, &e) || e.Kind != client.Unavailable || !strings.Contains(e.Message, "is unreachable") || e.Hint == "" {
			t.Errorf("without its database it says: %v", err)
		}
		if err := server.Start(); err != nil {
			t.Fatal(err)
		}
	}

	l.waitForSuccess(ctx, p.client, ops)
	l.assertImageWrittenOnce()
	l.assertSingleEtcdCluster(ctx, p.client)
	bootstraps, err := p.client.Operations(ctx, client.OperationFilter{Kind: "cluster.bootstrap"})
	if err != nil || len(bootstraps.Items) != 1 {
		t.Fatalf("bootstraps: %+v, %v", bootstraps.Items, err)
	}
	l.waitForSuccess(ctx, p.client, bootstraps.Items) // it may end after the installs
}

// assertSameSSHKey checks that replicas that start together agree on one SSH key.
func assertSameSSHKey(ctx context.Context, t *testing.T, a, b *client.Client) {
	t.Helper()
	first, err := a.SSHKey(ctx)
	if err != nil {
		t.Fatal(err)
	}
	second, err := b.SSHKey(ctx)
	if err != nil || first != second {
		t.Fatalf("two keys: %v and %v, %v", first, second, err)
	}
}

// journalReader reads the journal directly from the database.
type journalReader struct {
	t    *testing.T
	pool *pgxpool.Pool
}

func newJournalReader(ctx context.Context, t *testing.T, database string) *journalReader {
	t.Helper()
	pool, err := pgxpool.New(ctx, database)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return &journalReader{t, pool}
}

// lease is an operation that a replica currently holds.
type lease struct {
	ID, Holder, Step string
	Revision         int64
}

type leases []lease

func (r *journalReader) activeLeases(ctx context.Context) leases {
	r.t.Helper()
	rows, err := r.pool.Query(ctx, `SELECT id, holder, step, revision FROM operations WHERE holder <> '' AND lease_until > $1
		AND state NOT IN ('succeeded', 'failed', 'cancelled')`, time.Now().UnixMicro())
	if err != nil {
		r.t.Fatal(err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[lease])
	if err != nil {
		r.t.Fatal(err)
	}
	return all
}

func (all leases) holders() (names []string) {
	for _, l := range all {
		if !slices.Contains(names, l.Holder) {
			names = append(names, l.Holder)
		}
	}
	return names
}

func (all leases) steps() (names []string) {
	for _, l := range all {
		names = append(names, `"`+l.Step+`"`)
	}
	return names
}

// countFinishedSteps counts the succeeded steps of all operations. It returns -1 while the database is unreachable.
func (r *journalReader) countFinishedSteps(ctx context.Context) int {
	n := 0
	if err := r.pool.QueryRow(ctx, "SELECT count(*) FROM operation_steps WHERE state = 'succeeded'").Scan(&n); err != nil {
		return -1
	}
	return n
}

// waitForResumption waits until each leased operation has been updated again, and returns the time elapsed since the kill.
func (r *journalReader) waitForResumption(ctx context.Context, all leases, since time.Time) time.Duration {
	r.t.Helper()
	for _, l := range all {
		eventually(r.t, "somebody goes on with "+l.Step, func() bool {
			var revision int64
			if err := r.pool.QueryRow(ctx, "SELECT revision FROM operations WHERE id = $1", l.ID).Scan(&revision); err != nil {
				r.t.Fatal(err)
			}
			return revision > l.Revision
		})
	}
	return time.Since(since)
}

// balancer is the address that servers use. It forwards each connection to the first replica that accepts it.
type balancer struct {
	addr     string
	backends atomic.Pointer[[]*managerProcess]
}

func newBalancer(t *testing.T) *balancer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	b := &balancer{addr: l.Addr().String()}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go b.forward(c)
		}
	}()
	return b
}

func (b *balancer) setBackends(all ...*managerProcess) { b.backends.Store(&all) }

func (b *balancer) forward(c net.Conn) {
	defer c.Close()
	for _, p := range *b.backends.Load() {
		back, err := net.Dial("tcp", strings.TrimPrefix(p.url, "http://"))
		if err != nil {
			continue
		}
		defer back.Close()
		go io.Copy(back, c) //nolint:errcheck
		io.Copy(c, back)    //nolint:errcheck
		return
	}
}
