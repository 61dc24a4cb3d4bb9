package patches_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// newUpgradableCluster creates the cluster "prod", which runs Kubernetes 1.36 on a Talos that also supports 1.37.
func newUpgradableCluster(t *testing.T) (*lab, fleet.Cluster, []fleet.Server) {
	t.Helper()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "control-plane-1", "worker-1", "worker-2")
	c := ok(l.CreateCluster(ctx, "test", client.NewCluster{
		Name: "prod", Endpoint: "https://203.0.113.8:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.36.3", Secrets: string(ok(secrets())(t)),
	}))(t)
	var servers []fleet.Server
	for _, name := range []string{"control-plane-1", "worker-1", "worker-2"} {
		servers = append(servers, ok(l.Assign(ctx, "test", name, client.AssignmentChange{Cluster: &c.Name}))(t))
	}
	ok(0, l.Store.MarkBootstrapped(ctx, c.ID, time.Now()))(t)
	return l, c, servers
}

func extraArgsPatch(name, kind, args string) fleet.Patch {
	return fleet.Patch{Name: name, Text: "apiVersion: v1alpha1\nkind: " + kind + "\nextraArgs: {" + args + "}\n"}
}

func TestAnUpgradeOfKubernetesNamesEachObstacleWithItsServers(t *testing.T) {
	t.Parallel()
	l, c, servers := newUpgradableCluster(t)
	l.setPatches(t, onCluster("prod"), extraArgsPatch("cadvisor", "KubeletConfig", "containerd: a, boot-id-file: b, machine-id-file: c"))
	l.setPatches(t, onRole("prod", fleet.ControlPlane), extraArgsPatch("api", "KubeAPIServerConfig", "feature-gates: AnyVolumeDataSource=true, enable-admission-plugins: JobValidation"))
	l.setPatches(t, onServer("worker-2"), extraArgsPatch("own", "KubeletConfig", "container-hints: d"))

	must(t, l.CheckKubernetesUpgrade(t.Context(), c, servers, "v1.36.4"))
	err := l.CheckKubernetesUpgrade(t.Context(), c, servers, "v1.37.0")
	if fleet.KindOf(err) != fleet.Refused || len(fleet.LocationsOf(err)) != 6 {
		t.Fatalf("got %v, want a refusal with six places", err)
	}
	for _, want := range []string{
		`worker-1, worker-2: cluster prod, patch "cadvisor": line 3`, "argument containerd of", "argument boot-id-file of", "argument machine-id-file of",
		"feature gate AnyVolumeDataSource of kube-apiserver", "admission plugin JobValidation of", `; worker-2: server worker-2, patch "own": line 3`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v lacks %q", err, want)
		}
	}
}

func TestPatchIsCheckedForCurrentAndTargetKubernetes(t *testing.T) {
	t.Parallel()
	l, c, _ := newUpgradableCluster(t)
	ctx := t.Context()
	save := func(args string) error {
		_, err := l.SetLayer(ctx, "test", onCluster("prod"), fleet.Contents{Patches: []fleet.Patch{extraArgsPatch("args", "KubeletConfig", args)}}, patches.SaveOptions{})
		return err
	}
	must(t, save("containerd: a, boot-id-file: b"))
	_, err := l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{KubernetesVersion: ptr("v1.37.0")})
	refused(t, "the version lacks the flags", err, fleet.Invalid, "would block the upgrade to Kubernetes v1.37.0", "remove it")

	// Earlier releases allowed this target version.
	must(t, l.Store.SetKubernetesVersions(ctx, ok(l.Store.Cluster(ctx, c.ID))(t), "v1.36.3", "v1.37.0", fleet.KubernetesUpgrade{}))
	must(t, save("containerd: a"))
	refused(t, "another removed flag", save("containerd: a, container-hints: b"), fleet.Invalid, "argument container-hints of kubelet: removed in Kubernetes v1.37", "as a draft")
	refused(t, "a gate of the wanted version", save("feature-gates: CompositePodGroup=false"), fleet.Invalid, "requires Kubernetes v1.37", "until you upgrade")
	must(t, save("max-pods: '200'"))
}
