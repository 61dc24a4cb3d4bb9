package health_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Kubernetes does not approve kubelet serving certificates. The manager does, for its own nodes.
func TestCertificatesOfKubeletsAreApproved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.SetPatch(t, "rotate", "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {rotate-server-certificates: \"true\"}")
		l.StartEngine(t, workflow.Options{})
		l.BootNodes(t, "control-plane-1", "worker-1")
		wait := func(want ...string) {
			t.Helper()
			if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
				t.Error(err)
			}
			open, err := l.Kube(t).ServingRequests(t.Context())
			var nodes []string
			for _, r := range open {
				nodes = append(nodes, r.Node)
			}
			if err != nil || !slices.Equal(nodes, want) {
				t.Errorf("%q wait for an approval, want %q, %v", nodes, want, err)
			}
		}
		said := func() bool {
			t.Helper()
			all, _, err := health.Check(t.Context(), l.Ops, c)
			if err != nil {
				t.Error(err)
			}
			return slices.ContainsFunc(all, func(f fleet.Fault) bool {
				return f.Node == "worker-1" && strings.Contains(f.Reason, "does not come from a known node") && strings.Contains(f.Hint.String(), "kubectl certificate approve")
			})
		}

		l.SetState(t, "worker-1", fleet.Known)
		wait("worker-1")
		if !said() {
			t.Error("nobody says why the worker has no certificate")
		}
		l.SetState(t, "worker-1", fleet.Ready)
		wait()
		if said() {
			t.Error("it is said still")
		}
	})
}

func TestTheCertificateRequestOfADeletedNodeIsNoFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.SetPatch(t, "rotate", `{apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {rotate-server-certificates: "true"}}`)
		l.StartEngine(t, workflow.Options{})
		l.BootNodes(t, "control-plane-1", "worker-1")
		l.SetState(t, "worker-1", fleet.Known)
		l.Machine(t, "worker-1").CutPower()
		if err := l.Clientset(t).Core.Nodes().Delete(t.Context(), "worker-1", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}

		all, _, err := health.Check(t.Context(), l.Ops, c)
		if err != nil || slices.ContainsFunc(all, func(f fleet.Fault) bool { return f.Node == "worker-1" }) {
			t.Errorf("got the faults %+v, %v", all, err)
		}
	})
}
