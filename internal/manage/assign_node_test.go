package manage_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARunningNodeTakesWhatAnApplyOrUpgradeCanBring(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "control-plane-1", "worker-1")
	l.AddCluster(t, "other")
	ok(l.CreateCluster(ctx, "ada", client.NewCluster{Name: "prod", Endpoint: "https://10.0.1.1:6443"}))(t)
	plane := ok(l.Assign(ctx, "ada", "control-plane-1", client.AssignmentChange{Cluster: new("prod"), PrivateIP: new("10.0.1.1")}))(t)
	l.SetServerState(t, "control-plane-1", fleet.Ready)
	if err := l.Store.SetObserved(ctx, plane.ID, fleet.Observed{Addresses: []string{"10.0.1.2"}}); err != nil {
		t.Fatal(err)
	}

	const leave = "talos-manager server leave control-plane-1"
	for _, tc := range []struct {
		why        string
		change     client.AssignmentChange
		text, hint string
	}{
		{"another cluster", client.AssignmentChange{Cluster: new("other")}, "secrets and data", leave},
		{"another role", client.AssignmentChange{Role: new(client.Worker)}, "role cannot change", leave},
		{"another name", client.AssignmentChange{Hostname: new("plane")}, "cannot rename", leave},
		{"another disk", client.AssignmentChange{InstallDisk: new("serial:A")}, "another disk", leave},
		{"another EPHEMERAL disk", client.AssignmentChange{EphemeralDisk: new("wwid:eui.2")}, "cannot move EPHEMERAL", leave},
		{"an address that it does not have", client.AssignmentChange{PrivateIP: new("10.0.1.3")}, "identifies it by its private address", leave},
		{"no address", client.AssignmentChange{PrivateIP: new("")}, "identifies it by its private address", leave},
		{"a draft", client.AssignmentChange{DiskPolicy: new("wipe-all"), Draft: true}, "skipped by applies", "without a draft"},
		{"the endpoint's address", client.AssignmentChange{PrivateIP: new("10.0.1.2")}, "is the endpoint", "talos-manager cluster endpoint prod"},
	} {
		_, err := l.Assign(ctx, "ada", "control-plane-1", tc.change)
		assertRefused(t, tc.why, err, fleet.Refused, tc.text, tc.hint)
		_, err = l.PreviewAssign(ctx, "control-plane-1", tc.change)
		assertRefused(t, tc.why+", as a dry run", err, fleet.Refused, tc.text, tc.hint)
	}

	_, err := l.Assign(ctx, "ada", "control-plane-1", client.AssignmentChange{Patch: new("machine: {nope: 1}")})
	if want := "check the patch against the reference for this Talos version"; fleet.HintOf(err) != want {
		t.Errorf("a broken patch: %v; the hint is %q, want %q without a draft", err, fleet.HintOf(err), want)
	}

	unchanged := client.AssignmentChange{Cluster: new("prod"), Role: new(client.ControlPlane), Hostname: new("control-plane-1"), InstallDisk: new("")}
	unchanged.DiskPolicy = new("wipe-all")
	s := ok(l.Assign(ctx, "ada", "control-plane-1", unchanged))(t)
	if got := l.LastEvent(t, "server.assign"); s.State != fleet.Ready || s.Assignment.DiskPolicy != fleet.WipeAll || got != "ada: node control-plane-1: disk policy saved" {
		t.Errorf("it is %s with %+v; the event is %q", s.State, s.Assignment, got)
	}

	encrypt := client.AssignmentChange{Patch: new("{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}")}
	_, err = l.Assign(ctx, "ada", "control-plane-1", encrypt)
	assertRefused(t, "a patch that the node would not survive", err, fleet.Invalid, "would not find its data", "--next-install")
	encrypt.NextInstall = true
	ok(l.Assign(ctx, "ada", "control-plane-1", encrypt))(t)

	ok(l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{Cluster: new("prod")}))(t)
	l.SetServerState(t, "worker-1", fleet.Ready)
	worker := ok(l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{PrivateIP: new("10.0.1.4")}))(t) // its first
	if err := l.Store.SetObserved(ctx, worker.ID, fleet.Observed{Addresses: []string{"10.0.1.5"}}); err != nil {
		t.Fatal(err)
	}
	ok(l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{PrivateIP: new("10.0.1.5")}))(t)
}

func TestANodesDiskMayBeNamedInAnySpelling(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod")
	s := ok(l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{
		Cluster: new("prod"), InstallDisk: new("eui.0a"), EphemeralDisk: new("wwid:eui.0b"),
	}))(t)
	must(t, l.Store.SetFacts(ctx, s.ID, fleet.Facts{At: time.Now(), Disks: []fleet.Disk{
		{WWID: "eui.0a", Serial: "A", SizeBytes: 500e9}, {WWID: "eui.0b", Serial: "B", SizeBytes: 900e9},
	}}))
	l.SetServerState(t, "worker-1", fleet.Ready)

	for _, disk := range []string{"serial:A", "a", "EUI.0A", "/dev/disk/by-id/nvme-eui.0a", "rule:smallest"} {
		change := client.AssignmentChange{InstallDisk: &disk, EphemeralDisk: new("wwid:EUI.0B")}
		if got, err := l.Assign(ctx, "ada", "worker-1", change); err != nil || got.Assignment != s.Assignment {
			t.Errorf("%s: got %+v, %v; want the assignment unchanged", disk, got.Assignment, err)
		}
	}
	_, err := l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{InstallDisk: new("/dev/sda")})
	assertRefused(t, "a kernel name", err, fleet.Invalid, "changes between boots", "serial:")
	for _, disk := range []string{"serial:B", "rule:largest", ""} {
		_, err := l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{InstallDisk: &disk})
		assertRefused(t, disk, err, fleet.Refused, "another disk", "server leave")
	}
}
