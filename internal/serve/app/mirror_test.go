package app

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestADisabledMirrorUsesNoDiskSpace(t *testing.T) {
	a := &App{Settings: Settings{DataDir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	files := filepath.Join(a.mirrorDir(), mirrorFilesDir)
	if err := os.MkdirAll(files, 0o700); err != nil {
		t.Fatal(err)
	}
	layer, known := filepath.Join(files, strings.Repeat("ab", 16)+"-abcdefgh.image"), filepath.Join(a.mirrorDir(), "known.json")
	for _, file := range []string{layer, known} {
		if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	serve, _, err := a.listenMirror()
	if err != nil {
		t.Fatal(err)
	}
	serve(t.Context())
	if _, err := os.Stat(layer); !os.IsNotExist(err) {
		t.Errorf("a layer stays: %v", err)
	}
	if _, err := os.Stat(known); err != nil {
		t.Errorf("what it has given is forgotten: %v", err)
	}
}

func TestTheMirrorHasAShortDialTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registries := withDialTimeout(newTransport(func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}))
		begun := time.Now()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://registry.example.com/v2/", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := registries.RoundTrip(r)
		if err == nil {
			resp.Body.Close()
		}
		if took := time.Since(begun); err == nil || took != registryDialTimeout {
			t.Errorf("after %s: %v", took, err)
		}
	})
}
