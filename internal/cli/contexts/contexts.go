// Package contexts reads and writes the context file, which lists the managers that the user has logged in to. It also
// finds the data directory of the local manager.
package contexts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// File is the content of the context file: the known managers and the current one.
type File struct {
	Context  string             `yaml:"context"`
	Contexts map[string]Manager `yaml:"contexts"`
}

// Manager is a manager's address and API token.
type Manager struct {
	URL   string `yaml:"url"`
	Token string `yaml:"token"`
	// LoginID is the ID of the token, if login made it. Such a token is revoked with its context.
	LoginID string `yaml:"loginID,omitempty"`
	// DataDir is set for a manager on this computer, which up starts again.
	DataDir string `yaml:"dataDir,omitempty"`
}

// Path returns TALOS_MANAGER_CONFIG, or the default path.
func Path() (string, error) {
	if file := os.Getenv("TALOS_MANAGER_CONFIG"); file != "" {
		return file, nil
	}
	dir := os.Getenv("XDG_CONFIG_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fleet.Errorf(fleet.Invalid, "context file: %w", err).WithHint("set TALOS_MANAGER_CONFIG to a file")
		}
		dir = filepath.Join(home, ".config")
	}
	return filepath.Join(dir, "talos-manager", "config.yaml"), nil
}

// Read reads the context file. A missing file counts as empty.
func Read() (File, error) {
	config := File{Contexts: map[string]Manager{}}
	file, err := Path()
	if err != nil {
		return config, err
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return config, nil
	}
	if err == nil {
		err = yamlnode.Unmarshal(text, &config, yamlnode.File)
	}
	if err != nil {
		return config, fleet.Errorf(fleet.Invalid, "context file %s: %w", file, err).WithHint("fix the file, or delete it and log in again: talos-manager context add NAME --url URL")
	}
	if config.Contexts == nil {
		config.Contexts = map[string]Manager{}
	}
	return config, nil
}

// Update changes the context file. Commands that run at once take turns, so none loses the change of another.
func Update(ctx context.Context, change func(*File) error) error {
	file, err := Path()
	if err != nil {
		return err
	}
	lock, err := lockContextFile(ctx, file)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "context file: %w", err)
	}
	defer lock.Close()

	all, err := Read()
	if err != nil {
		return err
	}
	if err := change(&all); err != nil {
		return err
	}
	return all.write(file)
}

// lockContextFile locks a file beside the context file, which is itself replaced at each write. It is not the lock of up, which
// holds that one while it writes the context.
func lockContextFile(ctx context.Context, file string) (*flock.Flock, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	lock := flock.New(file + ".write-lock")
	tryLock := func(context.Context) (bool, error) { return lock.TryLock() }
	return lock, wait.Until(ctx, "another command to unlock "+lock.Path(), 10*time.Millisecond, tryLock)
}

// write replaces the context file atomically, readable only by its owner.
func (c File) write(file string) error {
	text, err := yaml.Marshal(c)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(file, text); err != nil {
		return fleet.Errorf(fleet.Invalid, "context file: %w", err)
	}
	return nil
}

// Find returns the context with this name.
func (c File) Find(name string) (Manager, error) {
	m, ok := c.Contexts[name]
	if !ok {
		return m, fleet.Errorf(fleet.NotFound, "context %q not found", name).
			WithHint("available contexts: %s", cmp.Or(strings.Join(slices.Sorted(maps.Keys(c.Contexts)), ", "), "none"))
	}
	return m, nil
}

// NewTokenName includes the host name, so that the audit log shows which computer was used. The random suffix allows repeated logins.
func NewTokenName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "computer"
	}
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	host = strings.Trim(regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(host, "-"), "-")
	return fmt.Sprintf("cli-%.40s-%s", host, strings.ToLower(rand.Text()[:6]))
}

// SameAddress reports whether two URLs refer to the same manager.
func SameAddress(a, b string) bool {
	x, err := url.Parse(a)
	y, errB := url.Parse(b)
	return err == nil && errB == nil && strings.EqualFold(x.Scheme, y.Scheme) && strings.EqualFold(x.Host, y.Host) && strings.TrimRight(x.Path, "/") == strings.TrimRight(y.Path, "/")
}

// FirstUsableName returns base, or else base-2, base-3 and so on.
func FirstUsableName(base string, isUsable func(string) bool) string {
	name := base
	for n := 2; !isUsable(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
