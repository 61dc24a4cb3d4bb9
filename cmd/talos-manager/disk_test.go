//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// The disk under SQLite fills up during an install. Writes are rejected with the database's name and a hint, and reads still
// work. The install resumes as soon as there is space again.
func TestAnInstallSurvivesAFullDisk(t *testing.T) {
	for _, c := range []struct {
		why  string
		disk func(t *testing.T) fillableDisk
		says string
	}{
		{"its file system is full", mountSmallDisk, "disk full"},
		{"writes fail", func(t *testing.T) fillableDisk { return &fileSizeLimit{dir: t.TempDir()} }, "cannot be read or written"},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			d := c.disk(t)
			l := newLab(t, 0, 2)
			p := newSimulatedManager(t, l, "DATA_DIR="+d.path())
			p.start()
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			l.addAccounts(ctx, p.client)
			ops := l.startInstalls(ctx, p.client)
			eventually(t, "it writes the image", func() bool {
				op, err := p.client.Operation(ctx, ops[0].ID)
				return err == nil && op.Step == "write the image"
			})
			d.fill(t, p)
			begun := time.Now()
			assertWriteRejected(ctx, t, p, d.path(), c.says)
			// Three seconds are long for the simulated server: rescue, image and boot would have finished.
			eventually(t, "", func() bool { return time.Since(begun) > 3*time.Second })
			if list, err := p.client.Servers(ctx, client.ServerFilter{}); err != nil || list.Total != 2 {
				t.Errorf("reading: %d servers, %v", list.Total, err)
			}
			for _, op := range ops {
				if now, err := p.client.Operation(ctx, op.ID); err != nil || now.Final() {
					t.Errorf("%s became %s: %s %v", op.Subject(), now.State, now.Error, err)
				}
			}
			d.free(t, p)
			l.waitForSuccess(ctx, p.client, ops)
			l.assertImageWrittenOnce()
			l.assertSingleEtcdCluster(ctx, p.client)
		})
	}
}

// assertWriteRejected attempts a write through the API and through the CLI, and checks both errors.
func assertWriteRejected(ctx context.Context, t *testing.T, p *managerProcess, path, wantText string) {
	t.Helper()
	_, err := p.client.CreateRule(ctx, client.NewRule{Cluster: clusterName, Match: "worker", Labels: map[string]string{"a": "b"}})
	e := new(client.Error)
	if !errors.As(err, &e) || e.Kind != client.Unavailable || !strings.Contains(e.Message, path) || !strings.Contains(e.Message, wantText) || !strings.Contains(e.Hint, "disk") {
		t.Errorf("a rule is refused with: %v (%s; hint: %s)", err, e.Kind, e.Hint)
	}
	_, stderr, code := p.run("cluster", "create", "second", "--endpoint", "https://192.0.2.1:6443")
	if code != 8 || !strings.Contains(stderr, wantText) || !strings.Contains(stderr, "hint: ") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// fillableDisk is a disk that a test can fill and free again.
type fillableDisk interface {
	path() string
	fill(t *testing.T, p *managerProcess)
	free(t *testing.T, p *managerProcess)
}

// tmpfs is a 12 MB file system.
type tmpfs struct{ dir string }

func mountSmallDisk(t *testing.T) fillableDisk {
	t.Helper()
	tier.Integration(t, tier.Tools)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=12m,mode=700"); err != nil {
		tier.Missing(t, "mounting a small disk: %v: run as root", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return tmpfs{dir}
}

func (d tmpfs) path() string { return d.dir }

func (d tmpfs) fill(t *testing.T, _ *managerProcess) {
	t.Helper()
	f, err := os.Create(filepath.Join(d.dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for page := make([]byte, 4096); err == nil; {
		_, err = f.Write(page)
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
}

func (d tmpfs) free(t *testing.T, _ *managerProcess) {
	t.Helper()
	if err := os.Remove(filepath.Join(d.dir, "ballast")); err != nil {
		t.Fatal(err)
	}
}

// fileSizeLimit simulates a full disk with RLIMIT_FSIZE, which also applies to root.
type fileSizeLimit struct {
	dir string
	old unix.Rlimit
}

func (l *fileSizeLimit) path() string { return l.dir }

func (l *fileSizeLimit) fill(t *testing.T, p *managerProcess) {
	t.Helper()
	pid := p.process.Process.Pid
	if err := unix.Prlimit(pid, unix.RLIMIT_FSIZE, nil, &l.old); err != nil {
		t.Fatal(err)
	}
	if err := unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1, Max: l.old.Max}, nil); err != nil {
		t.Fatal(fmt.Errorf("limit files: %w", err))
	}
}

func (l *fileSizeLimit) free(t *testing.T, p *managerProcess) {
	t.Helper()
	if err := unix.Prlimit(p.process.Process.Pid, unix.RLIMIT_FSIZE, &l.old, nil); err != nil {
		t.Fatal(err)
	}
}
