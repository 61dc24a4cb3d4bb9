package manage_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARunningNodeTakesWhatAnApplyOrUpgradeCanBring(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "control-plane-1")
	l.AddCluster(t, "other")
	ok(l.CreateCluster(ctx, "ada", client.NewCluster{Name: "prod", Endpoint: "https://10.0.1.1:6443"}))(t)
	ok(l.Assign(ctx, "ada", "control-plane-1", client.AssignmentChange{Cluster: new("prod"), PrivateIP: new("10.0.1.1")}))(t)
	l.SetServerState(t, "control-plane-1", fleet.Ready)

	const leave = "talos-manager server leave control-plane-1"
	for _, tc := range []struct {
		why        string
		change     client.AssignmentChange
		text, hint string
	}{
		{"another cluster", client.AssignmentChange{Cluster: new("other")}, "secrets and data", leave},
		{"another role", client.AssignmentChange{Role: new(client.Worker)}, "keeps the role", leave},
		{"another name", client.AssignmentChange{Hostname: new("plane")}, "cannot rename", leave},
		{"another disk", client.AssignmentChange{InstallDisk: new("serial:A")}, "another disk", leave},
		{"a draft", client.AssignmentChange{DiskPolicy: new("wipe-all"), Draft: true}, "no applies", "without a draft"},
		{"the endpoint's address", client.AssignmentChange{PrivateIP: new("10.0.1.2")}, "is the endpoint", "talos-manager cluster endpoint prod"},
	} {
		_, err := l.Assign(ctx, "ada", "control-plane-1", tc.change)
		assertRefused(t, tc.why, err, fleet.Refused, tc.text, tc.hint)
		_, err = l.PreviewAssign(ctx, "control-plane-1", tc.change)
		assertRefused(t, tc.why+", as a dry run", err, fleet.Refused, tc.text, tc.hint)
	}

	_, err := l.Assign(ctx, "ada", "control-plane-1", client.AssignmentChange{Patch: new("machine: {nope: 1}")})
	if want := "compare the patch with the reference of this Talos version"; fleet.HintOf(err) != want {
		t.Errorf("a broken patch: %v; the hint is %q, want %q without a draft", err, fleet.HintOf(err), want)
	}

	unchanged := client.AssignmentChange{Cluster: new("prod"), Role: new(client.ControlPlane), Hostname: new("control-plane-1"), InstallDisk: new("")}
	unchanged.DiskPolicy = new("wipe-all")
	s := ok(l.Assign(ctx, "ada", "control-plane-1", unchanged))(t)
	if got := l.LastEvent(t, "server.assign"); s.State != fleet.Ready || s.Assignment.DiskPolicy != fleet.WipeAll || got != "ada: node control-plane-1: disk policy saved" {
		t.Errorf("it is %s with %+v; the event is %q", s.State, s.Assignment, got)
	}
}
