//go:build !windows

package atomicfile

import (
	"io/fs"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// Write replaces the file at path with one of mode perm, regardless of the umask. It syncs the file, but not its directory.
func Write(path string, data []byte, perm fs.FileMode) error {
	// renameio.WriteFile would keep the mode of the old file, and might put a secret in the system's temporary directory.
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(perm))
	if err != nil {
		return err
	}
	defer f.Cleanup()

	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}
