package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// folder is a Destination in the manager's file system.
type folder string

// partialSuffix marks a file that is still being written.
const partialSuffix = ".partial"

// markerFile distinguishes a plan's folder from the empty mount point that remains when its disk is not mounted.
const markerFile = ".talos-manager-backups"

func (f folder) prepare() error {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return f.wrapError(err)
	}
	if err := f.checkPersistent(); err != nil {
		return err
	}
	const markerText = "Talos Manager keeps backups in this folder. Where this file is missing, it writes none: then the disk may not be mounted.\n"
	if err := os.WriteFile(filepath.Join(string(f), markerFile), []byte(markerText), 0o600); err != nil {
		return f.wrapError(err)
	}
	return nil
}

// checkMounted fails if the marker file is missing.
func (f folder) checkMounted() error {
	if _, err := os.Stat(filepath.Join(string(f), markerFile)); errors.Is(err, fs.ErrNotExist) {
		if err := f.checkPersistent(); err != nil {
			return err
		}
		return fleet.Errorf(fleet.Unavailable, "backup directory: %s has changed since the schedule was saved: the file %s is missing", string(f), markerFile).
			WithHint("check that its disk is mounted. Multiple replicas need a shared directory or S3 storage. "+
				"To start over with this directory: %s", fleet.Command("cluster backup plan", fleet.NamePlaceholder, "--to="+string(f)))
	}
	return nil
}

// reserveBytes is the free space that a backup must leave, because the manager's database may be on the same disk. Node logs and
// cached images leave more, so they never crowd out backups.
const reserveBytes = 250e6

// checkSpace fails if a file of this size would leave less than reserveBytes.
func (f folder) checkSpace(size int64) error {
	free, known := diskspace.Free(string(f))
	if !known || free-size >= reserveBytes {
		return nil
	}
	return fleet.Errorf(fleet.Exhausted, "the disk of %s is nearly full: %d MB are free, the backup needs %d MB, and %d MB must stay free for the manager's database",
		string(f), free/1e6, (size+1e6-1)/1e6, int(reserveBytes/1e6)).WithHint("free space on that disk, or store the backups elsewhere")
}

func (f folder) Put(ctx context.Context, name string, file *os.File, size int64) error {
	if err := f.checkMounted(); err != nil {
		return err
	}
	if err := f.checkSpace(size); err != nil {
		return err
	}

	target := filepath.Join(string(f), name)
	partial, err := os.OpenFile(target+partialSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return f.wrapError(err)
	}
	_, err = io.Copy(partial, contextReader{ctx, io.NewSectionReader(file, 0, size)})
	if err == nil {
		err = partial.Sync()
	}
	if err = errors.Join(err, partial.Close()); err == nil {
		err = os.Rename(target+partialSuffix, target)
	}
	if err != nil {
		_ = os.Remove(target + partialSuffix)
		return f.wrapError(err)
	}
	if dir, err := os.Open(string(f)); err == nil { // make the rename durable
		_ = dir.Sync()
		dir.Close()
	}
	return nil
}

func (f folder) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := os.Open(filepath.Join(string(f), name))
	if errors.Is(err, fs.ErrNotExist) {
		if err := f.checkMounted(); err != nil {
			return nil, 0, err
		}
		return nil, 0, fleet.Errorf(fleet.NotFound, "%s is no longer in %s", name, string(f)).WithHint("it was deleted or moved: use another backup")
	}
	if err != nil {
		return nil, 0, f.wrapError(err)
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return nil, 0, f.wrapError(err)
	}
	return file, info.Size(), nil
}

func (f folder) List(_ context.Context, prefix string) (map[string]int64, error) {
	entries, err := os.ReadDir(string(f))
	if err != nil {
		return nil, f.wrapError(err)
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), prefix) { // else it was just deleted
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes, nil
}

func (f folder) Remove(_ context.Context, name string) error {
	err := os.Remove(filepath.Join(string(f), name))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return f.wrapError(err)
}

func (f folder) wrapError(err error) error {
	kind, hint := fleet.Unavailable, "check the directory on the manager's host"
	switch {
	case errors.Is(err, fs.ErrNotExist):
		kind = fleet.NotFound
	case errors.Is(err, syscall.EROFS):
		hint = "a packaged or containerized manager can write only to its data directory: choose a subdirectory, and mount the backup disk there"
	case errors.Is(err, fs.ErrPermission):
		hint = "grant the manager's user write access"
	case errors.Is(err, syscall.ENOSPC):
		hint = "free up space, or keep fewer backups"
	}
	return fleet.Errorf(kind, "backup directory: %w", err).WithHint("%s", hint)
}

// contextReader fails once its context ends.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}
