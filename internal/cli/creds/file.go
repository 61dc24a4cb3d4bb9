// Package creds handles credentials on the user's computer: it writes private files, merges kubeconfigs and talosconfigs,
// and reads provider credentials from the environment.
package creds

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CheckDestination returns an error if savePrivateFile would fail. It runs before the manager records credentials as issued.
func CheckDestination(file string, replace bool) error {
	if file == "" || IsSpecialFile(file) {
		return nil
	}
	switch err := CheckNotExists(file); {
	case fleet.KindOf(err) == fleet.Refused && !replace:
		return fleet.Errorf(fleet.Refused, "%w", err).WithHint("add the cluster to it with --merge, or replace the file with --force")
	case fleet.KindOf(err) != fleet.Refused && err != nil:
		return err
	}

	if real, err := filepath.EvalSymlinks(file); err == nil {
		file = real
	}
	probe, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+"-*")
	if err != nil {
		return WrapWriteError(fmt.Errorf("write %s: %w", file, cmp.Or(errors.Unwrap(err), err)))
	}
	return WrapWriteError(errors.Join(probe.Close(), os.Remove(probe.Name())))
}

// CheckNotExists returns an error if writing file would overwrite something. Special files are allowed.
func CheckNotExists(file string) error {
	info, err := os.Lstat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && IsSpecialFile(file):
		return nil
	case err != nil:
		return WrapWriteError(err)
	case info.IsDir():
		return fleet.Errorf(fleet.Invalid, "%s is a directory", file).WithHint("specify a file")
	}
	return fleet.Errorf(fleet.Refused, "%s already exists", file).WithHint("specify another file, or overwrite it with --force")
}

// IsSpecialFile reports whether file can be written to but not replaced, like /dev/null, /dev/stdout or a pipe.
func IsSpecialFile(file string) bool {
	info, err := os.Stat(file)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// SavePrivateFile writes a file that only its owner can read. With force it replaces an existing file atomically. Otherwise it
// fails if the file exists.
func SavePrivateFile(file string, text []byte, force bool) error {
	switch {
	case IsSpecialFile(file):
		return writePrivateFile(file, os.O_WRONLY, text)
	case !force:
		err := writePrivateFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, text)
		if errors.Is(err, fs.ErrExist) {
			return CheckNotExists(file)
		}
		if err != nil {
			os.Remove(file) // it may be half written
		}
		return err
	}
	if real, err := filepath.EvalSymlinks(file); err == nil {
		file = real // otherwise the rename would replace the link itself
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return CheckNotExists(file)
	}
	return WrapWriteError(atomicfile.Write(file, text, 0o600))
}

// writePrivateFile opens file with flags and writes text. With O_CREATE it sets mode 0600.
func writePrivateFile(file string, flags int, text []byte) error {
	f, err := os.OpenFile(file, flags, 0o600)
	if err != nil {
		return WrapWriteError(err)
	}
	_, err = f.Write(text)
	if err == nil && flags&os.O_CREATE != 0 {
		err = f.Chmod(0o600)
	}
	return WrapWriteError(errors.Join(err, f.Close()))
}

// WrapWriteError adds a hint to the error of writing a file.
func WrapWriteError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, syscall.ENOSPC) {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("free up space on that disk")
	}
	return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("specify a writable file")
}
