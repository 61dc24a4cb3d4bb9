package up

import (
	"context"
	"errors"
	"os"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/localmanager"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// connect creates the client. It starts a local manager if necessary, and never replaces another one that does not answer.
func (u *upRun) connect(ctx context.Context) (err error) {
	if u.local, err = localmanager.Find(u.URL, u.ContextName); err != nil {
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
	if m.IsEmpty() {
		if m.Context != "" { // a new manager would take the nodes of the old one for free servers
			return fleet.Errorf(fleet.NotFound, "the manager data for context %s is no longer in %s", m.Context, m.DataDir).
				WithHint("restore it there. To start with an empty manager: talos-manager context remove %s", m.Context)
		}
		if err := u.checkAnswersForNewManager(); err != nil {
			return err
		}
		if u.flags.DryRun {
			return u.connectTemporary(ctx)
		}
	}

	running, started, err := localmanager.EnsureRunning(ctx, u.Terminal, m.DataDir, m.Address())
	if err != nil {
		return err
	}
	m.URL = running.URL
	if u.client, err = m.Login(ctx); err != nil {
		return err
	}
	if err := m.SaveContext(ctx); err != nil {
		return err
	}
	if started {
		u.printLocalManager(running)
	}
	return nil
}

func (u *upRun) printLocalManager(r app.Running) {
	u.Notef("Started a manager in the background, reachable only from this machine.")
	u.Notef("  console   %s, as admin", r.URL)
	if _, err := os.Stat(u.local.PasswordFile()); err == nil {
		u.Notef("  password  %s", u.local.PasswordFile())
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
	if m, _ := localmanager.Find(env.URL, env.ContextName); m != nil { // without a context, the general hint stays
		e.Hint = "this is a local manager; start it again: talos-manager up"
		if env.ContextName != "" || env.URL != "" {
			e.Hint += " --context " + m.Context
		}
	}
	return err
}
