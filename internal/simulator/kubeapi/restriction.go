package kubeapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// checkNodeRestriction applies NodeRestriction to a request that writes a Node. For a create, old is nil.
func (q *request) checkNodeRestriction(obj, old object) error {
	node, isNode := q.user.nodeName()
	next, writesNode := obj.(*corev1.Node)
	if !isNode || !writesNode {
		return nil
	}
	before, _ := old.(*corev1.Node)
	return admitNodeWrite(node, next, before)
}

// admitNodeWrite implements the NodeRestriction admission plugin (kubernetes, plugin/pkg/admission/noderestriction, admitNode).
// It returns an error if the kubelet may not write next. When the kubelet registers, old is nil; only then may it set taints.
func admitNodeWrite(kubeletName string, next, old *corev1.Node) error {
	forbid := func(format string, args ...any) error {
		return apierrors.NewForbidden(nodes.groupResource(), next.Name, fmt.Errorf(format, args...))
	}
	if next.Name != kubeletName {
		return forbid("node %q is not allowed to modify node %q", kubeletName, next.Name)
	}
	if old == nil {
		if keys := formatForbiddenLabels(next.Labels, nil); keys != "" {
			return forbid("node %q is not allowed to set the following labels: %s", kubeletName, keys)
		}
		return nil
	}

	if !equality.Semantic.DeepEqual(next.Spec.Taints, old.Spec.Taints) {
		return forbid("node %q is not allowed to modify taints", kubeletName)
	}
	if !equality.Semantic.DeepEqual(next.OwnerReferences, old.OwnerReferences) {
		return forbid("node %q is not allowed to modify ownerReferences", kubeletName)
	}
	if keys := formatForbiddenLabels(next.Labels, old.Labels); keys != "" {
		return forbid("is not allowed to modify labels: %s", keys)
	}
	return nil
}

// formatForbiddenLabels returns the reserved labels that were added, changed or removed, separated by commas.
func formatForbiddenLabels(next, old map[string]string) string {
	changed := map[string]string{}
	maps.Copy(changed, old)
	maps.Copy(changed, next)
	maps.DeleteFunc(changed, func(key, _ string) bool {
		oldValue, had := old[key]
		newValue, has := next[key]
		return had == has && oldValue == newValue || !isReservedLabel(key)
	})
	return strings.Join(slices.Sorted(maps.Keys(changed)), ", ")
}

// isReservedLabel reports whether kubelets are forbidden to change a label (k8s.io/kubelet, pkg/apis/well_known_labels.go).
func isReservedLabel(key string) bool {
	prefix, _, found := strings.Cut(key, "/")
	in := func(domain string) bool { return prefix == domain || strings.HasSuffix(prefix, "."+domain) }
	if !found || isWellKnownLabel(key) || in(corev1.LabelNamespaceSuffixKubelet) || in(corev1.LabelNamespaceSuffixNode) {
		return false
	}
	return in("kubernetes.io") || in("k8s.io")
}

// isWellKnownLabel reports whether a kubelet sets a label at every start, not only at registration.
func isWellKnownLabel(key string) bool {
	switch key {
	case corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable, "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
		corev1.LabelTopologyZone, corev1.LabelTopologyRegion, corev1.LabelFailureDomainBetaZone, corev1.LabelFailureDomainBetaRegion,
		corev1.LabelInstanceType, corev1.LabelInstanceTypeStable:
		return true
	}
	return false
}
