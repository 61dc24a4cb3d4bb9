// Package drill proves that a backup can restore a cluster: it starts etcd and kube-apiserver from the backup and counts their objects.
//
// The real cluster is never affected. Both programs listen only on the loopback address, and no other part of Kubernetes runs,
// because a restored controller would act as the real one and delete its servers. Objects that make the API server call other
// services are removed from the copy before it starts. All files are in one private folder that is deleted afterwards, or by the
// next drill or RemoveLeftovers if the process is killed.
//
//	Open ─ CreateFile (the snapshot) ─ RestoreAndCount ─ Close
package drill

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const runFolder = "run"

// Workspace is the folder of one drill at a time. It also caches the programs extracted from images.
type Workspace struct {
	// Logf reports progress to the user.
	Logf func(format string, args ...any)

	dir    string // holds the image cache
	runDir string // temporary subfolder for this drill
	lock   *flock.Flock
	ports  func(n int) ([]string, error)
}

// Open locks dir for a drill and deletes the leftovers of a killed one.
func Open(dir string) (*Workspace, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, wrapDiskError(dir, err)
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, wrapDiskError(dir, err)
	}
	if !locked {
		return nil, fleet.Errorf(fleet.Conflict, "another restore test is running in %s", dir).WithHint("wait for it to finish, or set another directory with --cache-dir")
	}
	w := &Workspace{Logf: func(string, ...any) {}, dir: dir, runDir: filepath.Join(dir, runFolder), lock: lock, ports: freePorts}
	if err := errors.Join(os.RemoveAll(w.runDir), os.Mkdir(w.runDir, 0o700)); err != nil {
		lock.Close()
		return nil, wrapDiskError(dir, err)
	}
	return w, nil
}

// RemoveLeftovers deletes the files of a drill in dir that was killed. It does not touch a running one.
func RemoveLeftovers(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, runFolder)); err != nil {
		return nil
	}
	w, err := Open(dir)
	if err == nil {
		return w.Close()
	}
	if fleet.KindOf(err) == fleet.Conflict {
		return nil
	}
	return err
}

// Close deletes the drill's files, except the image cache, and releases the lock.
func (w *Workspace) Close() error {
	return errors.Join(os.RemoveAll(w.runDir), w.lock.Close())
}

// CreateFile creates a file that Close deletes.
func (w *Workspace) CreateFile(name string) (*os.File, error) {
	file, err := os.OpenFile(w.path(name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	return file, wrapDiskError(w.dir, err)
}

// WrapWriteError adds a hint to an error from writing a file in the workspace.
func (w *Workspace) WrapWriteError(err error) error { return wrapDiskError(w.dir, err) }

func (w *Workspace) path(name string) string { return filepath.Join(w.runDir, name) }

func (w *Workspace) writeFile(name string, data []byte) error {
	return wrapDiskError(w.dir, os.WriteFile(w.path(name), data, 0o600))
}

// remove deletes a file or folder left by an earlier attempt.
func (w *Workspace) remove(name string) error {
	return wrapDiskError(w.dir, os.RemoveAll(w.path(name)))
}

// Result counts the objects of the restored cluster. Secrets counts the Secrets that could be decrypted; their contents are never fetched.
type Result struct {
	Nodes, Namespaces, Secrets int
}

// RestoreAndCount runs etcd from a snapshot in the workspace and kube-apiserver on top of it, and counts the objects. A fleet.Invalid
// error is a fault of the backup. A fleet.Unavailable error means that nothing could be started, and says nothing about the
// backup. All other errors are faults of this machine.
func (w *Workspace) RestoreAndCount(ctx context.Context, p ControlPlane, snapshot string) (result Result, err error) {
	if runtime.GOOS != "linux" {
		return result, fleet.Errorf(fleet.Unavailable, "a restore test requires Linux, not %s", runtime.GOOS).WithHint("run it on a Linux machine")
	}
	etcd, err := w.ensureBinaries(ctx, p.Etcd, "etcd", "etcdutl")
	if err != nil {
		return result, err
	}
	api, err := w.ensureBinaries(ctx, p.APIServer, "kube-apiserver")
	if err != nil {
		return result, err
	}
	w.Logf("starting etcd and the Kubernetes API from the backup, locally only")

	for attempt := 1; ; attempt++ { // a free port may be taken before it is used
		err = w.restoreAndCountOnce(ctx, p, snapshot, etcd, api, &result)
		if !errors.Is(err, errPortTaken) || attempt == 5 {
			return result, err
		}
		w.Logf("%v: retrying with other ports", err)
	}
}

// wrapDiskError adds a hint to a write error. It returns nil for nil.
func wrapDiskError(dir string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return diskFullError(dir)
	case errors.Is(err, fs.ErrPermission):
		return fleet.Errorf(fleet.Forbidden, "%w", err).WithHint("set a writable directory with --cache-dir")
	}
	return fmt.Errorf("restore test: %w", err)
}

func diskFullError(dir string) error {
	return fleet.Errorf(fleet.Exhausted, "the disk of %s is full", dir).
		WithHint("free up space, or set --cache-dir to a directory on another disk: a restore test needs 300 MB, plus twice the snapshot size")
}
