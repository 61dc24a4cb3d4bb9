package cli

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
)

// cmdSendNodeLogs implements "nodelogs FILE". It sends a file's lines as a node would, and waits until the manager has them.
func cmdSendNodeLogs(ts *testscript.TestScript, _ bool, args []string) {
	a := ts.Value("app").(*app.App)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = a.Logs.Serve(ctx, l, nil) })
	before := a.Logs.Store.Stored.Load()
	c, err := net.Dial("tcp", l.Addr().String())
	ts.Check(err)
	_, err = c.Write([]byte(ts.ReadFile(args[0])))
	ts.Check(err)
	ts.Check(c.Close())
	ts.Check(wait.Until(ctx, "the lines", 5*time.Millisecond, func(context.Context) (bool, error) {
		return a.Logs.Store.Stored.Load() > before && a.Logs.Connections.Load() == 0, nil
	}))
}

// cmdReceiveLogs implements "receives ADDRESS". The manager receives the logs of simulated nodes there until the script ends.
func cmdReceiveLogs(ts *testscript.TestScript, _ bool, args []string) {
	a := ts.Value("app").(*app.App)
	l, err := ts.Value("sim").(*simulator.Simulator).World.Net.Listen(args[0])
	ts.Check(err)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Logs.Serve(ctx, l, nil) })
	ts.Defer(func() { stop(); running.Wait() })
}
