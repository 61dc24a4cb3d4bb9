package manage_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Nodes and images write v1.14.1. Users and other tools omit the v.
func TestVersionsAreStoredWithALeadingV(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	ctx := t.Context()
	n := client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.9:6443", TalosVersion: "1.13.9", KubernetesVersion: " 1.35.1", Secrets: string(ok(secrets())(t))}
	c := ok(l.CreateCluster(ctx, "test", n))(t)
	if c.TalosVersion != "v1.13.9" || c.KubernetesVersion != "v1.35.1" {
		t.Errorf("created with %s and %s", c.TalosVersion, c.KubernetesVersion)
	}
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: &c.Name}))(t)
	base := ok(l.SaveConfig(ctx, "test", fleet.Config{Name: "base", Contents: fleet.Contents{KubernetesVersion: "1.35.2"}}))(t)
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{Config: &base.Name}))(t)
	if !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "kubelet:v1.35.2") {
		t.Error("the version of the config is in the name of an image as it was typed")
	}
	base.KubernetesVersion = "1.35"
	ok(l.SaveConfig(ctx, "test", base))(t)
	if !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "kubelet:v1.35.4") {
		t.Error("a minor is not its newest release")
	}

	must(t, l.Store.MarkBootstrapped(ctx, c.ID, time.Now()))
	for typed, want := range map[string]string{"1.14.1": "v1.14.1", "v1.14": "v1.14.1", "1.13.9": ""} {
		if c = ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{TalosVersion: &typed}))(t); c.WantedTalos != want {
			t.Errorf("%s is wanted as %q", typed, c.WantedTalos)
		}
	}
}

func TestNewVersionsOfARunningClusterBecomeWantedVersions(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	c := l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	ctx := t.Context()
	change := client.ClusterChange{TalosVersion: new("v1.13.0"), KubernetesVersion: new("v1.36.0"), Why: "as the others"}
	got := ok(l.UpdateCluster(ctx, "ada", "prod", change))(t)
	if got.TalosVersion != "v1.13.0" || ok(l.Store.Cluster(ctx, "prod"))(t).KubernetesVersion != "v1.36.0" || !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "kubelet:v1.36.0") {
		t.Errorf("cluster %+v", got)
	}

	if said := l.LastEvent(t, "cluster.update"); said != "ada: prod: Talos "+c.TalosVersion+" -> v1.13.0, Kubernetes "+c.KubernetesVersion+" -> v1.36.0 (as the others)" {
		t.Error(said)
	}
	older := client.ClusterChange{KubernetesVersion: new("v1.35.0")}
	l.SetServerState(t, "worker-1", fleet.Installing)
	_, err := l.UpdateCluster(ctx, "test", "prod", older)
	assertRefused(t, "a server is being installed", err, fleet.Refused, "server worker-1 is installing", "upgrade")
	l.SetServerState(t, "worker-1", fleet.Known)
	plane := ok(l.Store.Server(ctx, "control-plane-1"))(t)
	ok(l.Store.ClaimBootstrap(ctx, c.ID, plane.ID))(t)
	_, err = l.UpdateCluster(ctx, "test", "prod", older)
	assertRefused(t, "it is about to run", err, fleet.Refused, "is already selected", "upgrade")
	must(t, l.Store.MarkBootstrapped(ctx, c.ID, time.Now()))
	for _, tc := range []struct {
		why    string
		change client.ClusterChange
		text   string
	}{
		{"back to an older Kubernetes", older, "older than the running v1.36.0"},
		{"back to an older Talos", client.ClusterChange{TalosVersion: new("v1.12.0")}, ""},
		{"two minors at once", client.ClusterChange{TalosVersion: new("v1.14.1"), KubernetesVersion: new("v1.38.0")}, ""},
		{"newer than this program", client.ClusterChange{TalosVersion: new("v1.99.0")}, "is too new"},
	} {
		_, err = l.UpdateCluster(ctx, "test", "prod", tc.change)
		assertRefused(t, tc.why, err, fleet.Invalid, tc.text, "")
	}
	next := client.ClusterChange{TalosVersion: new("v1.14.1"), KubernetesVersion: new("v1.37.0")}
	l.SetServerState(t, "worker-1", fleet.Installing)
	_, err = l.UpdateCluster(ctx, "test", "prod", next)
	assertRefused(t, "a new node is on its way", err, fleet.Refused, "Talos v1.13.0 is being installed on server worker-1", "wait")
	l.SetServerState(t, "worker-1", fleet.Known)
	got = ok(l.UpdateCluster(ctx, "ada", "prod", next))(t)
	if got.TalosVersion != "v1.13.0" || got.WantedTalos != "v1.14.1" || got.KubernetesVersion != "v1.36.0" || got.WantedKubernetes != "v1.37.0" {
		t.Errorf("cluster %+v", got)
	}
	if said := l.LastEvent(t, "cluster.update"); said != "ada: prod: target Talos none -> v1.14.1, target Kubernetes none -> v1.37.0" {
		t.Error(said)
	}
	got = ok(l.UpdateCluster(ctx, "ada", "prod", client.ClusterChange{TalosVersion: new("v1.13.0"), KubernetesVersion: new("v1.36.0")}))(t)
	if got.WantedTalos != "" || got.WantedKubernetes != "" {
		t.Errorf("it may stay as it is, and is %+v", got)
	}
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: new("10.0.0.0/16"), PrivateMTU: new(1400)}))(t)

	for _, tc := range []struct {
		why    string
		change client.ClusterChange
		text   string
	}{
		{"no network", client.ClusterChange{PrivateNetwork: new("10.0.0.1/16")}, "private network"},
		{"no MTU", client.ClusterChange{PrivateMTU: new(1)}, "MTU 1"},
	} {
		_, err := l.UpdateCluster(ctx, "test", "prod", tc.change)
		assertRefused(t, tc.why, err, fleet.Invalid, tc.text, "")
	}

	_, err = l.Assign(ctx, "test", "worker-1", client.AssignmentChange{PrivateIP: new("192.168.0.1")})
	assertRefused(t, "an address of another network", err, fleet.Invalid, "not in the private network 10.0.0.0/16", "address in that network")
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{PrivateIP: new("10.0.0.7")}))(t)
	_, err = l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: new("192.168.0.0/24")})
	assertRefused(t, "its servers are not in that network", err, fleet.Invalid, "worker-1", "")
}
