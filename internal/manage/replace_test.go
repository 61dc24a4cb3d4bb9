package manage_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// A replacement inherits the old server's settings in the cluster, but nothing specific to the old machine.
func TestAServerReplacesAnother(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "worker-2", "control-plane-1", "spare-1", "spare-2")
	l.AddCluster(t, "prod", "worker-1", "worker-2", "control-plane-1")
	ctx := t.Context()
	network, ip, rule := "10.0.1.0/24", "10.0.1.7", "rule:smallest"
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: &network}))(t)
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{PrivateIP: &ip, InstallDisk: &rule}))(t)
	old := ok(l.Store.Server(ctx, "worker-1"))(t)
	own := fleet.Contents{Variables: map[string]string{"zone": "a", "at": old.IPv4}, Patches: []fleet.Patch{
		{Name: "swap", Text: "machine: {sysctls: {vm.swappiness: \"${zone}7\"}}"},
		{Name: "address", Text: "machine: {sysctls: {kernel.domainname: \"" + old.IPv4 + "\"}}"},
	}}
	ok(l.SetLayer(ctx, "test", serverLayer("worker-1"), own, patches.SaveOptions{}))(t)
	l.SetServerState(t, "worker-1", fleet.Ready)

	h := ok(manage.PlanReplacement(ctx, l.Layers, manage.ReplaceRequest{Old: "worker-1", New: "spare-1"}))(t)
	a := h.Assignment
	if a.ClusterID != old.Assignment.ClusterID || a.Role != fleet.Worker || a.Hostname != "" || a.PrivateIP != "10.0.1.8" || a.InstallDisk != rule {
		t.Errorf("it becomes %+v", a)
	}
	if h.Contents.PatchIndex("swap") < 0 || h.Contents.PatchIndex("address") >= 0 || len(h.Contents.Variables) != 1 {
		t.Errorf("it gets %+v", h.Contents)
	}
	if left := strings.Join(h.Warnings, "; "); !strings.Contains(left, "patch address of worker-1 refers to "+old.IPv4) || !strings.Contains(left, "variable at of worker-1") || len(h.Warnings) != 2 {
		t.Errorf("it does not take over %q", left)
	}
	for range 2 { // the second call changes nothing
		must(t, manage.AssignReplacement(ctx, l.Layers, "test", "spare-1", h))
	}
	if s := ok(l.Store.Server(ctx, "spare-1"))(t); s.Assignment != a || !strings.Contains(l.MachineConfigYAML(t, "spare-1"), "a7") {
		t.Errorf("it is %+v", s.Assignment)
	}

	// Settings that the server already has are kept.
	own.Patches = []fleet.Patch{{Name: "swap", Text: "machine: {sysctls: {vm.swappiness: \"9\"}}"}}
	cluster, role, hostname := "prod", fleet.Worker, "w9"
	ok(l.Assign(ctx, "test", "spare-2", client.AssignmentChange{Cluster: &cluster, Role: new(string(role)), Hostname: &hostname}))(t)
	ok(l.SetLayer(ctx, "test", serverLayer("spare-2"), own, patches.SaveOptions{}))(t)
	h = ok(manage.PlanReplacement(ctx, l.Layers, manage.ReplaceRequest{Old: "worker-1", New: "spare-2", KeepAddress: true}))(t)
	if h.Assignment.Hostname != "w9" || h.Assignment.PrivateIP != ip || !strings.Contains(h.Contents.PatchText("swap"), "9") {
		t.Errorf("one that was assigned becomes %+v with %+v", h.Assignment, h.Contents)
	}
	h = ok(manage.PlanReplacement(ctx, l.Layers, manage.ReplaceRequest{Old: "worker-1", New: "spare-2", KeepName: true}))(t)
	if h.Assignment.Hostname != "worker-1" {
		t.Errorf("with the old name, it is called %q", h.Assignment.Hostname)
	}
}

func TestAServerInUseCannotBeAReplacement(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "worker-2", "control-plane-1", "other-1", "spare-1")
	l.AddCluster(t, "prod", "worker-1", "worker-2", "control-plane-1")
	l.AddCluster(t, "test", "other-1")
	l.SetServerState(t, "worker-1", fleet.Ready)
	l.SetServerState(t, "worker-2", fleet.Ready)
	for _, tc := range []struct {
		why, with  string
		kind       fleet.Kind
		text, hint string
		address    bool
	}{
		{"itself", "worker-1", fleet.Invalid, "cannot replace itself", "server list", false},
		{"a node", "worker-2", fleet.Refused, "is a running node", "server list", false},
		{"one of another cluster", "other-1", fleet.Refused, "another cluster", "server assign other-1 --cluster ''", false},
		{"one that is to be something else", "control-plane-1", fleet.Refused, "is assigned as a controlplane", "--role worker", false},
		{"an address that is none", "spare-1", fleet.Invalid, "no private address", "", true},
	} {
		_, err := manage.PlanReplacement(t.Context(), l.Layers, manage.ReplaceRequest{Old: "worker-1", New: tc.with, KeepAddress: tc.address})
		assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
	}
}
