package kube

import (
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var (
	// ownManagers write what the manifests say. Kubernetes gives fields without a recorded owner to the last one.
	ownManagers = []string{talosFieldManager, "talosctl", fieldManager, "before-first-apply"}
	// deploymentManagers own whole objects. They count without a conflict, because a removed field causes none.
	deploymentManagers = []string{"helm", "helm-controller", "kustomize-controller", "argocd-controller"}
)

// foreignManagers returns the other tools that an apply would override. applyErr is the result of an unforced apply.
func foreignManagers(existing *unstructured.Unstructured, applyErr error) (managers []string) {
	for _, entry := range existing.GetManagedFields() {
		if entry.Subresource == "" && slices.Contains(deploymentManagers, entry.Manager) {
			managers = append(managers, entry.Manager)
		}
	}
	if conflict, ok := errors.AsType[*apierrors.StatusError](applyErr); ok && conflict.ErrStatus.Details != nil {
		for _, cause := range conflict.ErrStatus.Details.Causes {
			manager := "another tool"
			_, _ = fmt.Sscanf(cause.Message, "conflict with %q", &manager) // the name is only in the message
			if !slices.Contains(ownManagers, manager) {
				managers = append(managers, manager)
			}
		}
	}
	slices.Sort(managers)
	return slices.Compact(managers)
}
