package node_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func inRunningCluster(t *testing.T, nodes []string, test func(*testing.T, *operationtest.Lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, operationtest.NewWithRunningCluster(t, workflow.Options{}, nodes...)) })
}

func TestARolloutStopsAtAControllerThatDoesNotStayUp(t *testing.T) {
	inRunningCluster(t, []string{"control-plane-1", "control-plane-2", "control-plane-3"}, func(t *testing.T, l *operationtest.Lab) {
		crashing := func() (nodes []string) {
			faults, _, err := health.Check(t.Context(), l.Ops, l.ClusterRecord(t))
			for _, f := range managetest.OK(faults, err)(t) {
				if f.Check == "controller kube-scheduler" {
					nodes = append(nodes, f.Node)
				}
			}
			return nodes
		}
		const scheduler = "apiVersion: v1alpha1\nkind: KubeSchedulerConfig\nextraArgs:\n"

		for _, m := range l.Sim.World.Machines() {
			m.SetFaults(func(f *world.Faults) { f.FatalArgument = "--v=9" })
		}
		l.SetPatch(t, "scheduler", scheduler+"  v: \"9\"\n")
		for range 2 {
			op := l.Wait(t, l.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`).ID, time.Hour)
			if got := crashing(); op.State != fleet.Asking || len(got) != 1 {
				t.Fatalf("the rollout is %s, and the scheduler crashes on %q", op.State, got)
			}
			if err := l.Ops.Engine.Cancel(t.Context(), op.ID, "test"); err != nil {
				t.Fatal(err)
			}
			l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.State.IsFinal() })
		}

		l.SetPatch(t, "scheduler", scheduler+"  v: \"2\"\n")
		l.WaitSuccess(t, l.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`).ID)
		if got := crashing(); len(got) > 0 {
			t.Errorf("after the repair, it crashes on %q", got)
		}
	})
}

func TestARunningClusterCanOnlyWidenItsCIDRs(t *testing.T) {
	inRunningCluster(t, []string{"control-plane-1"}, func(t *testing.T, l *operationtest.Lab) {
		for subnets, isRefused := range map[string]bool{
			"podSubnets: [10.200.0.0/16]":     true,
			"serviceSubnets: [10.201.0.0/16]": true,
			"podSubnets: [10.244.0.0/15]":     false,
		} {
			l.SetPatch(t, "cidrs", "apiVersion: v1alpha1\nkind: KubeNetworkConfig\n"+subnets+"\n")
			result, err := l.Ops.DryRun(t.Context(), verb.Apply.Kind, "control-plane-1", nil)
			if err = errors.Join(err, result.Problem); (fleet.CauseOf(err).Code == fleet.CodeConfigRefused) != isRefused {
				t.Errorf("%s: got %v", subnets, err)
			}
			_, err = l.Cloud.Quote(t.Context(), client.NewServers{Type: "cpx22", Locations: []string{"fsn1"}, ControlPlanes: 2})
			if (fleet.CauseOf(err).Code == fleet.CodeConfigRefused) != isRefused {
				t.Errorf("%s: new servers get %v", subnets, err)
			}
		}
	})
}

func TestDrainingAPoweredOffNodeReleasesItsVolumes(t *testing.T) {
	inRunningCluster(t, []string{"control-plane-1", "worker-1"}, func(t *testing.T, l *operationtest.Lab) {
		ctx, api, data := t.Context(), l.Clientset(t).Core, metav1.ObjectMeta{Name: "data"}
		volume := &corev1.PersistentVolume{ObjectMeta: data}
		volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.hetzner.cloud", VolumeHandle: "1"}
		managetest.OK(api.PersistentVolumes().Create(ctx, volume, metav1.CreateOptions{}))(t)
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: data, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "data"}}
		managetest.OK(api.PersistentVolumeClaims("default").Create(ctx, claim, metav1.CreateOptions{}))(t)
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
		managetest.OK(api.Pods("default").Create(ctx, &corev1.Pod{ObjectMeta: data, Spec: corev1.PodSpec{
			NodeName: "worker-1", Containers: []corev1.Container{{Name: "c", Image: "postgres"}},
			Volumes: []corev1.Volume{{Name: "data", VolumeSource: source}}, Tolerations: []corev1.Toleration{{Operator: "Exists"}},
		}}, metav1.CreateOptions{}))(t)
		attached := func() int { return len(managetest.OK(l.Kube(t).AttachedVolumes(ctx, "worker-1"))(t)) }
		time.Sleep(30 * l.WorldSecond())

		l.Machine(t, "worker-1").CutPower()
		time.Sleep(120 * l.WorldSecond())
		before := attached()
		l.WaitSuccess(t, l.Start(t, verb.Drain, "worker-1", `{"yes": true}`).ID)
		if after := attached(); before != 1 || after != 0 {
			t.Errorf("%d volumes were attached, and %d still are", before, after)
		}

		l.Machine(t, "worker-1").PowerOn() // not through the manager
		time.Sleep(400 * l.WorldSecond())
		taints := l.KubeNodeAfterReconcile(t, "worker-1").Taints
		if slices.ContainsFunc(taints, func(taint fleet.Taint) bool { return strings.HasSuffix(taint.Key, "out-of-service") }) {
			t.Errorf("it keeps the taints %v", taints)
		}
	})
}

func TestARetriedApplyEvictsThePodsThatCameSince(t *testing.T) {
	inRunningCluster(t, []string{"control-plane-1", "worker-1", "worker-2"}, func(t *testing.T, l *operationtest.Lab) {
		ctx, pods := t.Context(), l.Clientset(t).Core.Pods("default")
		l.RunPod(t, "worker-1", "held", map[string]string{"app": "held"})
		l.SetPatch(t, "sysctl", "machine:\n  sysctls:\n    vm.swappiness: \"1\"\n")
		op := l.Wait(t, l.Start(t, verb.Apply, "worker-1", `{"yes": true, "mode": "reboot"}`).ID, time.Hour)
		if err := l.Ops.Approve(ctx, "test", op.ID, "give-up"); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.State == fleet.Failed })

		if err := pods.Delete(ctx, "held", metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}); err != nil {
			t.Fatal(err)
		}
		l.RunPod(t, "worker-1", "late", nil)
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		if _, err := pods.Get(ctx, "late", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			t.Errorf("the pod was not evicted: %v", err)
		}
	})
}
