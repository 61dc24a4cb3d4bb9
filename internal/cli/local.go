package cli

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/app"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// serveDataDir is the default data directory of serve.
const serveDataDir = "talos-manager-data"

// localDataDir returns the absolute path of the data directory of this computer's manager. It need not exist yet.
func (p *program) localDataDir() (string, error) {
	if dir := os.Getenv("DATA_DIR"); dir != "" {
		return filepath.Abs(dir)
	}

	all, err := readContexts()
	if err != nil {
		return "", err
	}
	if dir := all.Contexts[cmp.Or(p.context, all.Context)].DataDir; dir != "" {
		return dir, nil
	}

	if isDir(serveDataDir) {
		return filepath.Abs(serveDataDir)
	}
	if dir := os.Getenv("XDG_DATA_HOME"); dir != "" {
		return filepath.Abs(filepath.Join(dir, "talos-manager"))
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "find the manager's data folder: %w", err).WithHint("set DATA_DIR to a folder")
	}
	return filepath.Join(home, ".local", "share", "talos-manager"), nil
}

// existingDataDir returns the data directory for a command that only reads it. That is serve's directory. If nobody named it
// and it does not exist, the directory of a manager that up has started takes its place.
func (p *program) existingDataDir(s app.Settings) string {
	if s.Explicit["data-dir"] || isDir(s.DataDir) {
		return s.DataDir
	}
	if dir, err := p.localDataDir(); err == nil && isDir(dir) {
		p.notef("using the data folder %s", dir)
		return dir
	}
	return s.DataDir
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
