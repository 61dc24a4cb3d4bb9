package app

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A user's changes to a configured account survive a restart, until the settings themselves change.
func TestTheLatestChangeOfAnAccountWins(t *testing.T) {
	s := nowhere(t, filepath.Join(t.TempDir(), "data"))
	for _, step := range []struct {
		why, setting, want string
		then               func(a *App, c fleet.Account) error // runs before the manager stops
	}{
		{"the first start", "one", "one", func(a *App, c fleet.Account) error { return simulateRotation(a, c, "two") }},
		{"the same settings", "one", "two", nil},
		{"others", "three", "three", func(a *App, c fleet.Account) error { return simulateRotation(a, c, "four") }},
		{"without", "", "four", nil},
		{"as before", "three", "four", func(a *App, c fleet.Account) error {
			return a.Store.RemoveSecret(t.Context(), "settings of account "+c.Name)
		}},
		{"after an earlier release, which noted nothing", "three", "four", func(a *App, c fleet.Account) error { return a.Store.RemoveAccount(t.Context(), c.ID) }},
		{"somebody has removed it", "three", "", nil},
		{"others once more", "five", "five", nil},
	} {
		s.CloudToken = step.setting
		a := newApp(t, s)
		c, err := a.Store.Account(t.Context(), "hetzner-cloud")
		if c.Token != step.want || (err != nil) != (step.want == "") {
			t.Errorf("%s: the token is %q, want %q, %v", step.why, c.Token, step.want, err)
		}
		if step.then != nil {
			if err := step.then(a, c); err != nil {
				t.Fatal(err)
			}
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
	}

	a := newApp(t, s)
	events, err := a.Store.Events(t.Context(), store.EventFilter{Verb: "account.rotate", Actor: "talos-manager"})
	if err != nil || len(events) != 1 {
		t.Errorf("of the settings' own change, there are the events %+v, %v", events, err)
	}
}

// simulateRotation writes what `account rotate` would write.
func simulateRotation(a *App, c fleet.Account, token string) error {
	c.Token = token
	if err := a.Store.UpdateAccount(context.Background(), c); err != nil {
		return err
	}
	return a.Store.Audit(context.Background(), "ada", "account.rotate", "account", c.ID, "")
}
