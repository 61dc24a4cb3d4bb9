package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// componentVersions returns the versions of the Kubernetes components on a node, as the node and Kubernetes report them.
func componentVersions(t *testing.T, l *operationtest.Lab, name string) map[string]string {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	k, err := l.Ops.Kubernetes(t.Context(), s.Assignment.ClusterID)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	n, err := k.Node(t.Context(), s.Hostname())
	if err != nil {
		t.Fatal(err)
	}
	all[fleet.Kubelet] = n.Version
	node, err := l.Ops.Connect(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var pods []talos.StaticPod
	if s.Assignment.Role == fleet.ControlPlane {
		if pods, err = node.StaticPods(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range pods {
		_, all[p.Name], _ = strings.Cut(p.Image, ":")
		if !p.Ready {
			all[p.Name] += " not ready"
		}
	}
	return all
}

// wantProxyImage checks that all nodes run this kube-proxy image.
func wantProxyImage(t *testing.T, l *operationtest.Lab, image string) {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	k, err := l.Ops.Kubernetes(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if left, err := k.UpdateDaemonSetImage(t.Context(), "kube-system", fleet.Proxy, fleet.Proxy, image); err != nil || left != 0 {
		t.Errorf("%d nodes do not run %s, %v", left, image, err)
	}
}

// Each component is upgraded on all nodes before the next, while the manager keeps crashing. Afterwards the settings match the nodes.
func TestKubernetesIsUpgradedComponentByComponent(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), "control-plane-1", "control-plane-2", "control-plane-3", "worker-1")
		f, err := l.Ops.DryRun(t.Context(), verb.Kubernetes.Kind, "prod", []byte(`{"to": "1.37.0"}`))
		if err != nil || f.Problem != nil {
			t.Fatalf("%v, %v; %s", err, f.Problem, fleet.HintOf(f.Problem))
		}
		for _, words := range []string{"Upgrade Kubernetes on prod from v1.36.3 to v1.37.0?", "control-plane-1, control-plane-2, control-plane-3", "cannot downgrade"} {
			if !strings.Contains(f.Question.Text, words) {
				t.Errorf("it does not say %q: %s", words, f.Question.Text)
			}
		}

		if !slices.ContainsFunc(f.Texts, func(c client.TextChange) bool {
			return c.Name == "Deployment kube-system/coredns" && strings.Contains(c.Is, ".image: registry.k8s.io/coredns/")
		}) {
			t.Errorf("it does not say what becomes of CoreDNS: %+v", f.Texts)
		}

		op := l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.Kubernetes, "prod", `{"to": "1.37.0", "yes": true}`).ID)
		wantProxyImage(t, l, "registry.k8s.io/kube-proxy:v1.37.0")
		l.WantLog(t, op, "all nodes have the Kubernetes v1.37.0 images", "rolling out kube-apiserver v1.37.0 to control-plane-2, control-plane-3, control-plane-1", "rolling out kubelet v1.37.0 to worker-1, control-plane-2", "prod runs Kubernetes v1.37.0")
		for _, name := range []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"} {
			for component, version := range componentVersions(t, l, name) {
				if version != "v1.37.0" {
					t.Errorf("%s on %s is %s", component, name, version)
				}
			}
		}
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Error(err)
		}
		c, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil || c.KubernetesVersion != "v1.37.0" || c.WantedKubernetes != "" || c.KubernetesUpgrade.Version != "" {
			t.Errorf("the cluster has %s, wants %q, ahead are %v; %v", c.KubernetesVersion, c.WantedKubernetes, c.KubernetesUpgrade, err)
		}
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("the nodes differ in %s", d)
		}
		f, err = l.Ops.DryRun(t.Context(), verb.Kubernetes.Kind, "prod", []byte(`{"to": "v1.37.0"}`))
		if err != nil || f.Problem != nil || f.Question.Text != "" || !strings.Contains(f.Question.Title, "already runs Kubernetes v1.37.0") || len(f.Texts) > 0 {
			t.Errorf("after it, it asks %+v, %v", f, err)
		}
	})
}

// One request upgrades Talos, and then Kubernetes by two minor versions.
func TestTalosAndKubernetesAreUpgradedInOneRequest(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.35.4", "control-plane-1")

		_, err := l.Ops.Start(t.Context(), "test", verb.UpgradeCluster.Kind, "prod", []byte(`{"kubernetes": "v1.37.0", "yes": true}`))
		operationtest.WantError(t, "a Kubernetes that its Talos does not run", err, "too new", "")
		options := []byte(`{"talos": "newest", "kubernetes": "newest", "loseQuorum": true, "yes": true}`)
		f, err := l.Ops.DryRun(t.Context(), verb.UpgradeCluster.Kind, "prod", options)
		if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, "Talos v1.13.9 is upgraded to v1.14.1.") || !strings.Contains(f.Question.Text, "v1.36.3, then v1.37.0") {
			t.Fatalf("%v, %v: %s", err, f.Problem, f.Question.Text)
		}
		op, err := l.Ops.Start(t.Context(), operationtest.CrashActor, verb.UpgradeCluster.Kind, "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), "prod runs Kubernetes v1.36.3", "prod runs Kubernetes v1.37.0")
		if got := l.TalosVersion(t, "control-plane-1"); got != "v1.14.1" {
			t.Errorf("it runs Talos %s", got)
		}
		for component, version := range componentVersions(t, l, "control-plane-1") {
			if version != "v1.37.0" {
				t.Errorf("%s is %s", component, version)
			}
		}

		if err := l.Store.SetNodeVersions(t.Context(), l.Server(t, "control-plane-1").ID, "v1.13.9", "v1.36.3"); err != nil {
			t.Fatal(err)
		}
		_, err = l.Ops.Start(t.Context(), "test", verb.Kubernetes.Kind, "prod", []byte(`{"to": "v1.37.0", "yes": true}`))
		operationtest.WantError(t, "a node that was rolled back", err, "too new", "server upgrade control-plane-1")
	})
}

// If the target Talos does not support the cluster's Kubernetes, Kubernetes is upgraded first, as far as needed.
func TestKubernetesGoesFirstWhereTheNextTalosNeedsThat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.31.4", "control-plane-1")

		_, err := l.Ops.Start(t.Context(), "test", verb.UpgradeCluster.Kind, "prod", []byte(`{"talos": "v1.14.1", "loseQuorum": true, "yes": true}`))
		operationtest.WantError(t, "a Talos that does not run its Kubernetes", err, "1.31.4 is too old", "--kubernetes-version=newest")
		options := []byte(`{"talos": "newest", "kubernetes": "v1.32.4", "loseQuorum": true, "yes": true}`)
		f, err := l.Ops.DryRun(t.Context(), verb.UpgradeCluster.Kind, "prod", options)
		if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, "Talos v1.14.1 does not support Kubernetes v1.31.4, so Kubernetes is upgraded first.") {
			t.Fatalf("%v, %v: %s", err, f.Problem, f.Question.Text)
		}
		op, err := l.Ops.Start(t.Context(), operationtest.CrashActor, verb.UpgradeCluster.Kind, "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), "prod runs Kubernetes v1.32.4", "the target version of prod is Talos v1.14.1")
		if got := l.TalosVersion(t, "control-plane-1"); got != "v1.14.1" {
			t.Errorf("it runs Talos %s", got)
		}
		if got := componentVersions(t, l, "control-plane-1")[fleet.APIServer]; got != "v1.32.4" {
			t.Errorf("it runs Kubernetes %s", got)
		}
	})
}

// Objects that Talos created and no machine config has any more stay, unless the user asks to delete them.
func TestLeftoverObjectsAreDeletedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l.SetPatch(t, "no-dns", "apiVersion: v1alpha1\nkind: KubeCoreDNSConfig\nenabled: false\n")
		l.SetPatch(t, "no-cni", "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete\n")
		l.WaitSuccess(t, applyConfig(t, l, "test", "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID)
		says := func(options, words string, deleted bool) {
			f, err := l.Ops.DryRun(t.Context(), verb.Kubernetes.Kind, "prod", []byte(options))
			if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, words) {
				t.Errorf("%s: %v, %v, %q", options, err, f.Problem, f.Question.Text)
			}
			if got := slices.ContainsFunc(f.Texts, func(c client.TextChange) bool { return c.Name == "Deployment kube-system/coredns is deleted" }); got != deleted {
				t.Errorf("%s: it shows %+v", options, f.Texts)
			}
		}
		both := `{"talos": "current", "kubernetes": "v1.36.3", "prune": true, "loseQuorum": true}`
		f, err := l.Ops.DryRun(t.Context(), verb.UpgradeCluster.Kind, "prod", []byte(both))
		if err != nil || !strings.Contains(f.Question.Text, "these objects are pruned") {
			t.Errorf("an upgrade of the cluster asks %q: %v, %v", f.Question.Text, err, f.Problem)
		}
		says(`{"to": "v1.37.0"}`, "no longer in any machine config: Deployment kube-system/coredns, DaemonSet kube-system/kube-flannel (no other CNI", false)
		says(`{"to": "v1.36.3", "prune": true}`, "these objects are pruned", true)
		says(`{"to": "v1.37.0", "prune": true}`, "Finally, these objects are pruned, because Talos created them and they are no longer in any machine config: Deployment kube-system/coredns.", true)
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0", "prune": true, "yes": true}`).ID),
			"pruned Deployment kube-system/coredns", "kube-flannel is no longer in any machine config, but is kept: no other CNI")
	})
}

// A component that does not start stops the upgrade, which says where and why. Later components are not touched.
func TestAKubernetesUpgradeWaitsForEachComponentToStart(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	for why, tc := range map[string]struct {
		fault       func(*world.Faults)
		node, words string
		later       string // component that must still run the old version
	}{
		"the image of a part cannot be fetched": {func(f *world.Faults) { f.PodPullFails = fleet.Scheduler }, "control-plane-1", "kube-scheduler fails to start: ImagePullBackOff", fleet.Kubelet},
		"the kubelet runs on as it is":          {func(f *world.Faults) { f.KubeletIgnoresUpgrade = true }, "worker-1", "its kubelet still runs v1.36.3", ""},
		"the image is new, the program is not":  {func(f *world.Faults) { f.StaleKubeBinaries = true }, "control-plane-1", "its binary reports v1.36.3", fleet.Scheduler},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
				l.Machine(t, tc.node).SetFaults(tc.fault)
				op := l.Wait(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0", "yes": true}`).ID, time.Hour)
				if op.State != fleet.Asking || !strings.Contains(op.Question.Text, tc.words) || !strings.Contains(op.Question.Text, tc.node) {
					l.LogOperation(t, op)
					t.Fatalf("it is %s, and asks %q", op.State, op.Question.Text)
				}
				if tc.later != "" && componentVersions(t, l, "control-plane-1")[tc.later] != "v1.36.3" {
					t.Errorf("%s was upgraded all the same: %v", tc.later, componentVersions(t, l, "control-plane-1"))
				}
				l.Machine(t, tc.node).SetFaults(func(f *world.Faults) { *f = world.Faults{} })
				if tc.later != fleet.Kubelet { // the running component restarts
					l.Machine(t, tc.node).CutPower()
					l.Machine(t, tc.node).PowerOn()
				}
				if err := l.Ops.Approve(t.Context(), "test", op.ID, "retry"); err != nil {
					t.Fatal(err)
				}
				l.WaitSuccessAfterCrashes(t, op.ID)
			})
		})
	}
}

// kube-proxy's timeout is not reset when the cluster's gates pass again.
func TestAKubeProxyThatNeverRunsEndsTheUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l.Ops.Pace = 15 // gates are checked again after a minute, at any pace
		if _, err := l.Manager.SetGate(t.Context(), "test", "prod", fleet.Gate{Name: "nodes"}); err != nil {
			t.Fatal(err)
		}
		readyAfter := func(seconds int) {
			t.Helper()
			patch := fmt.Appendf(nil, `{"spec": {"template": {"spec": {"containers": [{"name": "kube-proxy", "readinessProbe": {"initialDelaySeconds": %d}}]}}}}`, seconds)
			if _, err := l.Clientset(t).Apps.DaemonSets("kube-system").Patch(t.Context(), "kube-proxy", types.StrategicMergePatchType, patch, metav1.PatchOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		readyAfter(1e9)
		op := l.Wait(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0", "yes": true}`).ID, time.Hour)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "timed out after 2 min waiting for kube-proxy v1.37.0 to run on all nodes") {
			l.LogOperation(t, op)
			t.Fatalf("it is %s: %s", op.State, op.Error)
		}
		readyAfter(0)
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccessAfterCrashes(t, op.ID)
		wantProxyImage(t, l, "registry.k8s.io/kube-proxy:v1.37.0")
	})
}

func TestAnIncompatibleKubernetesUpgradeIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		start := func(options string) error {
			_, err := l.Ops.Start(t.Context(), "test", verb.Kubernetes.Kind, "prod", []byte(options))
			return err
		}
		operationtest.WantError(t, "an older one", start(`{"to": "v1.35.4"}`), "is older than the running v1.36.3", "")
		operationtest.WantError(t, "one that its Talos does not run", start(`{"to": "v1.38.0"}`), "too new", "")
		operationtest.WantError(t, "no release", start(`{"to": "1"}`), "is not a Kubernetes release", "--kubernetes-version v1.")

		l.SetPatch(t, "own-image", "apiVersion: v1alpha1\nkind: KubeletConfig\nimage: registry.example/kubelet:v1.36.3\n")
		operationtest.WantError(t, "a patch that names a version", start(`{"to": "v1.37.0"}`), "pins kubelet to the image registry.example/kubelet:v1.36.3", "machine-config explain control-plane-1")
		l.SetPatch(t, "own-image", "machine: {sysctls: {vm.swappiness: \"7\"}}")
		operationtest.WantError(t, "a node that differs", start(`{"to": "v1.37.0"}`), "have config drift: control-plane-1", "cluster apply prod")
		l.SetPatch(t, "own-image", "machine: {}")

		op := l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0"}`)
		l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Asking))
		operationtest.WantError(t, "a second one", start(`{"to": "v1.37.0"}`), "busy", "")
	})
}

func TestAKubernetesUpgradeFailsIfAKubeletFallsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.Mu.Lock()
		for _, n := range l.Nodes {
			if n.Configs != nil {
				n.RunningConfig, n.BootConfig = n.Configs[0], n.Configs[0]
			}
		}
		l.Mu.Unlock()
		l.StartEngineWithHook(t, verb.Kubernetes, "bring the manifests up to date", func(fleet.Operation) {
			l.Mu.Lock()
			defer l.Mu.Unlock()
			n := l.Node("worker-1")
			n.RunningConfig, n.BootConfig = n.Configs[0], n.Configs[0]
		})
		op := l.Start(t, verb.Kubernetes, "prod", `{"to": "`+nextPatch+`", "yes": true}`)
		l.WantFailure(t, op.ID, "the kubelet on worker-1 to run "+nextPatch, "cluster health prod")
	})
}
