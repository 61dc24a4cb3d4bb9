package app

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A manager started on a demo's data must not try the demo's credentials at Hetzner, where three failed logins block an address.
func TestCredentialsNeverGoToAnotherEndpointByDefault(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	var called []string
	open := func(robot string, set bool) *App {
		s := nowhere(t, dir)
		s.RobotURL, s.Explicit["robot-url"] = robot, set
		a, err := New(t.Context(), s, Options{Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
			called = append(called, addr)
			return nil, errors.New("nobody is called in this test")
		}})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	a := open("http://robot.sim", true)
	if _, err := a.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: "#ws+demo", Password: "demo"}); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		why, robot  string
		set         bool
		calls, says string
	}{
		{"where it is used first", "http://robot.sim", true, "robot.sim:80", "nobody is called"},
		{"nothing is set", "http://hetzner.sim", false, "", "was added at http://robot.sim"},
		{"a proxy is set", "http://proxy.sim", true, "proxy.sim:80", "nobody is called"},
	} {
		a.Close()
		a, called = open(c.robot, c.set), nil
		_, synced := a.Reconciler.Sync(t.Context(), "robot")
		_, checked := a.Manager.CheckAccount(t.Context(), "robot")
		for _, err := range []error{synced, checked} {
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v", c.why, err)
			}
		}
		for _, addr := range called {
			if addr != c.calls {
				t.Errorf("%s: %s is called", c.why, addr)
			}
		}
		if (len(called) > 0) != (c.calls != "") {
			t.Errorf("%s: %d calls", c.why, len(called))
		}
	}
	a.Close()
}
