package move

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
)

// folder is the data folder on this computer.
type folder string

// movedDatabase is the name that the database has here from the move on.
const movedDatabase = "moved.db"

const stopTimeout = 2 * time.Minute

func (f folder) path(name string) string { return filepath.Join(string(f), name) }

func (f folder) has(name string) bool {
	_, err := os.Lstat(f.path(name))
	return err == nil
}

// owner tells this folder's attempts from those of other folders and computers. The ID of each attempt begins with it.
func (f folder) owner() string {
	computer, _ := os.Hostname() // without it, the path must do
	sum := sha256.Sum256([]byte(computer + ":" + string(f)))
	return hex.EncodeToString(sum[:6])
}

func (f folder) noManagerError() error {
	return fleet.Errorf(fleet.NotFound, "no manager database found in %s", f).
		WithHint("specify its directory with --data-dir. If it uses Postgres, %s", postgresHint)
}

// check returns an error if the folder has no manager that a move can stop.
func (f folder) check(ctx context.Context) error {
	if f.has(movedDatabase) {
		return fleet.Errorf(fleet.Conflict, "%s remains from an earlier move", f.path(movedDatabase)).
			WithHint("if the manager runs without it, move it out of the directory; otherwise see \"Move it back\" in docs/getting-started/install-manager.md")
	}
	if !f.has(store.FileName) {
		return f.noManagerError()
	}
	if _, running := app.FindRunning(string(f)); running {
		return nil
	}

	unlock, err := store.Lock(ctx, string(f))
	if fleet.KindOf(err) == fleet.Conflict {
		return fleet.Errorf(fleet.Conflict, "the manager in %s is still starting, or is an earlier release", f).
			WithHint("restart it with this binary and all its settings, then try again")
	}
	if err == nil {
		unlock()
	}
	return err
}

// stopManager stops the manager and takes its lock on the database, which proves that it is gone.
func (f folder) stopManager(ctx context.Context) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()

	signaled := 0 // a second signal would end the manager at once
	err = wait.Until(ctx, "the local manager to stop", 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		if r, ok := app.FindRunning(string(f)); ok && r.PID != signaled {
			signaled = r.PID
			return false, terminate(r)
		}
		var err error
		if unlock, err = store.Lock(ctx, string(f)); fleet.KindOf(err) == fleet.Conflict {
			return false, nil
		}
		return err == nil, err
	})
	return unlock, err
}

func terminate(r app.Running) error {
	err := errors.New("it runs in another PID namespace, such as a container's")
	if r.SharesPIDs() && r.PID > 0 {
		var process *os.Process
		if process, err = os.FindProcess(r.PID); err == nil {
			err = process.Signal(syscall.SIGTERM)
		}
	}
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fleet.Errorf(fleet.Refused, "stop the local manager (process %d): %w", r.PID, err).WithHint("stop it manually, then repeat the command")
	}
	return nil
}

// disableDatabase renames the database and puts a directory in its place. Earlier releases do not know the mark, but none can open
// a directory, whatever its flags.
func (f folder) disableDatabase() error {
	if f.has(store.FileName + "-wal") { // SQLite removes it with the last connection
		return fleet.Errorf(fleet.Conflict, "another process has %s open", f.path(store.FileName)).WithHint("stop that process")
	}
	if err := os.Rename(f.path(store.FileName), f.path(movedDatabase)); err != nil {
		return err
	}
	return os.Mkdir(f.path(store.FileName), 0o700)
}

// restore undoes disableDatabase and removes the mark. It can be repeated after a crash at any point.
func (f folder) restore() error {
	err := f.enableDatabase()
	if err == nil {
		err = os.Remove(f.path(app.MoveMarkFile))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fleet.Errorf(fleet.Unavailable, "roll back the move in %s: %w", f, err).
			WithHint("nothing is running on the server. To use the local manager, rename %s to %s, and delete %s", movedDatabase, store.FileName, app.MoveMarkFile)
	}
	return nil
}

func (f folder) enableDatabase() error {
	if !f.has(movedDatabase) {
		return nil
	}
	if err := syscall.Rmdir(f.path(store.FileName)); err != nil && !errors.Is(err, fs.ErrNotExist) { // os.Remove would also delete a file
		return &fs.PathError{Op: "rmdir", Path: f.path(store.FileName), Err: err}
	}
	return os.Rename(f.path(movedDatabase), f.path(store.FileName))
}

// writeMark replaces the mark. When it returns, the mark and all earlier renames in the folder survive a power failure.
func (f folder) writeMark(m app.MoveMark) error {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	file := f.path(app.MoveMarkFile)
	if err := os.WriteFile(file+".new", append(text, '\n'), 0o600); err != nil {
		return err
	}
	store.ChownToDirOwner(file + ".new")

	if err := syncPath(file + ".new"); err != nil {
		return err
	}
	if err := os.Rename(file+".new", file); err != nil {
		return err
	}
	return syncPath(string(f))
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
