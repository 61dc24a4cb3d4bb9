package install_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// createVSwitch creates a vSwitch, as its owner would in Robot.
func createVSwitch(t *testing.T, l *operationtest.Lab, name string, vlan int) {
	t.Helper()
	form := url.Values{"name": {name}, "vlan": {fmt.Sprint(vlan)}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, l.Sim.RobotURL()+"/vswitch", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth(operationtest.RobotUser, operationtest.RobotPassword)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := l.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		t.Fatal(resp.Status)
	}
}

func TestAServerIsMovedFromOneVSwitchToAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		c := l.CreateCluster(t, []string{"worker-1"}, []string{"worker-2"})
		createVSwitch(t, l, "lan", 4000)
		createVSwitch(t, l, "san", 4001)
		l.StartEngine(t, workflow.Options{})
		if err := l.Reconciler.SyncAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		all, err := l.Store.VSwitches(t.Context(), "")
		if err != nil || len(all) != 2 {
			t.Fatalf("vSwitches %v, %v", all, err)
		}
		for _, id := range []string{all[0].ID, all[1].ID, ""} {
			op, err := l.InstallOps.SetVSwitch(t.Context(), "test", "worker-1", id)
			if err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, op.ID)
			for _, when := range []string{"after the move", "after a sync"} {
				if s, err := l.Store.Server(t.Context(), "worker-1"); err != nil || s.VSwitchID != id {
					t.Errorf("%s it is in %q, want %q; %v", when, s.VSwitchID, id, err)
				}
				if err := l.Reconciler.SyncAll(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		refused := func(why, server, id string, kind fleet.Kind, text string) {
			t.Helper()
			if _, err := l.InstallOps.SetVSwitch(t.Context(), "test", server, id); fleet.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %s %v", why, fleet.KindOf(err), err)
			}
		}
		refused("a cloud server has none", "worker-2", all[0].ID, fleet.Invalid, "cannot be in a vSwitch")
		refused("there is no such vSwitch", "worker-1", "nope", fleet.NotFound, "nope")
		c.VSwitchID = all[0].ID
		if err := l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c); err != nil {
			t.Fatal(err)
		}
		l.SetState(t, "worker-1", fleet.Ready)
		refused("a node would lose its cluster's network", "worker-1", all[1].ID, fleet.Refused, "private network")
	})
}

// Robot allows 100 vSwitch changes an hour, and none while one is running. Servers with the same move share a call.
func TestServersOfOneVSwitchAreMovedWithOneCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		b := &countingBudget{}
		l.Budget = b
		names := []string{"worker-1", "worker-2", "worker-3", "worker-4", "worker-5"}
		l.CreateCluster(t, names, nil)
		createVSwitch(t, l, "lan", 4000)
		if err := l.Reconciler.SyncAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		all, err := l.Store.VSwitches(t.Context(), "")
		if err != nil || len(all) != 1 {
			t.Fatalf("vSwitches %v, %v", all, err)
		}
		if _, err := l.NewEngine(workflow.Options{}); err != nil { // accepts operations, but runs none
			t.Fatal(err)
		}
		reads := b.calls["robot /vswitch"]
		var ids []string
		for _, name := range names {
			op, err := l.InstallOps.SetVSwitch(t.Context(), "test", name, all[0].ID)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, op.ID)
		}
		l.StartEngine(t, workflow.Options{})
		for i, id := range ids {
			l.WaitSuccess(t, id)
			if s, err := l.Store.Server(t.Context(), names[i]); err != nil || s.VSwitchID != all[0].ID {
				t.Errorf("%s is in %q, %v", names[i], s.VSwitchID, err)
			}
		}
		if changes, reads := b.calls["robot POST /vswitch"], b.calls["robot /vswitch"]-reads; changes != 1 || reads > 12 {
			t.Errorf("%d changes and %d looks for %d servers", changes, reads, len(ids))
		}
	})
}
