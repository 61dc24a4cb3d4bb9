package kube_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// runPod runs a pod on a node. Its labels select the budgets that cover it.
func (l *lab) runPod(node, name, owner string, labels map[string]string, change func(*corev1.Pod)) {
	l.Helper()
	yes := true
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, Labels: labels},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "c", Image: "nginx"}}},
	}
	if owner != "" {
		p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: owner, Name: name, UID: "1", Controller: &yes}}
	}
	if change != nil {
		change(p)
	}
	made, err := l.admin.CoreV1().Pods("default").Create(l.Context(), p, metav1.CreateOptions{})
	if err != nil {
		l.Fatal(err)
	}
	made.ResourceVersion = "" // a controller may have written meanwhile
	made.Status.Phase = corev1.PodRunning
	made.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	if _, err := l.admin.CoreV1().Pods("default").UpdateStatus(l.Context(), made, metav1.UpdateOptions{}); err != nil {
		l.Fatal(err)
	}
}

// addBudget creates a disruption budget that requires one healthy pod with the label. The controllers fill in its status.
func (l *lab) addBudget(name, label string) {
	l.Helper()
	minAvailable := intstr.FromInt32(1)
	if _, err := l.admin.PolicyV1().PodDisruptionBudgets("default").Create(l.Context(), &policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       policyv1.PodDisruptionBudgetSpec{MinAvailable: &minAvailable, Selector: &metav1.LabelSelector{MatchLabels: map[string]string{label: "yes"}}},
	}, metav1.CreateOptions{}); err != nil {
		l.Fatal(err)
	}
}

// tryDrain returns the pods of a node, with the refusals of a dry run.
func (l *lab) tryDrain(node string) []kube.DrainPod {
	l.Helper()
	impact, err := l.AssessNode(l.Context(), kube.Stop{Node: node})
	if err == nil {
		err = l.TryEvictions(l.Context(), impact)
	}
	if err != nil {
		l.Fatal(err)
	}
	return impact.Pods
}

func TestBlockedEvictionsArePredicted(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		l.startControllers()
		l.addNode("drain-1", nil)
		l.addNode("drain-2", func(n *corev1.Node) { n.Labels["drain"] = "2" })
		l.runPod("drain-1", "free", "StatefulSet", nil, func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{"drain": "2"} })
		l.runPod("drain-1", "bare", "", nil, nil)
		l.runPod("drain-1", "daemon", "DaemonSet", nil, nil)
		l.runPod("drain-1", "homeless", "StatefulSet", nil, func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{"drain": "1"} })
		l.runPod("drain-1", "kept", "Job", map[string]string{"kept": "yes"}, nil)
		l.runPod("drain-1", "twice", "StatefulSet", map[string]string{"twice": "yes", "again": "yes"}, nil)
		l.addBudget("kept", "kept")
		l.addBudget("twice", "twice")
		l.addBudget("again", "again")

		var all map[string]kube.DrainPod
		look := func() bool {
			l.Helper()
			guests := l.tryDrain("drain-1")
			all = map[string]kube.DrainPod{}
			for _, g := range guests {
				all[g.Name] = g
			}
			return strings.HasSuffix(all["kept"].BlockReason, "has 1")
		}
		l.waitFor("budgets have counted", look)
		if _, exists := all["daemon"]; exists || all["free"].BlockReason+all["free"].SkipReason != "" || all["bare"].SkipReason == "" || all["homeless"].SkipReason != "no other node can run it" {
			l.Errorf("the guests are %#v", all)
		}
		if g := all["kept"]; g.BlockReason != "disruption budget kept needs 1 healthy pods and has 1" || !g.Permanent || g.Budget != "kept" {
			l.Errorf("a pod that its budget keeps: %#v", g)
		}
		if g := all["twice"]; !strings.Contains(g.BlockReason, "more than one disruption budget") || !g.Permanent {
			l.Errorf("a pod with two budgets: %#v", g)
		}

		for name, words := range map[string]string{"kept": "needs 1 healthy pods and has 1", "twice": "more than one disruption budget", "free": ""} {
			if blockReason, err := l.Evict(l.Context(), all[name]); err != nil || !strings.Contains(blockReason, words) || (blockReason == "") != (words == "") {
				l.Errorf("evicting %s: %q, %v", name, blockReason, err)
			}
		}
		if look(); !all["free"].Terminating || all["kept"].Terminating {
			l.Errorf("after the evictions: %#v", all)
		}
	})
}

func TestUnusedAttachedVolumesAreListed(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		l.addNode("volume-1", nil)
		volume := "volume-1"
		_, err := l.admin.StorageV1().VolumeAttachments().Create(l.Context(), &storagev1.VolumeAttachment{
			ObjectMeta: metav1.ObjectMeta{Name: "volume-1"},
			Spec:       storagev1.VolumeAttachmentSpec{Attacher: "csi.hetzner.cloud", NodeName: "volume-1", Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: &volume}},
		}, metav1.CreateOptions{})
		if err != nil {
			l.Fatal(err)
		}
		if all, err := l.UnusedAttachedVolumes(l.Context(), "volume-1"); err != nil || len(all) != 1 || all[0] != volume {
			l.Errorf("attached are %q, %v", all, err)
		}
		if all, err := l.UnusedAttachedVolumes(l.Context(), "nobody"); err != nil || len(all) != 0 {
			l.Errorf("attached to nobody are %q, %v", all, err)
		}
	})
}

// Only the operation that cordoned a node uncordons it. A cordon made by others stays.
func TestOnlyItsHolderLiftsACordon(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		l.addNode("hold-1", nil)
		is := func(when string, unschedulable bool, holder string) {
			l.Helper()
			if n, err := l.Node(l.Context(), "hold-1"); err != nil || n.Unschedulable != unschedulable || n.CordonedByOperation != holder {
				l.Errorf("%s: unschedulable %v, held by %q, %v", when, n.Unschedulable, n.CordonedByOperation, err)
			}
		}
		hold := func(operation string) (held bool) {
			l.Helper()
			held, err := l.CordonFor(l.Context(), "hold-1", operation)
			if err != nil {
				l.Fatal(err)
			}
			return held
		}
		do := func(err error) {
			l.Helper()
			if err != nil {
				l.Fatal(err)
			}
		}

		for range 2 {
			if !hold("one") {
				l.Error("it is not held")
			}
		}
		is("held", true, "one")
		do(l.UncordonFor(l.Context(), "hold-1", "two"))
		is("released by another", true, "one")
		do(l.UncordonFor(l.Context(), "hold-1", "one"))
		is("released", false, "")

		do(l.Cordon(l.Context(), "hold-1"))
		if hold("one") {
			l.Error("somebody's cordon is taken for ours")
		}
		do(l.UncordonFor(l.Context(), "hold-1", "one"))
		is("somebody's", true, "")
		do(l.Uncordon(l.Context(), "hold-1"))
		hold("one")
		do(l.Cordon(l.Context(), "hold-1"))
		is("held, then left cordoned", true, "")
	})
}
