//go:build !linux

package cli

import "github.com/rogpeppe/go-internal/testscript"

func cmdTypeAtTerminal(ts *testscript.TestScript, _ bool, _ []string) {
	ts.Fatalf("terminals are tried on Linux only")
}

func useWorkerPool(*testscript.Env) error { return nil }

func runWorker(string) {}
