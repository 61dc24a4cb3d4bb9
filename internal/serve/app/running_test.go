package app

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

func TestAManagerIsFoundByItsDataFolderWhileItRuns(t *testing.T) {
	dir := t.TempDir()
	a, err := New(t.Context(), nowhere(t, dir), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, runningFile), []byte(`{"pid":1,"url":"http://127.0.0.1:1"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if r, ok := FindRunning(dir); ok {
		t.Errorf("the file of a killed manager counts: %+v", r)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx, l) }()
	want := Running{PID: os.Getpid(), URL: "http://" + l.Addr().String(), Namespace: pidNamespace()}
	answer, err := http.Get(want.URL + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if r, _ := FindRunning(dir); r != want {
		t.Errorf("while it runs: got %+v, want %+v", r, want)
	}

	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if _, ok := FindRunning(dir); !ok {
		t.Error("it is not found although its database is still open")
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if r, ok := FindRunning(dir); ok {
		t.Errorf("found after its end: %+v", r)
	}
}
