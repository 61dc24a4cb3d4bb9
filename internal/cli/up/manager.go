package up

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
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// localManager is a manager on this computer, with its context. A new one has only DataDir.
type localManager struct {
	contexts.Manager
	contextName string
}

// findLocalManager returns the manager that the flags, the environment or the current context name, if up may start it. If they
// name none, that is the manager of contexts.LocalDataDir. It returns nil for every other manager.
func (env Env) findLocalManager() (*localManager, error) {
	all, err := contexts.Read()
	url := cmp.Or(env.URL, os.Getenv("TALOS_MANAGER_URL"))
	if url != "" && (env.ContextName == "" || env.URL != "") { // as in NewClient, a URL needs no context file
		return findLocal(all, func(m contexts.Manager) bool { return contexts.SameAddress(m.URL, url) }), nil
	}
	if err != nil {
		return nil, err
	}

	if name := cmp.Or(env.ContextName, all.Context); name != "" {
		m, err := all.Find(name)
		if err != nil || !m.IsLocal() {
			return nil, err
		}
		return &localManager{m, name}, nil
	}

	dir, err := contexts.LocalDataDir(env.ContextName)
	if err != nil {
		return nil, err
	}
	known := findLocal(all, func(m contexts.Manager) bool { return m.DataDir == dir })
	return cmp.Or(known, &localManager{Manager: contexts.Manager{DataDir: dir}}), nil
}

func findLocal(c contexts.File, matches func(contexts.Manager) bool) *localManager {
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		if m := c.Contexts[name]; m.IsLocal() && matches(m) {
			return &localManager{m, name}
		}
	}
	return nil
}

// isEmpty reports whether the manager has never run, or has lost its data.
func (m *localManager) isEmpty() bool {
	entries, err := os.ReadDir(m.DataDir)
	return errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0
}

func (m *localManager) passwordFile() string { return filepath.Join(m.DataDir, "password") }

// connect creates the client. It starts a local manager if necessary, and never replaces another one that does not answer.
func (u *upRun) connect(ctx context.Context) (err error) {
	if u.local, err = u.findLocalManager(); err != nil {
		return err
	}
	if u.local == nil {
		u.client, err = u.NewClient()
		return err
	}

	m := u.local
	if err := m.CheckDataDirVariable(); err != nil {
		return err
	}
	if m.isEmpty() {
		if m.contextName != "" { // a new manager would take the nodes of the old one for free servers
			return fleet.Errorf(fleet.NotFound, "the manager data for context %s is no longer in %s", m.contextName, m.DataDir).
				WithHint("restore it there. To start with an empty manager: talos-manager context remove %s", m.contextName)
		}
		if err := u.checkAnswersForNewManager(); err != nil {
			return err
		}
		if u.flags.DryRun {
			return u.connectTemporary(ctx)
		}
	}

	address := defaultLocalAddress
	if port, ok := strings.CutPrefix(m.URL, "http://127.0.0.1:"); ok {
		address = "127.0.0.1:" + port
	}
	running, started, err := u.ensureRunning(ctx, m.DataDir, address)
	if err != nil {
		return err
	}
	m.URL = running.URL
	if u.client, err = m.login(ctx); err != nil {
		return err
	}
	if err := m.saveContext(ctx); err != nil {
		return err
	}
	if started {
		u.printLocalManager(running)
	}
	return nil
}

// login returns a client with the context's token. If there is none, or it was revoked, it creates one with the password file.
func (m *localManager) login(ctx context.Context) (*client.Client, error) {
	if m.Token != "" {
		c, err := client.New(client.Options{URL: m.URL, UserAgent: client.CommandAgent, Token: m.Token})
		if err == nil {
			_, err = c.Version(ctx)
		}
		if !clierr.HasKind(err, client.Unauthorized) {
			return c, err
		}
	}

	password, err := os.ReadFile(m.passwordFile())
	if err != nil {
		return nil, fleet.Errorf(fleet.Unauthorized, "log in to the manager at %s: %w", m.URL, err).
			WithHint("log in with its password: talos-manager context add %s --url %s", cmp.Or(m.contextName, "NAME"), m.URL)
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

// saveContext lets all other commands find the manager. It changes the current context only if there is none.
func (m *localManager) saveContext(ctx context.Context) error {
	if all, err := contexts.Read(); err != nil || all.Context != "" && all.Contexts[m.contextName] == m.Manager {
		return err
	}
	return contexts.Update(ctx, func(all *contexts.File) error {
		if m.contextName == "" {
			m.contextName = contexts.FirstUsableName("local", func(name string) bool { return all.Contexts[name] == contexts.Manager{} })
		}
		all.Context, all.Contexts[m.contextName] = cmp.Or(all.Context, m.contextName), m.Manager
		return nil
	})
}

func (u *upRun) printLocalManager(r app.Running) {
	u.Notef("Started a manager in the background, reachable only from this machine.")
	u.Notef("  console   %s, as admin", r.URL)
	if _, err := os.Stat(u.local.passwordFile()); err == nil {
		u.Notef("  password  %s", u.local.passwordFile())
	}
	u.Notef("  data      %s", u.local.DataDir)
	u.Notef("  stop it   kill %d", r.PID)
	u.Notef("After a reboot of this machine, start it again: talos-manager up\n")
}

// AddStoppedManagerHint names up if the manager that does not answer is a local one that has stopped.
func (env Env) AddStoppedManagerHint(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Kind != client.Unavailable || e.Status != 0 {
		return err
	}
	if m, _ := env.findLocalManager(); m != nil { // without a context, the general hint stays
		e.Hint = "this is a local manager; start it again: talos-manager up"
		if env.ContextName != "" || env.URL != "" {
			e.Hint += " --context " + m.contextName
		}
	}
	return err
}
