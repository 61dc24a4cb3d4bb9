package kubeapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const inventoryAnnotation = "config.k8s.io/owning-inventory"

// ApplyManifests creates the objects that neither exist nor are in the inventory. It changes and deletes nothing. A
// malformed object is skipped; a missing namespace ends the round and empties the inventory. Source: recordings of
// Talos 1.14, and its controllers/k8s/manifest_apply.go.
func (k *Kubernetes) ApplyManifests(clusterName string, builtIn, inline []map[string]any) error {
	c := k.getOrCreateCluster(clusterName)
	c.manifestLock.Lock()
	defer c.manifestLock.Unlock()
	stored, ok := getTyped[*corev1.ConfigMap](c, configmaps, metav1.NamespaceSystem, inventoryName)
	if !ok || !c.isAvailable() {
		return errors.New("error getting inventory: connection refused")
	}
	inventory := map[string]string{}
	maps.Copy(inventory, stored.Data)
	for _, manifest := range builtIn {
		o := &unstructured.Unstructured{Object: manifest}
		inventory[inventoryKey(o, o.GetNamespace())] = ""
	}

	var errs []error
	for _, manifest := range namespacesFirst(inline) {
		o := &unstructured.Unstructured{Object: manifest}
		err := c.backend.createFromManifest(o, inventory)
		if gvk := o.GroupVersionKind(); err != nil {
			errs = append(errs, fmt.Errorf("error creating %s/%s/%s/%s: %w", gvk.Group, gvk.Version, gvk.Kind, o.GetName(), err))
		}
		if apierrors.IsNotFound(err) {
			inventory = nil
			break
		}
	}
	updateTyped(c, configmaps, stored, func(m *corev1.ConfigMap) { m.Data = inventory })
	return errors.Join(errs...)
}

func namespacesFirst(manifests []map[string]any) []map[string]any {
	var first, rest []map[string]any
	for _, m := range manifests {
		if m["kind"] == namespaces.kind {
			first = append(first, m)
		} else {
			rest = append(rest, m)
		}
	}
	return append(first, rest...)
}

func inventoryKey(o *unstructured.Unstructured, namespace string) string {
	return strings.Join([]string{namespace, strings.ReplaceAll(o.GetName(), ":", "__"), o.GroupVersionKind().Group, o.GetKind()}, "_")
}

func (c *cluster) createFromManifest(o *unstructured.Unstructured, inventory map[string]string) error {
	i := slices.IndexFunc(resources, func(r *resource) bool { return r.groupVersionKind() == o.GroupVersionKind() })
	if i < 0 {
		return fmt.Errorf("no matches for kind %q in version %q", o.GetKind(), o.GetAPIVersion())
	}
	q := &request{res: resources[i], name: o.GetName(), isApply: true, query: url.Values{"fieldManager": {"talos"}}}
	if q.res.namespaced {
		q.namespace = cmp.Or(o.GetNamespace(), metav1.NamespaceDefault)
	}
	key := inventoryKey(o, q.namespace)
	if _, known := inventory[key]; !known && c.getStored(q.res, q.namespace, q.name) == nil {
		obj, err := q.decodeObject(mustMarshal(o.Object))
		if err != nil {
			return err
		}
		annotations := map[string]string{inventoryAnnotation: inventoryName}
		maps.Copy(annotations, obj.GetAnnotations())
		obj.SetAnnotations(annotations)
		if _, err := (&apiServer{cluster: c}).createObject(q, obj); err != nil {
			return err
		}
	}
	inventory[key] = ""
	return nil
}
