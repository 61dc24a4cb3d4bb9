package api_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// A follower gets the last lines, then each new one, even after a lost connection.
func TestLogsOfNodesAreFollowed(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	at, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	running.Go(func() { _ = l.app.Logs.Serve(ctx, at, nil) })
	c, err := net.Dial("tcp", at.Addr().String())
	l.must(err)
	defer c.Close()
	n := 0
	send := func() {
		t.Helper()
		n++
		_, err := fmt.Fprintf(c, `{"msg":"line %d","talos-service":"kubelet","node":"worker-1"}`+"\n", n)
		l.must(err)
		l.must(wait.Until(ctx, "the line", time.Millisecond, func(context.Context) (bool, error) { return l.app.Logs.Store.Stored.Load() == int64(n), nil }))
	}
	send()
	send()

	lines, lost := make(chan client.NodeLine, 100), make(chan error, 100)
	running.Go(func() {
		_ = l.FollowNodeLog(ctx, client.NodeLogFilter{Text: "line", Limit: 1}, func(n client.NodeLogNews) {
			if n.Lost != nil {
				lost <- n.Lost
			}
			if n.Line != nil {
				lines <- *n.Line
			}
		})
	})
	want := func(text string) {
		t.Helper()
		select {
		case got := <-lines:
			if got.Text != text || got.Node.Name != "worker-1" || got.Service != "kubelet" {
				t.Errorf("it got %+v, not %s", got, text)
			}
		case <-ctx.Done():
			t.Fatalf("%s does not come", text)
		}
	}
	want("line 2")
	send()
	want("line 3")
	l.server.CloseClientConnections()
	<-lost
	send()
	want("line 4")

	_, err = l.NodeLog(ctx, client.NodeLogFilter{Nodes: []string{"nobody"}})
	l.assertError(err, client.NotFound, 404, "nobody", "")
	s, err := l.NodeLogStatus(ctx)
	if err != nil || s.Kept != 4 || len(s.Nodes) != 1 || s.Nodes[0].Node.Name != "worker-1" {
		t.Errorf("the status is %+v, %v", s, err)
	}
}
