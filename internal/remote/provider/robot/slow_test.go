package robot

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

// Robot is slow to change vSwitch members and to report power states.

func TestMoveIntoAVSwitch(t *testing.T) {
	s := newSim(t, 2, hetzner.RobotOptions{VSwitchTime: 2 * time.Second})
	c, d := NewClient(s.options()), New(s.options())
	var ids []string
	for _, name := range []string{"old", "new"} {
		var v VSwitch
		if err := c.post(t.Context(), "/vswitch", map[string][]string{"name": {name}, "vlan": {"4000"}}, &v); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, resourcePath("", v.ID)[1:])
	}

	put := func(want string) func() error {
		return func() error {
			there, err := d.SetVSwitch(t.Context(), []string{"321"}, want)
			if (err == nil) != slices.Equal(there, []string{"321"}) {
				t.Errorf("there are %v, %v", there, err)
			}
			return err
		}
	}
	for _, want := range []string{ids[0], ids[1], ids[1], "", ids[0]} {
		retryOnConflict(t, put(want))
		o := s.options()
		o.ListVSwitchMembers = true
		l, err := New(o).List(t.Context())
		if err != nil || l.Servers[0].VSwitch != want || l.Servers[1].VSwitch != "" || len(l.VSwitches) != 2 {
			t.Fatalf("want %q, got %+v, %v", want, l, err)
		}
	}

	if err := put("1")(); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("no such vSwitch: %v", err)
	}
	if err := put("lan")(); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("not a number: %v", err)
	}
	s.robot.SetFaults(func(f *hetzner.RobotFaults) { f.VSwitchFails = 1 })
	retryOnConflict(t, put(ids[1]))
}

// Robot allows 100 changes an hour, one at a time. Servers therefore move together, and wait for other clients' changes.
func TestServersMoveIntoAVSwitchTogether(t *testing.T) {
	s := newSim(t, 4, hetzner.RobotOptions{VSwitchTime: 2 * time.Second, Limits: map[string]int{"POST /vswitch": 5, "DELETE /vswitch": 1}})
	c, d := NewClient(s.options()), New(s.options())
	var old, lan VSwitch
	for v, name := range map[*VSwitch]string{&old: "old", &lan: "lan"} {
		if err := c.post(t.Context(), "/vswitch", map[string][]string{"name": {name}, "vlan": {"4000"}}, v); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.JoinVSwitch(t.Context(), old.ID, 321, 322); err != nil { // another client does this just now
		t.Fatal(err)
	}
	all := []string{"321", "322", "323", "324"}
	retryOnConflict(t, func() error {
		there, err := d.SetVSwitch(t.Context(), all, strconv.FormatInt(lan.ID, 10))
		if (err == nil) != slices.Equal(there, all) {
			t.Errorf("there are %v, %v", there, err)
		}
		return err
	})
	if n := s.robot.CallCounts(user)["POST /vswitch"].Calls; n != 4 { // two creations, one join by the other client, one by us
		t.Errorf("%d changes", n)
	}
}

// Hetzner's reported power state lags. That must not cause a second button press.
func TestAPowerButtonIsNotPressedAgainWhileItsEffectDoesNotShow(t *testing.T) {
	s := newSim(t, 1, hetzner.RobotOptions{PowerLag: 30 * time.Second}) // longer than one call waits
	o := s.options()
	o.RetryInterval = 20 * time.Millisecond
	d, m := New(o), s.machines[0]
	retryOnConflict(t, func() error { return d.Reset(t.Context(), "321", provider.PowerCycle) })
	if err := d.Reset(t.Context(), "321", provider.PowerOn); fleet.KindOf(err) != fleet.Conflict { // it would shut down
		t.Errorf("switched on once more: %v", err)
	}
	retryOnConflict(t, func() error {
		if m.System() == nil {
			return fleet.Errorf(fleet.Conflict, "it does not run")
		}
		return nil
	})
	if n := s.robot.CallCounts(user)["POST /reset"].Calls; n != 2 || m.BootCount() != 2 {
		t.Errorf("%d presses, %d boots", n, m.BootCount())
	}
}
