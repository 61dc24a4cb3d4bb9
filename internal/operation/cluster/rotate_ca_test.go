package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// tryCredentials logs in to the Talos and Kubernetes APIs of a node and returns both errors.
func tryCredentials(t *testing.T, l *operationtest.Lab, talosconfig, kubeconfig []byte, name string) (talosErr, kubeErr error) {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	node, err := talos.Open(t.Context(), talosconfig, s.Address(), l.Dial)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	_, talosErr = node.Version(t.Context())
	if kubeconfig, err = kube.WithServer(kubeconfig, "https://"+s.Address()+":6443"); err != nil {
		t.Fatal(err)
	}
	k, err := kube.Open(kubeconfig, l.Dial, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	_, kubeErr = k.Nodes(t.Context())
	return talosErr, kubeErr
}

// fetchCredentials returns a talosconfig and a kubeconfig, as a user would fetch them.
func fetchCredentials(t *testing.T, l *operationtest.Lab) (talosconfig, kubeconfig []byte) {
	t.Helper()
	talosconfig, err := l.Manager.IssueGrant(t.Context(), "test", "prod", manage.GrantRequest{API: fleet.TalosAPI, Holder: "anna"})
	if err != nil {
		t.Fatal(err)
	}
	if kubeconfig, err = l.Ops.FetchKubeconfig(t.Context(), "prod"); err != nil {
		t.Fatal(err)
	}
	return talosconfig, kubeconfig
}

// waitForNode waits until a node answers.
func waitForNode(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	operationtest.Eventually(t, name+" to be back", func() error {
		s, err := l.Store.Server(t.Context(), name)
		if err != nil {
			return err
		}
		_, err = l.Ops.BootID(t.Context(), s)
		return err
	})
}

// wantWarning checks that the cluster has a fault whose reason contains text.
func wantWarning(t *testing.T, l *operationtest.Lab, c fleet.Cluster, text string) {
	t.Helper()
	all, _, err := health.Check(t.Context(), l.Ops, c)
	if !slices.ContainsFunc(all, func(x fleet.Fault) bool { return strings.Contains(x.Reason, text) }) {
		t.Errorf("health does not say %q: %v, %v", text, all, err)
	}
}

// After the rotation, no old credential works, and all nodes are healthy.
func TestTheCAsOfAClusterAreRotated(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1")
		before, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil {
			t.Fatal(err)
		}
		talosconfig, kubeconfig := fetchCredentials(t, l)
		checkClockWarning(t, l, before)
		anna, err := l.Store.CreatePerson(t.Context(), store.Person{Name: "anna", Roles: rights.All()})
		if err == nil {
			_, err = l.Store.RemovePerson(t.Context(), anna)
		}
		if remaining, _ := l.Manager.RemainingAccess(t.Context(), client.RemainingAccessFilter{Person: "anna"}); err != nil || len(remaining) != 2 {
			t.Errorf("anna leaves %+v, want keys and a file: %v", remaining, err)
		}
		f, err := l.Ops.DryRun(t.Context(), verb.RotateCA.Kind, "prod", nil)
		if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, "Halfway through, when the new CA starts issuing certificates, existing talosconfigs and kubeconfigs for it stop working: 1 issued") {
			t.Fatalf("it asks %q: %v, %v; %s", f.Question.Text, err, f.Problem, fleet.HintOf(f.Problem))
		}

		op := l.Start(t, verb.RotateCA, "prod", `{"yes": true}`)
		checkRebootDuringRotation(t, l, op)
		checkCertificatesWork(t, l, "while the nodes learn the new CAs")
		l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return op.Step == "restart pods that remember the old one" })
		if ofTalos, ofKubernetes := tryCredentials(t, l, talosconfig, kubeconfig, "control-plane-1"); ofTalos == nil || ofKubernetes == nil {
			t.Errorf("old files work longer than the question says: %v, %v", ofTalos, ofKubernetes)
		}
		checkCertificatesWork(t, l, "when the new CAs issue")
		op = l.WaitSuccess(t, op.ID)
		checkCertificatesWork(t, l, "after the rotation")
		if remaining, err := l.Manager.RemainingAccess(t.Context(), client.RemainingAccessFilter{Person: "anna"}); err != nil || len(remaining) > 0 {
			t.Errorf("anna still has %+v: %v", remaining, err)
		}
		l.WantLog(t, op, "existing client configs stop working now", "that no longer work: 1.", "service account tokens", "kube-system/kube-proxy. To reboot a control plane, cancel this first")
		for _, name := range []string{"control-plane-1", "control-plane-3"} {
			if ofTalos, ofKubernetes := tryCredentials(t, l, talosconfig, kubeconfig, name); ofTalos == nil || ofKubernetes == nil {
				t.Errorf("%s still opens for old files: %v, %v", name, ofTalos, ofKubernetes)
			}
			fresh, admin := fetchCredentials(t, l)
			if ofTalos, ofKubernetes := tryCredentials(t, l, fresh, admin, name); ofTalos != nil || ofKubernetes != nil {
				t.Errorf("%s does not open for new files: %v, %v", name, ofTalos, ofKubernetes)
			}
		}
		after, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil || len(after.AcceptedSecrets) > 0 || string(after.Secrets) == string(before.Secrets) {
			t.Errorf("the record has the old secrets, or two: %v", err)
		}
		if same, err := machineconfig.SameCluster(before.Secrets, after.Secrets); err != nil || !same {
			t.Errorf("it is another cluster: %v", err)
		}
		time.Sleep(l.Ops.Paced(2 * time.Minute))
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Error(err)
		}
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("the nodes differ in %s", d)
		}
		look, err := health.Inspect(t.Context(), l.Ops, "prod")
		if problems := look.Problems(); err != nil || len(problems) > 0 {
			t.Errorf("health says %q, %v", problems, err)
		}
		l.ClockOffset.Store(int64(355 * 24 * time.Hour))
		wantWarning(t, l, after, "the talosconfig of anna expires on 2000-12-31")
	})
}

// checkRebootDuringRotation keeps a control plane's API server down during a rotation. A reboot of that node would wait for the
// rotation, which waits for the node; both operations must say so.
func checkRebootDuringRotation(t *testing.T, l *operationtest.Lab, rotation fleet.Operation) {
	t.Helper()
	m := l.Machine(t, "control-plane-2")
	m.SetFaults(func(f *world.Faults) { f.APIServerStartTime = 10 * time.Hour })
	l.WaitForReason(t, rotation.ID, "To reboot a control plane, cancel this first. When it is back: talos-manager operation retry "+rotation.ID)
	reboot := l.Start(t, verb.Reboot, "control-plane-2", `{"hard": true, "yes": true, "pods": "leave"}`)
	l.WaitForReason(t, reboot.ID, "operation "+rotation.ID+" (CA rotation) goes first")
	m.SetFaults(func(f *world.Faults) { f.APIServerStartTime = 0 })
	if err := l.Ops.Cancel(t.Context(), "test", rotation.ID); err != nil {
		t.Fatal(err)
	}
	l.WaitSuccess(t, reboot.ID)
	if err := l.Ops.Retry(t.Context(), "test", rotation.ID); err != nil {
		t.Fatal(err)
	}
}

// A rotation waits for a node that goes down midway, which would otherwise be locked out. Cancelling loses nothing: the next
// rotation continues with the same CAs, despite constant crashes.
func TestACARotationWaitsForAnUnreachableNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), "control-plane-1", "worker-1")
		talosconfig, kubeconfig := fetchCredentials(t, l)
		l.Machine(t, "worker-1").CutPower()
		time.Sleep(l.Ops.Paced(time.Minute))
		if _, err := l.Ops.Start(t.Context(), "test", verb.RotateCA.Kind, "prod", nil); !strings.Contains(fmt.Sprint(err), "worker-1 is unreachable") {
			t.Errorf("with a node away, it says %v", err)
		}
		l.Machine(t, "worker-1").PowerOn()
		waitForNode(t, l, "worker-1")

		op := l.Start(t, verb.RotateCA, "prod", `{"yes": true, "restart": "none"}`)
		l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return op.Step == "have all nodes believe them" })
		l.Machine(t, "worker-1").CutPower()
		l.WaitForReason(t, op.ID, "worker-1 to use the updated CAs")
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		midRotation, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil || len(midRotation.AcceptedSecrets) == 0 {
			t.Fatalf("the new authorities are not kept: %v", err)
		}
		wantWarning(t, l, midRotation, "rotation is not finished")
		if ofTalos, ofKubernetes := tryCredentials(t, l, talosconfig, kubeconfig, "control-plane-1"); ofTalos != nil || ofKubernetes != nil {
			t.Errorf("in between, old files open nothing: %v, %v", ofTalos, ofKubernetes)
		}
		if _, err := l.Ops.Start(t.Context(), "test", verb.RotateCA.Kind, "prod", []byte(`{"api": "talos"}`)); !strings.Contains(fmt.Sprint(err), "has an unfinished CA rotation") {
			t.Errorf("another exchange in between is answered with %v", err)
		}

		l.Machine(t, "worker-1").PowerOn()
		waitForNode(t, l, "worker-1")
		l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.RotateCA, "prod", `{"yes": true}`).ID)
		operationtest.WantError(t, "a retry of the first one", l.Ops.Retry(t.Context(), "test", op.ID), "superseded by a later CA rotation", "operation retry")
		whole, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil || string(whole.Secrets) != string(midRotation.AcceptedSecrets) {
			t.Errorf("it has made others once more: %v", err)
		}
		if ofTalos, ofKubernetes := tryCredentials(t, l, talosconfig, kubeconfig, "worker-1"); ofTalos == nil || ofKubernetes == nil {
			t.Errorf("old files still open: %v, %v", ofTalos, ofKubernetes)
		}
	})
}

// A worker's install was cancelled just before its last check.
func TestNoNodeIsLockedOutByNewCAs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.StartEngine(t, workflow.Options{})
		l.InstallNodes(t, "control-plane-1", "worker-1")
		l.SetState(t, "worker-1", fleet.Broken)
		_, err := l.Ops.Start(t.Context(), "test", verb.RotateCA.Kind, "prod", []byte(`{"yes": true, "restart": "none"}`))
		operationtest.WantError(t, "a node whose install has stopped", err, "worker-1 is running as a node, but its install is unfinished", "operation retry")
	})
}
