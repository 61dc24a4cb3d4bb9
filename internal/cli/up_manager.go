package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// localManager is a manager on this computer, with its context. A new one has only DataDir.
type localManager struct {
	managerContext
	contextName string
}

// findLocalManager returns the manager that the flags, the environment or the current context name, if up may start it. If they
// name none, that is the manager of localDataDir. It returns nil for every other manager.
func (p *program) findLocalManager() (*localManager, error) {
	all, err := readContexts()
	url := cmp.Or(p.url, os.Getenv("TALOS_MANAGER_URL"))
	if url != "" && (p.context == "" || p.url != "") { // as in newClient, a URL needs no context file
		return all.findLocal(func(m managerContext) bool { return sameAddress(m.URL, url) }), nil
	}
	if err != nil {
		return nil, err
	}

	if name := cmp.Or(p.context, all.Context); name != "" {
		m, err := all.find(name)
		if err != nil || !m.isLocal() {
			return nil, err
		}
		return &localManager{m, name}, nil
	}

	dir, err := p.localDataDir()
	if err != nil {
		return nil, err
	}
	known := all.findLocal(func(m managerContext) bool { return m.DataDir == dir })
	return cmp.Or(known, &localManager{managerContext: managerContext{DataDir: dir}}), nil
}

// isLocal reports whether up may start the manager. One that has moved to a server keeps its old DataDir, but has HTTPS.
func (m managerContext) isLocal() bool { return m.DataDir != "" && strings.HasPrefix(m.URL, "http://") }

func (c contextConfig) findLocal(matches func(managerContext) bool) *localManager {
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		if m := c.Contexts[name]; m.isLocal() && matches(m) {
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
		u.client, err = u.newClient()
		return err
	}

	m := u.local
	if err := m.checkDataDirVariable(); err != nil {
		return err
	}
	if m.isEmpty() {
		if m.contextName != "" { // a new manager would take the nodes of the old one for free servers
			return fleet.Errorf(fleet.NotFound, "the data of the manager of context %s is not in %s any more", m.contextName, m.DataDir).
				WithHint("put it back there. To begin with an empty manager: talos-manager context remove %s", m.contextName)
		}
		if err := u.checkAnswersForNewManager(); err != nil {
			return err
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
		if !hasKind(err, client.Unauthorized) {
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
	created, err := c.CreateToken(ctx, client.NewToken{Name: newTokenName()})
	if err != nil {
		return nil, err
	}
	m.Token, m.LoginID = created.Token, ""
	return client.New(client.Options{URL: m.URL, UserAgent: client.CommandAgent, Token: m.Token})
}

func hasKind(err error, kind client.Kind) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Kind == kind
}

// saveContext lets all other commands find the manager. It changes the current context only if there is none.
func (m *localManager) saveContext(ctx context.Context) error {
	if all, err := readContexts(); err != nil || all.Context != "" && all.Contexts[m.contextName] == m.managerContext {
		return err
	}
	return updateContexts(ctx, func(all *contextConfig) error {
		if m.contextName == "" {
			m.contextName = firstUsableName("local", func(name string) bool { return all.Contexts[name] == managerContext{} })
		}
		all.Context, all.Contexts[m.contextName] = cmp.Or(all.Context, m.contextName), m.managerContext
		return nil
	})
}

// firstUsableName returns base, or else base-2, base-3 and so on.
func firstUsableName(base string, isUsable func(string) bool) string {
	name := base
	for n := 2; !isUsable(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

func (u *upRun) printLocalManager(r app.Running) {
	u.Notef("A manager runs in the background now, for this computer only.")
	u.Notef("  web page  %s, as admin", r.URL)
	if _, err := os.Stat(u.local.passwordFile()); err == nil {
		u.Notef("  password  %s", u.local.passwordFile())
	}
	u.Notef("  data      %s", u.local.DataDir)
	u.Notef("  stop it   kill %d", r.PID)
	u.Notef("After a restart of this computer, start it again: talos-manager up\n")
}

// addStoppedManagerHint names up if the manager that does not answer is a local one that has stopped.
func (p *program) addStoppedManagerHint(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Kind != client.Unavailable || e.Status != 0 {
		return err
	}
	if m, _ := p.findLocalManager(); m != nil { // without a context, the general hint stays
		e.Hint = "it runs on this computer; start it again: talos-manager up"
		if p.context != "" || p.url != "" {
			e.Hint += " --context " + m.contextName
		}
	}
	return err
}
