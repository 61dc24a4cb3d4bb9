package kubeapi

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SetWarmingUp makes a cluster's API servers respond as they do just after starting, before their caches are filled.
func (k *Kubernetes) SetWarmingUp(clusterName string, warmingUp bool) {
	k.getOrCreateCluster(clusterName).warmingUp.Store(warmingUp)
}

// admit implements the NamespaceLifecycle admission plugin (apiserver, plugin/namespace/lifecycle). It checks namespaced writes;
// an eviction counts as a create.
func (s *apiServer) admit(q *request) error {
	if q.review != nil || !q.res.namespaced || !slices.Contains([]string{"create", "update", "patch"}, q.verb) {
		return nil
	}
	if s.warmingUp.Load() {
		return apierrors.NewForbidden(q.res.groupResource(), q.name, errors.New("not yet ready to handle request"))
	}

	ns, ok := getTyped[*corev1.Namespace](s.cluster, namespaces, "", q.namespace)
	if q.verb != "create" || !ok || ns.DeletionTimestamp == nil {
		return nil
	}
	err := apierrors.NewForbidden(q.res.groupResource(), q.name, fmt.Errorf("unable to create new content in namespace %s because it is being terminated", q.namespace))
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{
		Type: corev1.NamespaceTerminatingCause, Message: fmt.Sprintf("namespace %s is being terminated", q.namespace), Field: "metadata.namespace",
	}}
	return err
}
