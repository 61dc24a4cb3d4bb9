package patches_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// During an upgrade, each node's config targets the version it runs, and a new node gets the target version. All keep the
// cluster's previous form.
func TestEachConfigIsForTheTalosOfItsNode(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1", "worker-2", "worker-3")
	ctx := t.Context()
	c := ok(l.CreateCluster(ctx, "test", client.NewCluster{
		Name: "prod", Endpoint: "https://203.0.113.8:6443", TalosVersion: "v1.13.9", KubernetesVersion: "v1.35.1", Secrets: string(ok(secrets())(t)),
	}))(t)
	for name, runs := range map[string]string{"control-plane-1": "v1.14.1", "worker-1": "v1.13.9", "worker-2": "", "worker-3": ""} {
		s := ok(l.Assign(ctx, "test", name, client.AssignmentChange{Cluster: &c.Name}))(t)
		if name != "worker-3" {
			l.SetServerState(t, name, fleet.Ready)
		}
		if runs != "" {
			ok(0, l.Store.SetNodeVersions(ctx, s.ID, runs, "v1.35.1"))(t)
		}
	}
	ok(0, l.Store.MarkBootstrapped(ctx, c.ID, time.Now()))(t)
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{TalosVersion: ptr("v1.14.1")}))(t)

	for name, want := range map[string]string{"control-plane-1": "v1.14.1", "worker-1": "v1.13.9", "worker-2": "v1.13.9", "worker-3": "v1.14.1"} {
		cfg := ok(l.Renderer.MachineConfig(ctx, ok(l.Store.Server(ctx, name))(t)))(t)
		if cfg.Input.TalosVersion != want || !strings.HasSuffix(cfg.Input.InstallImage, ":"+want) || strings.Contains(string(cfg.YAML), "kind: KubeletConfig") {
			t.Errorf("%s has a config for Talos %s with image %s, want %s", name, cfg.Input.TalosVersion, cfg.Input.InstallImage, want)
		}
	}

	// A patch saved now must suit all nodes, and use their form.
	document := fleet.Patch{Name: "oom", Text: "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {v: \"3\"}\n"}
	_, err := l.SetLayer(ctx, "test", onRole("prod", fleet.Worker), fleet.Contents{Patches: []fleet.Patch{document}}, patches.SaveOptions{})
	if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), "KubeletConfig") {
		t.Errorf("a document that half of the nodes do not know is saved: %v", err)
	}
	before := ok(l.Store.Cluster(ctx, "prod"))(t)
	_, err = l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{ConfigForm: ptr("v1.14.1")})
	refused(t, "a node does not know that form", err, fleet.Invalid, "Talos v1.13.9 does not support config version v1.14.1", "upgrade all nodes")
	if version := ok(l.LayerVersion(ctx, onRole("prod", fleet.Worker)))(t); version != "v1.13.9" {
		t.Errorf("patches are written for %s", version)
	}

	// Once all nodes are upgraded, the user moves the cluster to the new form.
	upgraded := before
	upgraded.TalosVersion, upgraded.WantedTalos, upgraded.ConfigForm = "v1.14.1", "", "v1.13.9"
	ok(0, l.Store.PatchCluster(ctx, before, upgraded))(t)
	ok(0, l.Store.SetNodeVersions(ctx, ok(l.Store.Server(ctx, "worker-1"))(t).ID, "v1.14.1", "v1.35.1"))(t)
	if strings.Contains(l.MachineConfigYAML(t, "worker-1"), "kind: KubeletConfig") {
		t.Error("the upgrade changed the form")
	}
	now := ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{ConfigForm: ptr("v1.14.1")}))(t)
	if now.ConfigForm != "" || !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "kind: KubeletConfig") {
		t.Errorf("the form of %s is wanted, the configs have another", now.ConfigFormVersion())
	}
}
