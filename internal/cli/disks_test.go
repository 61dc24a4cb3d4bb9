package cli

import (
	"context"
	"net"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// cmdServeKMS serves the manager's KMS until the script ends, and sets KMS to its address.
func cmdServeKMS(ts *testscript.TestScript, _ bool, _ []string) {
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
