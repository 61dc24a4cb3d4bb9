package seal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const fileHeader = `# Master keys of talos-manager: without them its database cannot be read. Keep a copy elsewhere.
# The first key seals; further lines are older keys that only open.
`

// LoadOrCreate reads the key file, or creates it with one random key and mode 0600. Concurrent callers all get the same key. A
// world-readable file is rejected, unless we cannot change its mode.
func LoadOrCreate(path string) (*Box, error) {
	box, err := Load(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return box, err
	}
	if err := createKeyFile(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("create the key file: %w", err)
	}
	return Load(path)
}

// Load reads the key file. The error wraps fs.ErrNotExist if there is none.
func Load(path string) (*Box, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read the key file: %w", err)
	}
	if err := checkPermissions(path, info.Mode(), os.Chmod); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fleet.Errorf(fleet.Invalid, "read the key file: %w", err).
			WithHint("make it readable by the user that runs talos-manager. In the data directory: chown --reference=%s %s. "+
				"If it is mounted, set an fsGroup (Kubernetes) or uid (Docker). With systemd, use LoadCredential", filepath.Dir(path), path)
	}
	if err != nil {
		return nil, fmt.Errorf("read the key file: %w", err)
	}
	box, err := ParseBox(string(text))
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", path, err)
	}
	return box, nil
}

// checkPermissions rejects a world-readable key file if we could change its mode. The mode of a secret that Kubernetes or Docker
// mounts is not up to us.
func checkPermissions(path string, mode fs.FileMode, chmod func(string, fs.FileMode) error) error {
	if !isWorldAccessible(mode) || chmod(path, mode) != nil { // a no-op chmod tests whether we could
		return nil
	}
	return fleet.Errorf(fleet.Refused, "key file %s is world-readable (mode %04o)", path, mode.Perm()).
		WithHint("chmod 600 %s. If the manager runs as another user, make that user its owner", path)
}

// isWorldAccessible reports whether mode grants any access to others. It ignores the group, because Kubernetes' fsGroup grants
// it access to every file of a volume.
func isWorldAccessible(mode fs.FileMode) bool {
	return runtime.GOOS != "windows" && mode.Perm()&0o007 != 0
}

// IsWorldReadable reports whether other users have access to the key file.
func IsWorldReadable(path string) bool {
	info, err := os.Stat(path)
	return err == nil && isWorldAccessible(info.Mode())
}

// KeyFile returns the text of a key file with all keys of b.
func (b *Box) KeyFile() string {
	ring := b.ring.Load()
	text := fileHeader + ring.sealing.Base64() + "\n"
	for _, id := range slices.Sorted(maps.Keys(ring.keys)) {
		if id != ring.sealing.ID() {
			text += ring.keys[id].Base64() + "\n"
		}
	}
	return text
}

// RotateKeyFile adds a new sealing key as the first key of the file. The older keys remain for opening.
func RotateKeyFile(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("read the key file: %w", err)
	}
	oldText, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the key file: %w", err)
	}
	text := fileHeader + NewKey().Base64() + "\n" + strings.TrimPrefix(string(oldText), fileHeader)
	if err := atomicfile.Write(path, []byte(text), info.Mode().Perm()&^0o007); err != nil {
		return fmt.Errorf("write the key file: %w", err)
	}
	return syncDir(filepath.Dir(path))
}

// createKeyFile writes a temporary file and links it into place. The link fails if another process was faster, and no reader
// ever sees a partial key.
func createKeyFile(path string) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".key-*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())

	_, err = f.WriteString(fileHeader + NewKey().Base64() + "\n")
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}

	if err != nil {
		return err
	}
	if err := os.Link(f.Name(), path); err != nil {
		return err
	}
	return syncDir(dir)
}

// syncDir makes the new name survive a power cut: the database is worthless without the key.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil // directories cannot be synced there
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
