package operation_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// stopsHalfWay orders an upgrade, and cancels it when one API server has the new version.
func (a *tale) stopsHalfWay(t *testing.T, kind, options, version string) fleet.Operation {
	t.Helper()
	op, err := a.ops.Start(t.Context(), "test", kind, "prod", []byte(options))
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		time.Sleep(a.ops.Paced(time.Second))
		a.mu.Lock()
		has := a.nodes[0].kubernetes(fleet.APIServer) == version || a.nodes[1].kubernetes(fleet.APIServer) == version
		a.mu.Unlock()
		if has {
			a.cancelAll(t)
			return op
		}
	}
	t.Fatalf("no API server gets %s", version)
	return op
}

func TestAnUpgradeOfKubernetesGoesBackWithinAMinor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newSettledTale(t, 1)
		first := a.stopsHalfWay(t, verb.UpgradeCluster.Kind, `{"yes": true, "kubernetes": "`+nextPatch+`"}`, nextPatch)
		if says := a.kubernetesRecord(t).KubernetesProgress(nil); says != "half-way to "+nextPatch {
			t.Errorf("the record says %q", says)
		}
		_, err := a.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new("v1.36.5")})
		refuses(t, "a third version", err, "only an upgrade can give it another target", "cluster kubernetes prod --to=v1.36.5")

		back := `{"yes": true, "to": "` + smallKubernetes + `"}`
		f, err := a.ops.Foresee(t.Context(), verb.Kubernetes.Kind, "prod", []byte(back))
		if err != nil || !strings.Contains(f.Question.Text, "Take Kubernetes of prod back to v1.36.3?") {
			t.Errorf("it asks %q: %v, %v", f.Question.Text, err, f.Problem)
		}
		a.survives(t, a.upgradesKubernetes(t, "test", back).ID)
		a.checkRunningKubernetes(t, smallKubernetes)
		if says := a.kubernetesRecord(t).KubernetesProgress(nil); says != "" {
			t.Errorf("the record says %q", says)
		}
		refuses(t, "a retry of what was given up", a.ops.Retry(t.Context(), "test", first.ID), "v1.36.4 is not wanted any more", "--to=v1.36.3")
	})
}

// While a control plane has the version that was given up, the way back does not end: its API server would be taken for an upgrade by hand.
func TestTheWayBackWaitsForEveryControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newSettledTale(t, 1)
		a.stopsHalfWay(t, verb.Kubernetes.Kind, `{"yes": true, "to": "`+nextPatch+`"}`, nextPatch)
		n := a.nodes[slices.IndexFunc(a.nodes, func(n *smallNode) bool { return n.kubernetes(fleet.APIServer) == nextPatch })]
		ahead := n.running

		op := a.upgradesKubernetes(t, "test", `{"yes": true, "to": "`+smallKubernetes+`"}`)
		op = workflowtest.Await(t, a.store, op.ID, time.Minute, func(op fleet.Operation) bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			n.running, n.boots = ahead, ahead // as if it had been left out
			return op.State.Final() || strings.Contains(op.WaitingFor, "its machine config has kube-apiserver v1.36.4")
		})
		if says := a.kubernetesRecord(t).KubernetesProgress(nil); op.State.Final() || says != "half-way back from v1.36.4" {
			t.Errorf("it is %s, and the record says %q", op.State, says)
		}
	})
}

// The release before let people take back what was wanted, and left the parts ahead.
func TestPartsThatWereLeftAheadAreTakenBackOrNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newSettledTale(t, 1)
		for _, tc := range []struct{ ahead, says string }{{nextPatch, "half-way back from v1.36.4"}, {"v1.37.0", "half-way to v1.37.0"}} {
			if err := a.store.SetKubernetes(t.Context(), a.prod, smallKubernetes, "", fleet.Ahead{Version: tc.ahead, Parts: []string{fleet.APIServer}}); err != nil {
				t.Fatal(err)
			}
			if says := a.kubernetesRecord(t).KubernetesProgress(nil); says != tc.says {
				t.Errorf("with %s ahead, the record says %q", tc.ahead, says)
			}
			a.checkRenderedKubernetes(t)
		}

		_, err := a.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new(smallKubernetes)})
		refuses(t, "an update to the minor before", err, "cannot go back to an older minor", "cluster kubernetes prod")
		_, err = a.ops.Start(t.Context(), "test", verb.Kubernetes.Kind, "prod", []byte(`{"to": "`+nextPatch+`"}`))
		refuses(t, "an upgrade to the minor before", err, "cannot go back to an older minor", "cluster kubernetes prod")
	})
}
