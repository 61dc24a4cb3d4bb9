package kubeapi

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SetWarmingUp has the API servers of a cluster answer as they do right after their start, before their caches are filled.
func (k *Kubernetes) SetWarmingUp(name string, yes bool) { k.cluster(name).warmingUp.Store(yes) }

// admit is the admission plugin NamespaceLifecycle (apiserver, plugin/namespace/lifecycle). It judges writes in a namespace; an eviction
// is a create.
func (s *server) admit(q *request) error {
	if q.review != nil || !q.res.namespaced || !slices.Contains([]string{"create", "update", "patch"}, q.verb) {
		return nil
	}
	if s.warmingUp.Load() {
		return apierrors.NewForbidden(q.res.groupResource(), q.name, errors.New("not yet ready to handle request"))
	}

	ns, ok := get[*corev1.Namespace](s.cluster, namespaces, "", q.namespace)
	if q.verb != "create" || !ok || ns.DeletionTimestamp == nil {
		return nil
	}
	err := apierrors.NewForbidden(q.res.groupResource(), q.name, fmt.Errorf("unable to create new content in namespace %s because it is being terminated", q.namespace))
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{
		Type: corev1.NamespaceTerminatingCause, Message: fmt.Sprintf("namespace %s is being terminated", q.namespace), Field: "metadata.namespace",
	}}
	return err
}
