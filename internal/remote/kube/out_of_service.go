package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// outOfServiceTaint makes Kubernetes delete a node's pods and detach their volumes without asking its kubelet. If the node
// still ran, a volume could get two writers. The value tells our taint from a user's.
var outOfServiceTaint = corev1.Taint{
	Key: corev1.TaintNodeOutOfService, Value: "talos-manager", Effect: corev1.TaintEffectNoExecute,
}

// IsOutOfService reports whether the node has the taint of SetOutOfService.
func (n Node) IsOutOfService() bool {
	t := outOfServiceTaint
	return slices.Contains(n.Taints, fleet.Taint{Key: t.Key, Value: t.Value, Effect: string(t.Effect)})
}

// SetOutOfService releases the pods and volumes of a node whose server is known to be off. It does nothing, and reports
// false, until Kubernetes has missed the node's heartbeats.
func (c *Cluster) SetOutOfService(ctx context.Context, node string) (isSet bool, err error) {
	err = c.updateNode(ctx, node, "release the volumes of", func(n *corev1.Node) (map[string]any, error) {
		isSet = readyStatus(n) == corev1.ConditionUnknown
		if !isSet || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.MatchTaint(&outOfServiceTaint) }) {
			return nil, nil
		}
		return taintsPatch(n, append(n.Spec.Taints, outOfServiceTaint)), nil
	})
	if isSet && err == nil {
		err = c.deleteTolerantPods(ctx, node)
	}
	return isSet && err == nil, err
}

// deleteTolerantPods deletes the pods that would keep their volumes despite the taint. A budget could refuse an eviction.
func (c *Cluster) deleteTolerantPods(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods, err := c.podsOn(ctx, node)
	for _, p := range pods {
		if !needsEviction(&p) || p.DeletionTimestamp != nil || len(claimsOf(&p)) == 0 {
			continue
		}
		err := c.core.Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID}})
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return c.wrapError(ctx, err, "delete pod %s/%s", p.Namespace, p.Name)
		}
	}
	return err
}

// ClearOutOfService removes the taint of SetOutOfService.
func (c *Cluster) ClearOutOfService(ctx context.Context, node string) error {
	return c.updateNode(ctx, node, "remove the out-of-service taint of", func(n *corev1.Node) (map[string]any, error) {
		isOurs := func(t corev1.Taint) bool {
			return t.MatchTaint(&outOfServiceTaint) && t.Value == outOfServiceTaint.Value
		}
		if !slices.ContainsFunc(n.Spec.Taints, isOurs) {
			return nil, nil
		}
		return taintsPatch(n, slices.DeleteFunc(n.Spec.Taints, isOurs)), nil
	})
}

// taintsPatch returns a patch that fails if the node has changed since n was read.
func taintsPatch(n *corev1.Node, taints []corev1.Taint) map[string]any {
	return map[string]any{
		"metadata": map[string]any{"resourceVersion": n.ResourceVersion},
		"spec":     map[string]any{"taints": taints},
	}
}
