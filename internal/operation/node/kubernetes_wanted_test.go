package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// cancelHalfWay starts an upgrade and cancels it once one API server has the new version.
func cancelHalfWay(t *testing.T, a *operationtest.SmallLab, kind, options, version string) fleet.Operation {
	t.Helper()
	op, err := a.Ops.Start(t.Context(), "test", kind, "prod", []byte(options))
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		time.Sleep(a.Ops.Paced(time.Second))
		a.Mu.Lock()
		has := a.Nodes[0].KubernetesVersion(fleet.APIServer) == version || a.Nodes[1].KubernetesVersion(fleet.APIServer) == version
		a.Mu.Unlock()
		if has {
			cancelAll(t, a)
			return op
		}
	}
	t.Fatalf("no API server gets %s", version)
	return op
}

func TestAnUpgradeOfKubernetesGoesBackWithinAMinor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallInSync(t, 1)
		first := cancelHalfWay(t, a, verb.UpgradeCluster.Kind, `{"yes": true, "kubernetes": "`+nextPatch+`"}`, nextPatch)
		if says := a.ClusterRecord(t).KubernetesProgress(nil); says != "partially upgraded to "+nextPatch {
			t.Errorf("the record says %q", says)
		}
		_, err := a.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new("v1.36.5")})
		operationtest.WantError(t, "a third version", err, "only an upgrade can change the target", "cluster upgrade-k8s prod --kubernetes-version=v1.36.5")

		back := `{"yes": true, "to": "` + operationtest.SmallKubernetes + `"}`
		f, err := a.Ops.DryRun(t.Context(), verb.Kubernetes.Kind, "prod", []byte(back))
		if err != nil || !strings.Contains(f.Question.Text, "Downgrade Kubernetes on prod to v1.36.3?") {
			t.Errorf("it asks %q: %v, %v", f.Question.Text, err, f.Problem)
		}
		a.WaitSuccessAfterCrashes(t, a.Start(t, verb.Kubernetes, "prod", back).ID)
		checkRunningKubernetes(t, a, operationtest.SmallKubernetes)
		if says := a.ClusterRecord(t).KubernetesProgress(nil); says != "" {
			t.Errorf("the record says %q", says)
		}
		operationtest.WantError(t, "a retry of what was given up", a.Ops.Retry(t.Context(), "test", first.ID), "v1.36.4 is no longer the target version", "--kubernetes-version=v1.36.3")
	})
}

// The downgrade does not finish while a control plane has the abandoned version, because its API server would look like a manual upgrade.
func TestAKubernetesDowngradeWaitsForEveryControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallInSync(t, 1)
		cancelHalfWay(t, a, verb.Kubernetes.Kind, `{"yes": true, "to": "`+nextPatch+`"}`, nextPatch)
		n := a.Nodes[slices.IndexFunc(a.Nodes, func(n *operationtest.SmallNode) bool { return n.KubernetesVersion(fleet.APIServer) == nextPatch })]
		ahead := n.RunningConfig

		op := a.Start(t, verb.Kubernetes, "prod", `{"yes": true, "to": "`+operationtest.SmallKubernetes+`"}`)
		op = a.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool {
			a.Mu.Lock()
			defer a.Mu.Unlock()
			n.RunningConfig, n.BootConfig = ahead, ahead // as if it had been left out
			return op.State.IsFinal() || strings.Contains(op.WaitingFor, "its machine config has kube-apiserver v1.36.4")
		})
		if says := a.ClusterRecord(t).KubernetesProgress(nil); op.State.IsFinal() || says != "partially rolled back from v1.36.4" {
			t.Errorf("it is %s, and the record says %q", op.State, says)
		}
	})
}

// The previous release let users withdraw the wanted version, and left the upgraded components as they were.
func TestComponentsLeftAheadAreDowngradedOrReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallInSync(t, 1)
		for _, tc := range []struct{ ahead, says string }{{nextPatch, "partially rolled back from v1.36.4"}, {"v1.37.0", "partially upgraded to v1.37.0"}} {
			if err := a.Store.SetKubernetesVersions(t.Context(), a.Cluster, operationtest.SmallKubernetes, "", fleet.KubernetesUpgrade{Version: tc.ahead, Components: []string{fleet.APIServer}}); err != nil {
				t.Fatal(err)
			}
			if says := a.ClusterRecord(t).KubernetesProgress(nil); says != tc.says {
				t.Errorf("with %s ahead, the record says %q", tc.ahead, says)
			}
			checkRenderedKubernetes(t, a)
		}

		_, err := a.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new(operationtest.SmallKubernetes)})
		operationtest.WantError(t, "an update to the minor before", err, "cannot return to an older minor", "cluster upgrade-k8s prod")
		_, err = a.Ops.Start(t.Context(), "test", verb.Kubernetes.Kind, "prod", []byte(`{"to": "`+nextPatch+`"}`))
		operationtest.WantError(t, "an upgrade to the minor before", err, "cannot return to an older minor", "cluster upgrade-k8s prod")
	})
}
