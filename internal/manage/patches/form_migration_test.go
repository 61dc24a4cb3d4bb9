package patches_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// createRunningClusters creates one-node clusters that run a Talos version.
func (l *lab) createRunningClusters(t *testing.T, talos string, names ...string) {
	t.Helper()
	l.RentServers(t, names...)
	for _, name := range names {
		c := ok(l.CreateCluster(t.Context(), "test", client.NewCluster{
			Name: name, Endpoint: "https://203.0.113.8:6443", TalosVersion: talos, KubernetesVersion: "v1.36.1", Secrets: string(ok(secrets())(t)),
		}))(t)
		role := fleet.ControlPlane
		s := ok(l.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: &c.Name, Role: new(string(role))}))(t)
		l.SetServerState(t, name, fleet.Ready)
		must(t, l.Store.SetNodeVersions(t.Context(), s.ID, talos, "v1.36.1"))
		must(t, l.Store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	}
}

// recordUpgrade records that all nodes of a cluster run another Talos version. The configs keep their form.
func (l *lab) recordUpgrade(t *testing.T, cluster, talos string) {
	t.Helper()
	previous := ok(l.Store.Cluster(t.Context(), cluster))(t)
	upgraded := previous
	upgraded.TalosVersion, upgraded.ConfigForm = talos, previous.ConfigFormVersion()
	must(t, l.Store.PatchCluster(t.Context(), previous, upgraded))
	must(t, l.Store.SetNodeVersions(t.Context(), ok(l.Store.Server(t.Context(), cluster))(t).ID, talos, "v1.36.1"))
}

// An upgrade leaves patches unchanged. The later change of form rewrites the patches that the new form rejects.
func TestPatchesGetTheNewFormWithTheirCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.createRunningClusters(t, "v1.13.9", "prod")
	ctx := t.Context()
	const old, document = "machine: {kubelet: {extraArgs: {v: \"3\"}}}\n", "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {v: \"3\"}\n"
	l.setPatches(t, onCluster("prod"), fleet.Patch{Name: "kubelet", Text: old}, fleet.Patch{Name: "other", Text: sysctl("vm.a", "1")},
		fleet.Patch{Name: "of-workers", Text: old, Role: fleet.Worker})
	workers := onRole("prod", fleet.Worker)
	l.setPatches(t, workers, fleet.Patch{Name: "kubelet", Text: old})
	for _, when := range []string{"before the upgrade", "after it"} {
		if found := ok(l.LintUpgrade(ctx, "prod", "v1.14.1"))(t); len(found.Patches)+len(found.Broken) > 0 || found.Form != "v1.13.9" {
			t.Errorf("%s: %+v", when, found)
		}
		l.recordUpgrade(t, "prod", "v1.14.1")
	}

	_, err := l.UpdatePatch(ctx, "test", onCluster("prod"), "kubelet", func(p *fleet.Patch) { p.Text = document }, patches.SaveOptions{})
	refused(t, "a patch in the form that is still to come", err, fleet.Invalid, "KubeletConfig", "the config version is v1.13")
	refused(t, "the same", err, fleet.Invalid, "", "cluster update CLUSTER --config-version")

	form := client.ClusterChange{ConfigForm: ptr("v1.14.1")}
	if p := ok(l.Plan(ctx, patches.Change{Cluster: ok(l.PreviewClusterChange(ctx, "prod", form))(t)}, patches.PlanOptions{}))(t); p.Refusal != nil || len(p.Groups) != 1 {
		t.Errorf("plan: %v, %+v", p.Refusal, describeGroups(p))
	}
	ok(l.UpdateCluster(ctx, "ada", "prod", form))(t)
	layer, _, err := l.Layer(ctx, onCluster("prod"))
	must(t, err)
	if !strings.Contains(layer.PatchText("kubelet"), "kind: KubeletConfig") || layer.PatchText("other") != sysctl("vm.a", "1") {
		t.Errorf("the patches are %+v", layer.Patches)
	}
	if said := l.LastEvent(t, "cluster.patches.save"); !strings.Contains(said, "ada: role worker of prod, revision") || !strings.Contains(said, "config version v1.14.1") {
		t.Error(said)
	}
	if all, _, err := l.Layer(ctx, workers); err != nil || !strings.Contains(all.PatchText("kubelet"), "kind: KubeletConfig") {
		t.Errorf("the patches of workers, which the cluster does not have, are %+v, %v", all.Patches, err)
	}
	if cfg := l.MachineConfigYAML(t, "prod"); !strings.Contains(cfg, "kind: KubeletConfig") || !strings.Contains(cfg, `v: "3"`) {
		t.Errorf("the machine config is\n%s", cfg)
	}
}

func TestAPatchHasOneFormForAllItsClusters(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.createRunningClusters(t, "v1.13.9", "prod", "stage")
	ctx := t.Context()
	ok(l.SaveConfig(ctx, "test", fleet.Config{Name: "base"}))(t)
	for _, name := range []string{"prod", "stage"} {
		ok(l.UpdateCluster(ctx, "test", name, client.ClusterChange{Config: ptr("base")}))(t)
	}
	l.setPatches(t, onConfig("base"), fleet.Patch{Name: "kubelet", Text: "machine: {kubelet: {extraArgs: {v: \"3\"}}}\n"})
	l.recordUpgrade(t, "prod", "v1.14.1")
	_, err := l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{ConfigForm: ptr("v1.14.1")})
	refused(t, "another cluster needs the old form", err, fleet.Refused, `config base, patch "kubelet": cluster stage requires config version v1.13.9`, "separate config")
}

func TestTheNewFormSaysWhyAPatchIsNotRewritten(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.createRunningClusters(t, "v1.13.9", "prod")
	ctx, layer := t.Context(), onRole("prod", fleet.ControlPlane)
	const kubelet = "machine: {kubelet: {extraArgs: {v: \"3\"}}}\n"
	l.setPatches(t, layer, fleet.Patch{Name: "mine", Text: kubelet + "cluster: {discovery: {registries: {kubernetes: {disabled: false}}}}\n"})
	l.recordUpgrade(t, "prod", "v1.14.1")
	form := client.ClusterChange{ConfigForm: ptr("v1.14.1")}
	draft := func(text string) {
		ok(l.UpdatePatch(ctx, "test", layer, "mine", func(p *fleet.Patch) { p.Text = text }, patches.SaveOptions{Draft: true}))(t)
	}

	_, err := l.UpdateCluster(ctx, "test", "prod", form)
	refused(t, "a field has no new form", err, fleet.Invalid, "line 2: cluster.discovery: Kubernetes-based discovery", "patch migrate role/prod/controlplane mine")

	draft("apiVersion: v1alpha1\nkind: KubeletConfig\nimage: untagged\n")
	_, err = l.UpdateCluster(ctx, "test", "prod", form)
	refused(t, "the draft is checked", err, fleet.Invalid, "untagged", "")

	draft("apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {v: \"4\"}\n")
	ok(l.UpdateCluster(ctx, "test", "prod", form))(t)
	if got, _, err := l.Layer(ctx, layer); err != nil || got.Draft != "" || !strings.Contains(l.MachineConfigYAML(t, "prod"), `v: "4"`) {
		t.Errorf("the draft is not published: %+v, %v", got, err)
	}
}
