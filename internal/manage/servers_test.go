package manage_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

func TestAnAssignmentThatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "worker-2", "Bad_Name")
	l.AddCluster(t, "prod", "worker-2")
	ok(l.Assign(t.Context(), "test", "worker-2", client.AssignmentChange{PrivateIP: new("10.0.0.2")}))(t)
	s := ok(l.Store.Server(t.Context(), "worker-1"))(t)
	must(t, l.Store.SetFacts(t.Context(), s.ID, fleet.Facts{At: time.Now(), Disks: []fleet.Disk{
		{Name: "nvme0n1", WWID: "eui.1", Serial: "S1"}, {Name: "sda", WWID: "naa.5002"}, {Name: "sdb"},
	}}))

	for _, tc := range []struct {
		why, server string
		c           client.AssignmentChange
		kind        fleet.Kind
		text, hint  string
	}{
		{"no cluster", "worker-1", client.AssignmentChange{Role: new(client.Worker)}, fleet.Invalid, "no cluster", "--cluster NAME"},
		{"no such cluster", "worker-1", client.AssignmentChange{Cluster: new("nope")}, fleet.NotFound, "nope", ""},
		{"no such config", "worker-1", client.AssignmentChange{Cluster: new("prod"), Config: new("nope")}, fleet.NotFound, "nope", ""},
		{"no such schematic", "worker-1", client.AssignmentChange{Cluster: new("prod"), Schematic: new("nope")}, fleet.NotFound, "nope", ""},
		{"no such role", "worker-1", client.AssignmentChange{Cluster: new("prod"), Role: new("boss")}, fleet.Invalid, "unknown role", "controlplane"},
		{"a name that is no host name", "worker-1", client.AssignmentChange{Cluster: new("prod"), Hostname: new("DB1.example.com")}, fleet.Invalid, "DNS label", "try db1"},
		{"the node name is taken", "worker-1", client.AssignmentChange{Cluster: new("prod"), Hostname: new("worker-2")}, fleet.Conflict, "worker-2", "another hostname"},
		{"the private address is taken", "worker-1", client.AssignmentChange{Cluster: new("prod"), PrivateIP: new("10.0.0.2")}, fleet.Conflict, "10.0.0.2", "another private address"},
		{"a private address with prefix length", "worker-1", client.AssignmentChange{Cluster: new("prod"), PrivateIP: new("10.0.0.3/24")}, fleet.Invalid, "10.0.0.3/24", "omit the prefix"},
		{"a disk by the name of this boot", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("nvme2n1")}, fleet.Invalid, "changes between boots", "WWID"},
		{"a disk by its path", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("/dev/disk/by-id/x")}, fleet.Invalid, "changes between boots", "WWID"},
		{"a disk it does not have", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("eui.9")}, fleet.Invalid, "had no disk eui.9", "server rescue"},
		{"an empty serial number is no disk", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("serial:")}, fleet.Invalid, "no disk serial:", "server rescue"},
		{"EPHEMERAL without a kind", "worker-1", client.AssignmentChange{Cluster: new("prod"), EphemeralDisk: new("eui.1")}, fleet.Invalid, "EPHEMERAL", "wwid:"},
		{"EPHEMERAL on the install disk", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("eui.1"), EphemeralDisk: new("wwid:eui.1")}, fleet.Invalid, "is the install disk", "leave it empty"},
		{"a patch that Talos does not know", "worker-1", client.AssignmentChange{Cluster: new("prod"), Patch: new("machine:\n  nonsense: 1\n")}, fleet.Invalid, "nonsense", hintInMessage},
	} {
		_, err := l.Assign(t.Context(), "test", tc.server, tc.c)
		assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
	}

	if s = ok(l.Store.Server(t.Context(), "worker-1"))(t); s.Assignment.Assigned() {
		t.Error("a refused assignment was written")
	}
	s = ok(l.Assign(t.Context(), "ada", "worker-1", client.AssignmentChange{Cluster: new("prod"), InstallDisk: new("0x5002"), EphemeralDisk: new("wwid:eui.1")}))(t)
	if s.Assignment.InstallDisk != "naa.5002" || s.Assignment.Role != fleet.Worker {
		t.Errorf("assigned: %+v", s.Assignment)
	}

	if got := l.LastEvent(t, "server.assign"); got != "ada: worker-1 is assigned as a worker, node name worker-1" {
		t.Error(got)
	}
}

// Real server names have dots and capitals. Hetzner's cloud controller finds a server by its node name.
func TestAServerWithAnInvalidNodeNameGetsAValidOne(t *testing.T) {
	l := newLab(t)
	l.RentServers(t, "worker-1", "DB1.example.com")
	l.AddCluster(t, "prod", "worker-1")
	change := client.AssignmentChange{Cluster: new("prod")}
	p := ok(l.Plan(t.Context(), patches.Change{Servers: []patches.ServerChange{ok(l.PreviewAssign(t.Context(), "DB1.example.com", change))(t)}}, patches.PlanOptions{}))(t)
	if len(p.Groups) != 1 || !strings.Contains(p.Groups[0].Servers[0].Note, "talos-manager server rename DB1.example.com db1") {
		t.Errorf("the plan says %+v", p)
	}
	s := ok(l.Assign(t.Context(), "test", "DB1.example.com", change))(t)
	if s.Hostname() != "db1" || !strings.Contains(s.NodeNameWarning(), "finds servers by node name") {
		t.Errorf("its node is %s, with the note %q", s.Hostname(), s.NodeNameWarning())
	}
	if s = ok(l.RenameServer(t.Context(), "test", "DB1.example.com", "db1"))(t); s.Hostname() != "db1" || s.NodeNameWarning() != "" {
		t.Errorf("renamed, its node is %s, with the note %q", s.Hostname(), s.NodeNameWarning())
	}
	if s = ok(l.Store.Server(t.Context(), "worker-1"))(t); s.NodeNameWarning() != "" {
		t.Errorf("the note of worker-1 is %q", s.NodeNameWarning())
	}
}

func TestANodeKeepsItsRoleAndAControlPlaneLeavesOnlyByForce(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why, server string
		state       fleet.State
		running     bool // the cluster is bootstrapped
		change      client.AssignmentChange
		kind        fleet.Kind // "" if allowed
		text, hint  string
	}{
		{"a node keeps its role", "worker-1", fleet.Ready, true, client.AssignmentChange{Role: new(client.ControlPlane)}, fleet.Refused, "is a running node", "talos-manager server leave worker-1"},
		{"a worker may go", "worker-1", fleet.Ready, true, client.AssignmentChange{Cluster: new("")}, "", "kubectl delete node worker-1", ""},
		{"etcd counts a control plane", "control-plane-1", fleet.Ready, true, client.AssignmentChange{Cluster: new("")}, fleet.Refused, "remains an etcd member", "talos-manager server leave control-plane-1"},
		{"one that is not well counts too", "control-plane-1", fleet.Unhealthy, true, client.AssignmentChange{Cluster: new("")}, fleet.Refused, "remains an etcd member", "talos-manager server leave control-plane-1 --lost"},
		{"one that broke may have joined before", "control-plane-1", fleet.Broken, true, client.AssignmentChange{Cluster: new("")}, fleet.Refused, "remains an etcd member", "--force"},
		{"nor does it become a worker", "control-plane-1", fleet.Broken, true, client.AssignmentChange{Role: new(client.Worker)}, fleet.Refused, "remains an etcd member", "--force"},
		{"nor another cluster's", "control-plane-1", fleet.Broken, true, client.AssignmentChange{Cluster: new("other")}, fleet.Refused, "remains an etcd member", "--force"},
		{"who knows what they do", "control-plane-1", fleet.Ready, true, client.AssignmentChange{Cluster: new(""), Force: true}, "", "kubectl delete node control-plane-1", ""},
		{"before the bootstrap there is no etcd", "control-plane-1", fleet.Configured, false, client.AssignmentChange{Cluster: new("")}, "", "keeps running", ""},
		{"it was never installed", "control-plane-1", fleet.Known, true, client.AssignmentChange{Cluster: new("")}, "", "is unassigned", ""},
	} {
		t.Run(tc.why, func(t *testing.T) {
			l := newLab(t)
			l.RentServers(t, "control-plane-1", "worker-1")
			c := l.AddCluster(t, "prod", "control-plane-1", "worker-1")
			if tc.change.Cluster != nil && *tc.change.Cluster != "" {
				l.AddCluster(t, *tc.change.Cluster)
			}
			if tc.running {
				must(t, l.Store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
			}
			l.SetServerState(t, tc.server, tc.state)
			s, err := l.Assign(t.Context(), "ada", tc.server, tc.change)
			if tc.kind != "" {
				assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
				if s = ok(l.Store.Server(t.Context(), tc.server))(t); s.Assignment.ClusterID != c.ID || s.State != tc.state {
					t.Errorf("it was changed all the same: %+v", s.Assignment)
				}
				return
			}
			must(t, err)
			if s.State != fleet.Known || s.Assignment.Assigned() {
				t.Errorf("it is %s with %+v", s.State, s.Assignment)
			}
			if got := l.LastEvent(t, "server.assign"); !strings.Contains(got, tc.text) {
				t.Error(got)
			}
		})
	}
}

func TestAServerIsRenamedAtItsProviderUnlessANodeHasTheName(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "one", "two")
	l.AddCluster(t, "prod", "one", "two")
	ok(l.RenameServer(t.Context(), "ada", "one", "uno"))(t)
	s := ok(l.Store.Server(t.Context(), "uno"))(t)
	driver := ok(l.Driver(t.Context(), s.AccountID))(t)
	if there := ok(driver.Server(t.Context(), s.ProviderID))(t); there.Name != "uno" {
		t.Errorf("the provider says %q", there.Name)
	}

	if got := l.LastEvent(t, "server.rename"); got != "ada: renamed one to uno" {
		t.Error(got)
	}
	_, err := l.RenameServer(t.Context(), "test", "uno", "No good")
	assertRefused(t, "no DNS label", err, fleet.Invalid, "DNS label", "63")
	_, err = l.RenameServer(t.Context(), "test", "uno", "two")
	assertRefused(t, "two nodes of one name", err, fleet.Conflict, `"two"`, "another name")
	ok(l.SetLayer(t.Context(), "test", serverLayer("uno"), fleet.Contents{Patches: []fleet.Patch{{
		Name: "size", Text: "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: ${server_name}\nprovisioning: {maxSize: 10GB, minSize: 10GB, diskSelector: {match: system_disk}}\n",
	}}}, patches.SaveOptions{}))(t)
	_, err = l.RenameServer(t.Context(), "test", "uno", strings.Repeat("long", 10))
	assertRefused(t, "a name that its patches cannot take", err, fleet.Invalid, `patch "size"`, "")

	if there := ok(driver.Server(t.Context(), s.ProviderID))(t); there.Name != "uno" {
		t.Errorf("the provider says %q", there.Name)
	}
	l.SetServerState(t, "uno", fleet.Ready)
	_, err = l.RenameServer(t.Context(), "test", "uno", "eins")
	assertRefused(t, "a node has the name", err, fleet.Refused, "node with that name", "reinstall it")
}

func TestAnAssignmentMayBeADraft(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	c := l.AddCluster(t, "prod")
	ctx := t.Context()
	patch := "machine: {nonsense: 1}\n"
	_, err := l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: &c.Name, Patch: &patch})
	assertRefused(t, "it would not render", err, fleet.Invalid, "server worker-1: ", "draft")
	s := ok(l.Assign(ctx, "ada", "worker-1", client.AssignmentChange{Cluster: &c.Name, Patch: &patch, Draft: true}))(t)
	if !s.Assignment.Draft || s.Assignment.ClusterID != c.ID {
		t.Errorf("assignment %+v", s.Assignment)
	}

	if got := l.LastEvent(t, "server.assign"); !strings.HasPrefix(got, "ada: draft: worker-1 is assigned as a worker") {
		t.Error(got)
	}

	// A draft does not block changes to the cluster's patches.
	ok(l.AddPatch(ctx, "test", clusterLayer("prod"), fleet.Patch{Name: "a", Text: sysctlPatch("vm.a", "1")}, -1, patches.SaveOptions{}))(t)
	s = ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Patch: new("")}))(t)
	if s.Assignment.Draft {
		t.Error("an assignment that works is a draft still")
	}

	// A server that leaves loses its patches.
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Patch: new(sysctlPatch("vm.b", "1"))}))(t)
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: new("")}))(t)
	if layer, _, err := l.Layer(ctx, serverLayer("worker-1")); err != nil || !layer.Empty() {
		t.Errorf("its layer is %+v, %v", layer, err)
	}
}
