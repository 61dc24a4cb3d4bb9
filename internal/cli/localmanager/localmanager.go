// Package localmanager finds and starts the manager that up runs in the background on this computer, and logs in to it.
package localmanager

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Manager is a manager on this computer, with its context. A new one has only DataDir.
type Manager struct {
	contexts.Manager
	Context string // its name; "" if it has none yet
}

// Find returns the manager that the flags, the environment or the current context name, if up may start it. If they
// name none, that is the manager of contexts.LocalDataDir. It returns nil for every other manager.
func Find(flagURL, contextName string) (*Manager, error) {
	all, err := contexts.Read()
	url := cmp.Or(flagURL, os.Getenv("TALOS_MANAGER_URL"))
	if url != "" && (contextName == "" || flagURL != "") { // as in NewClient, a URL needs no context file
		return findLocal(all, func(m contexts.Manager) bool { return contexts.SameAddress(m.URL, url) }), nil
	}
	if err != nil {
		return nil, err
	}

	if name := cmp.Or(contextName, all.Context); name != "" {
		m, err := all.Find(name)
		if err != nil || !m.IsLocal() {
			return nil, err
		}
		return &Manager{m, name}, nil
	}

	dir, err := contexts.LocalDataDir(contextName)
	if err != nil {
		return nil, err
	}
	known := findLocal(all, func(m contexts.Manager) bool { return m.DataDir == dir })
	return cmp.Or(known, &Manager{Manager: contexts.Manager{DataDir: dir}}), nil
}

func findLocal(c contexts.File, matches func(contexts.Manager) bool) *Manager {
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		if m := c.Contexts[name]; m.IsLocal() && matches(m) {
			return &Manager{m, name}
		}
	}
	return nil
}

// IsEmpty reports whether the manager has never run, or has lost its data.
func (m *Manager) IsEmpty() bool {
	entries, err := os.ReadDir(m.DataDir)
	return errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0
}

// PasswordFile returns the path of the first administrator's password.
func (m *Manager) PasswordFile() string { return filepath.Join(m.DataDir, "password") }

// Login returns a client with the context's token. If there is none, or it was revoked, it creates one with the password file.
func (m *Manager) Login(ctx context.Context) (*client.Client, error) {
	if m.Token != "" {
		c, err := client.New(client.Options{URL: m.URL, UserAgent: client.CommandAgent, Token: m.Token})
		if err == nil {
			_, err = c.Version(ctx)
		}
		if !clierr.HasKind(err, client.Unauthorized) {
			return c, err
		}
	}

	password, err := os.ReadFile(m.PasswordFile())
	if err != nil {
		return nil, fleet.Errorf(fleet.Unauthorized, "log in to the manager at %s: %w", m.URL, err).
			WithHint("log in with its password: talos-manager context add %s --url %s", cmp.Or(m.Context, "NAME"), m.URL)
	}
	c, err := client.New(client.Options{URL: m.URL, UserAgent: client.CommandAgent, Password: strings.TrimSpace(string(password))})
	if err != nil {
		return nil, err
	}
	created, err := c.CreateToken(ctx, client.NewToken{Name: contexts.NewTokenName()})
	if err != nil {
		return nil, err
	}
	m.Token, m.LoginID = created.Token, ""
	return client.New(client.Options{URL: m.URL, UserAgent: client.CommandAgent, Token: m.Token})
}

// SaveContext lets all other commands find the manager. It changes the current context only if there is none.
func (m *Manager) SaveContext(ctx context.Context) error {
	if all, err := contexts.Read(); err != nil || all.Context != "" && all.Contexts[m.Context] == m.Manager {
		return err
	}
	return contexts.Update(ctx, func(all *contexts.File) error {
		if m.Context == "" {
			m.Context = contexts.FirstUsableName("local", func(name string) bool { return all.Contexts[name] == contexts.Manager{} })
		}
		all.Context, all.Contexts[m.Context] = cmp.Or(all.Context, m.Context), m.Manager
		return nil
	})
}

// Address returns where the manager listened last, or the default.
func (m *Manager) Address() string {
	if port, ok := strings.CutPrefix(m.URL, "http://127.0.0.1:"); ok {
		return "127.0.0.1:" + port
	}
	return defaultAddress
}
