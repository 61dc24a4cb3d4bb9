package app

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// A node's logs survive a restart of the manager.
func TestLogsOfNodesAreKept(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir := t.TempDir()
	db, err := store.Open(ctx, store.Options{DataDir: dir, Box: seal.NewBox(seal.NewKey())})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	node := addEncryptedServer(ctx, t, db, "4c4c4544-0042-3510-8050-b4c04f384833", "127.0.0.1")
	s, err := Read(map[string]string{"data-dir": dir, "node-logs-listen": "127.0.0.1:0"}, func(string) string { return "" }, "")
	if err != nil {
		t.Fatal(err)
	}
	start := func() *App {
		a := &App{Store: db, Settings: s, log: slog.New(slog.DiscardHandler)}
		a.Logs = a.newLogReceiver(nil)
		return a
	}

	a := start()
	serve, at, err := a.listenNodeLogs()
	if err != nil {
		t.Fatal(err)
	}
	serving, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { serve(serving) })
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write([]byte(`{"msg":"hello","talos-service":"kubelet"}` + "\n")); err != nil {
		t.Fatal(err)
	}
	if err := wait.Until(ctx, "the line", 5*time.Millisecond, func(context.Context) (bool, error) { return a.Logs.Store.Stored.Load() == 1, nil }); err != nil {
		t.Fatal(err)
	}
	c.Close()
	stop()
	running.Wait()

	found, err := start().Logs.Store.Search(ctx, logs.Query{Filter: logs.Filter{Nodes: []string{node.ID}}, Limit: 10})
	if err != nil || len(found.Lines) != 1 || found.Lines[0].Text != "hello" {
		t.Errorf("there is %+v, %v", found.Lines, err)
	}
}

// Several clusters may have a node of the same name. For an unknown address, the cluster in the node tag identifies the node.
func TestNodesOfOneNameInTwoClustersAreToldApart(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db, err := store.Open(ctx, store.Options{DataDir: t.TempDir(), Box: seal.NewBox(seal.NewKey())})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	ids := map[string]string{}
	for _, ip := range []string{"192.0.2.1", "192.0.2.2"} {
		s := addEncryptedServer(ctx, t, db, "4c4c4544-0042-3510-8050-b4c04f384833", ip)
		s.Assignment.Hostname = "worker-1"
		if _, err := db.Assign(ctx, s.ID, s.Assignment); err != nil {
			t.Fatal(err)
		}
		ids[ip] = s.ID
	}

	all, err := listLogSenders(ctx, db)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range all {
		want := map[string]string{ids["192.0.2.1"]: "c-192-0-2-1/worker-1", ids["192.0.2.2"]: "c-192-0-2-2/worker-1"}[n.ID]
		if !slices.Contains(n.Names, want) || !slices.Contains(n.Names, "worker-1") {
			t.Errorf("%s is known by %q, not by %q", n.Name, n.Names, want)
		}
	}
	if len(all) != 2 {
		t.Errorf("there are %d nodes", len(all))
	}
}
