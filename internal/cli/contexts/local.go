package contexts

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// serveDataDir is the default data directory of serve.
const serveDataDir = "talos-manager-data"

// LocalDataDir returns the absolute path of the data directory of this computer's manager. It need not exist yet.
// name is the value of --context.
func LocalDataDir(name string) (string, error) {
	all, err := Read()
	if err != nil {
		return "", err
	}
	current := all.Contexts[cmp.Or(name, all.Context)]
	if dir := os.Getenv("DATA_DIR"); dir != "" && !current.IsLocal() {
		return filepath.Abs(dir)
	}
	if current.DataDir != "" {
		return current.DataDir, current.CheckDataDirVariable()
	}

	if isDir(serveDataDir) {
		return filepath.Abs(serveDataDir)
	}
	if dir := os.Getenv("XDG_DATA_HOME"); dir != "" {
		return filepath.Abs(filepath.Join(dir, "talos-manager"))
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "find the manager's data directory: %w", err).WithHint("set DATA_DIR to a directory")
	}
	return filepath.Join(home, ".local", "share", "talos-manager"), nil
}

// CheckDataDirVariable refuses a DATA_DIR that names another manager than a local context does. Either one might be meant.
func (m Manager) CheckDataDirVariable() error {
	given := os.Getenv("DATA_DIR")
	if dir, err := filepath.Abs(given); err != nil || given == "" || !m.IsLocal() || dir == m.DataDir {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "DATA_DIR is %s, but the context's manager stores its data in %s", given, m.DataDir).
		WithHint("unset DATA_DIR. For a second manager, set TALOS_MANAGER_CONFIG to a new file as well")
}

// ExistingDataDir returns the data directory for a command that only reads it. That is serve's directory. If nobody named it
// and it does not exist, the directory of a manager that up has started takes its place.
func ExistingDataDir(tm *term.Terminal, name string, s app.Settings) string {
	if s.Explicit["data-dir"] || isDir(s.DataDir) {
		return s.DataDir
	}
	if dir, err := LocalDataDir(name); err == nil && isDir(dir) {
		tm.Notef("using data directory %s", dir)
		return dir
	}
	return s.DataDir
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// IsLocal reports whether up may start the manager. One that has moved to a server keeps its old DataDir, but has HTTPS.
func (m Manager) IsLocal() bool { return m.DataDir != "" && strings.HasPrefix(m.URL, "http://") }
