package cli

import (
	"context"
	"net"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/app"
)

// opensDisks has the manager open encrypted disks until the script ends. The variable KMS says where.
func opensDisks(ts *testscript.TestScript, _ bool, _ []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- ts.Value("app").(*app.App).ServeKMS(ctx, l) }()
	ts.Defer(func() {
		stop()
		ts.Check(<-done)
	})
	ts.Setenv("KMS", "grpc://"+l.Addr().String())
}
