package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// noteIfWaiting adds a pod that has been unable to start since a time, for another reason than resources.
func (l *PodList) noteIfWaiting(p *corev1.Pod, since time.Time) {
	if p.Status.Phase != corev1.PodPending || p.DeletionTimestamp != nil {
		return
	}
	for _, claim := range claimsOf(p) {
		l.wantedClaims[claim] = true
	}
	scheduled, reason := findPodCondition(p, corev1.PodScheduled), ""
	switch {
	case p.Spec.NodeName == "" && scheduled.Reason == corev1.PodReasonUnschedulable && !awaitsResources(p, since):
		reason, _, _ = strings.Cut(scheduled.Message, "preemption:")
		reason, _, _ = strings.Cut(reason, "no new claims to deallocate") // of devices
		reason = cmp.Or(strings.TrimRight(reason, ". "), "it cannot be scheduled")
	case p.Spec.NodeName != "" && awaitsMount(p):
		reason = "it waits for the volume of " + strings.Join(claimsOf(p), ", ") + ", which another node may hold"
	}
	began := cmp.Or(scheduled.LastTransitionTime.Time, p.CreationTimestamp.Time)
	if reason != "" && began.Before(since) {
		l.addWaiting("pod", p.ObjectMeta, reason)
	}
}

// awaitsMount goes by the pod's sandbox, which the kubelet creates only after the mounts, and before it pulls an image.
func awaitsMount(p *corev1.Pod) bool {
	hasSandbox := findPodCondition(p, corev1.PodReadyToStartContainers).Status == corev1.ConditionTrue
	return len(claimsOf(p)) > 0 && !hasSandbox && !summarizePod(p).Failing
}

func (l *PodList) addWaiting(kind string, object metav1.ObjectMeta, reason string) {
	if len(l.Waiting) < maxPendingPods {
		l.Waiting = append(l.Waiting, fleet.WaitingObject{
			Kind: kind, Namespace: object.Namespace, Name: object.Name, Reason: fmt.Sprintf("%.300s", reason),
		})
	}
}

// addWaitingClaims ignores a claim whose class waits for a pod to use it, while none does.
func (c *Cluster) addWaitingClaims(ctx context.Context, l *PodList, since time.Time) error {
	var pending []corev1.PersistentVolumeClaim
	err := eachPage(ctx, c.timeout, c.core.PersistentVolumeClaims("").List, func(page *corev1.PersistentVolumeClaimList) {
		pending = append(pending, slices.DeleteFunc(page.Items, func(claim corev1.PersistentVolumeClaim) bool {
			return claim.Status.Phase == corev1.ClaimBound || claim.DeletionTimestamp != nil || claim.CreationTimestamp.After(since)
		})...)
	})
	if err != nil || len(pending) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	classes, err := c.storage.StorageClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	waitsForPod := map[string]bool{}
	for _, class := range classes.Items {
		waitsForPod[class.Name] = class.VolumeBindingMode != nil && *class.VolumeBindingMode == "WaitForFirstConsumer"
	}

	for _, claim := range pending {
		class := *cmp.Or(claim.Spec.StorageClassName, new(""))
		switch waits, exists := waitsForPod[class]; {
		case claim.Status.Phase == corev1.ClaimLost:
			l.addWaiting("pvc", claim.ObjectMeta, "its PersistentVolume was deleted")
		case class == "":
			l.addWaiting("pvc", claim.ObjectMeta, "it has no storage class, and no volume matches it")
		case !exists:
			l.addWaiting("pvc", claim.ObjectMeta, "the storage class "+class+" does not exist")
		case !waits || l.wantedClaims[claim.Namespace+"/"+claim.Name]:
			l.addWaiting("pvc", claim.ObjectMeta, "the storage class "+class+" has not provided its volume")
		}
	}
	return nil
}

func (c *Cluster) addWaitingServices(ctx context.Context, l *PodList, since time.Time) error {
	return eachPage(ctx, c.timeout, c.core.Services("").List, func(page *corev1.ServiceList) {
		for _, s := range page.Items {
			lacksAddress := s.Spec.Type == corev1.ServiceTypeLoadBalancer && len(s.Status.LoadBalancer.Ingress) == 0
			if lacksAddress && s.DeletionTimestamp == nil && s.CreationTimestamp.Time.Before(since) {
				l.addWaiting("service", s.ObjectMeta, "no controller has given it a load balancer")
			}
		}
	})
}
