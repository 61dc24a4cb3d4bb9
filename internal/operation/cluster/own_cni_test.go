package cluster_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The CNI exists only in etcd, as after helm install. The recovery takes the released way, into a second record.
func TestAClusterWithItsOwnCNIIsInstalledAndRecovered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.SetPatch(t, "cni", "cluster: {externalCloudProvider: {enabled: true}}\n---\n"+
			"apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete\n")
		l.WantLog(t, l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID), "install your CNI now", "cluster kubeconfig prod")
		wantOnlyCause(t, l, condition.KindNoCNI, "CNI", "cloud controller")

		const recorded = "[node-role.kubernetes.io/control-plane:NoSchedule " +
			"node.cloudprovider.kubernetes.io/uninitialized=true:NoSchedule node.kubernetes.io/not-ready:NoSchedule]"
		if n := l.KubeNode(t, "control-plane-1"); n.Ready || fmt.Sprint(n.Taints) != recorded {
			t.Errorf("without a CNI: Ready %t, taints %v", n.Ready, n.Taints)
		}
		reboot := l.Start(t, verb.Reboot, "control-plane-1", `{"yes": true, "loseQuorum": true}`)
		l.WantLog(t, l.WaitSuccess(t, reboot.ID), "install your CNI now")

		installCilium(t, l)
		wantOnlyCause(t, l, condition.KindUninitialized, "cloud controller")
		report, err := l.Reconciler.Checkup(t.Context(), l.ClusterRecord(t))
		if faults := fmt.Sprint(report.Faults()); err != nil || !strings.Contains(faults, "token and Cloud network") {
			t.Errorf("the faults do not name the usual causes: %s, %v", faults, err)
		}
		recoverOnNewCluster(t, l, "control-plane-1", "control-plane-2")
	})
}

func wantOnlyCause(t *testing.T, l *operationtest.Lab, kind condition.Kind, awaited ...string) {
	t.Helper()
	defer l.ClockOffset.Store(0) // it only makes the next check due
	operationtest.Eventually(t, "the cause "+string(kind), func() error {
		time.Sleep(time.Second)
		l.ClockOffset.Add(int64(time.Minute))
		report, err := l.Reconciler.Checkup(t.Context(), l.ClusterRecord(t))
		if err != nil || !slices.Equal(report.AwaitedAddons(), awaited) {
			return fmt.Errorf("problems %q: %v", report.Problems(), err)
		}
		l.KubeNodeAfterReconcile(t, "control-plane-1")
		causes, err := manage.LoadCauses(t.Context(), l.Store, l.ClusterRecord(t).ID)
		if len(causes) != 1 || causes[0].Kind != kind || causes[0].Headline() != "prod cannot schedule workloads" {
			return fmt.Errorf("causes %+v: %v", causes, err)
		}
		return nil
	})
}

func installCilium(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	meta := metav1.ObjectMeta{Name: "cilium", Labels: map[string]string{"k8s-app": "cilium"}}
	agent := &appsv1.DaemonSet{ObjectMeta: meta, Spec: appsv1.DaemonSetSpec{
		Selector: &metav1.LabelSelector{MatchLabels: meta.Labels},
		Template: corev1.PodTemplateSpec{ObjectMeta: meta, Spec: corev1.PodSpec{
			HostNetwork: true, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			Containers: []corev1.Container{{Name: "cilium-agent", Image: "cilium"}},
		}},
	}}
	if _, err := l.Clientset(t).Apps.DaemonSets("kube-system").Create(t.Context(), agent, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}

func recoverOnNewCluster(t *testing.T, l *operationtest.Lab, lost, spare string) {
	t.Helper()
	var config []byte
	var snapshot bytes.Buffer
	l.WithNode(t, lost, func(n *talos.Node) (err error) {
		if config, err = n.MachineConfig(t.Context()); err == nil {
			err = n.WriteEtcdSnapshot(t.Context(), &snapshot)
		}
		return err
	})
	l.Machine(t, lost).CutPower()
	if _, err := l.Manager.Assign(t.Context(), "test", lost, client.AssignmentChange{Cluster: new(""), Force: true}); err != nil {
		t.Fatal(err)
	}

	restored, _, err := takeover.FromConfig(t.Context(), l.Manager, "test", client.NewCluster{
		Name: "restored", Endpoint: "https://" + l.Server(t, spare).IPv4 + ":6443", Secrets: string(config),
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	l.Assign(t, spare, restored)
	if op := l.WaitSuccess(t, l.StartInstall(t, spare).ID); op.Outcome != operation.NoCNIOutcome {
		t.Errorf("the install ends with outcome %q", op.Outcome)
	}
	stored, err := l.ClusterOps.ImportSnapshot(t.Context(), "test", "restored", "etcd.db", time.Time{}, &snapshot)
	if err != nil {
		t.Fatal(err)
	}
	op := l.WaitSuccess(t, l.Start(t, verb.Recover, "restored", `{"yes": true, "rollBack": true, "snapshot": "`+stored.ID+`"}`).ID)
	if state := l.Server(t, spare).State; state != fleet.Ready || op.Outcome == operation.NoCNIOutcome {
		t.Errorf("with the snapshot's CNI, the server is %s, and the recovery ends with %q", state, op.Outcome)
	}
}
