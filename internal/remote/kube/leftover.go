package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos 1.13 and later record the objects that they create from manifests: as keys of a ConfigMap, and in an annotation on each object.
const (
	inventoryName             = "talos-bootstrap-manifests-inventory"
	inventoryPath             = "/api/v1/namespaces/kube-system/configmaps/" + inventoryName
	owningInventoryAnnotation = "config.k8s.io/owning-inventory"
)

// Leftover is an object that Talos created and that is no longer in its manifests.
type Leftover struct {
	Object     string   // "DaemonSet kube-system/kube-proxy"
	FieldLines []string // its fields, one per line
	KeepReason string   // why it should not be deleted; "" if it may be
	JSON       []byte   // the full object, so that callers can find secrets to redact

	key, path string
	object    unstructured.Unstructured
}

// Leftovers returns the objects that Talos created and that are not in manifests. It skips objects that another owner has taken over.
func (c *Cluster) Leftovers(ctx context.Context, manifests []map[string]any) (all []Leftover, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var inventory corev1.ConfigMap
	if err := c.getJSON(ctx, inventoryPath, "", &inventory); err != nil {
		if fleet.KindOf(err) == fleet.NotFound { // an older Talos
			return nil, nil
		}
		return nil, err
	}
	if len(manifests) == 0 { // a starting control plane has no manifests yet
		return nil, nil
	}
	for _, manifest := range manifests {
		for _, key := range inventoryKeys(manifest) {
			delete(inventory.Data, key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(inventory.Data)) {
		l, err := c.readLeftover(ctx, key)
		if fleet.KindOf(err) == fleet.NotFound {
			continue
		}
		if err != nil {
			return nil, err
		}
		if l.Object != "" {
			all = append(all, l)
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	if err := c.keepClaimOwners(ctx, all); err != nil {
		return nil, err
	}
	if err := c.keepCNIs(ctx, all); err != nil {
		return nil, err
	}
	return all, nil
}

// NotInInventory returns the manifests that Talos has not recorded as created. Before 1.13, Talos has no inventory.
func (c *Cluster) NotInInventory(ctx context.Context, manifests []map[string]any) (_ []map[string]any, hasInventory bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var inventory corev1.ConfigMap
	if err = c.getJSON(ctx, inventoryPath, "", &inventory); fleet.KindOf(err) == fleet.NotFound {
		return nil, false, nil
	}
	isRecorded := func(key string) bool { _, ok := inventory.Data[key]; return ok }
	return slices.DeleteFunc(slices.Clone(manifests), func(manifest map[string]any) bool {
		return slices.ContainsFunc(inventoryKeys(manifest), isRecorded)
	}), true, err
}

// inventoryKeys returns the possible keys of a manifest, which may omit the namespace, or set one on a cluster-scoped object.
func inventoryKeys(manifest map[string]any) (keys []string) {
	o := unstructured.Unstructured{Object: manifest}
	for _, namespace := range []string{cmp.Or(o.GetNamespace(), metav1.NamespaceDefault), ""} {
		keys = append(keys, inventoryKey(namespace, o.GetName(), o.GroupVersionKind().Group, o.GetKind()))
	}
	return keys
}

// inventoryKey returns an object's key in the inventory. Keys cannot contain colons, so each becomes two underscores. Source:
// sigs.k8s.io/cli-utils, pkg/object.
func inventoryKey(namespace, name, group, kind string) string {
	return strings.Join([]string{namespace, strings.ReplaceAll(name, ":", "__"), group, kind}, "_")
}

// readLeftover reads the object of an inventory key. It returns the zero Leftover if Talos no longer owns the object.
func (c *Cluster) readLeftover(ctx context.Context, key string) (l Leftover, err error) {
	namespace, rest, _ := strings.Cut(key, "_")
	rest, kind, _ := cutLastUnderscore(rest)
	name, group, ok := cutLastUnderscore(rest)
	if !ok {
		return l, nil
	}
	name = strings.ReplaceAll(name, "__", ":")

	root := "/api/v1"
	if group != "" {
		var apiGroup metav1.APIGroup
		if err := c.getJSON(ctx, "/apis/"+group, "", &apiGroup); err != nil {
			return l, err
		}
		root = "/apis/" + apiGroup.PreferredVersion.GroupVersion
	}
	resource, err := c.discoverResource(ctx, root, kind)
	if err != nil {
		return l, err
	}
	l.Object, l.key, l.path = kind+" "+name, key, root+"/"+resource.Name+"/"+name
	if resource.Namespaced {
		l.Object, l.path = kind+" "+namespace+"/"+name, root+"/namespaces/"+namespace+"/"+resource.Name+"/"+name
	}

	var o unstructured.Unstructured
	if err := c.getJSON(ctx, l.path, "", &o.Object); err != nil {
		return l, err
	}
	if o.GetAnnotations()[owningInventoryAnnotation] != inventoryName {
		return Leftover{}, nil
	}
	l.object, l.KeepReason = o, keepReason(&o)
	if l.JSON, err = json.Marshal(o.Object); err != nil {
		return l, err
	}
	if kind != "Secret" {
		lines := editableFields(o.Object)
		for _, fieldPath := range slices.Sorted(maps.Keys(lines)) {
			l.FieldLines = append(l.FieldLines, fieldPath+": "+lines[fieldPath])
		}
	}
	return l, nil
}

func cutLastUnderscore(s string) (before, after string, found bool) {
	i := strings.LastIndex(s, "_")
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+1:], true
}

// keepReason returns why an object should not be deleted, or "".
func keepReason(o *unstructured.Unstructured) string {
	switch o.GetKind() {
	case "Namespace":
		return "everything in it would also be deleted"
	case "PersistentVolume", "PersistentVolumeClaim":
		return "deleting it can destroy the volume's data"
	case "CustomResourceDefinition":
		return "all objects of its kind would also be deleted"
	}
	if manager := cmp.Or(o.GetLabels()["app.kubernetes.io/managed-by"], o.GetLabels()["kustomize.toolkit.fluxcd.io/name"], o.GetAnnotations()["argocd.argoproj.io/tracking-id"]); manager != "" {
		return manager + " now manages it"
	}
	for _, f := range o.GetManagedFields() {
		if f.Operation == metav1.ManagedFieldsOperationApply && f.Manager != talosFieldManager {
			return f.Manager + " also applies it"
		}
	}
	return ""
}

// keepClaimOwners keeps the objects whose deletion would cascade to a claim, such as a StatefulSet with whenDeleted: Delete.
func (c *Cluster) keepClaimOwners(ctx context.Context, all []Leftover) error {
	claims, err := listAll[metav1.PartialObjectMetadata](ctx, c, "/api/v1/persistentvolumeclaims")
	for _, claim := range claims {
		for i, l := range all {
			if l.KeepReason == "" && l.deletes(claim.ObjectMeta) {
				all[i].KeepReason = "its PersistentVolumeClaim " + claim.Namespace + "/" + claim.Name + " would be deleted with it"
			}
		}
	}
	return err
}

// deletes reports whether the leftover is the given object, or one of its owners.
func (l Leftover) deletes(other metav1.ObjectMeta) bool {
	uid := l.object.GetUID()
	return uid == other.UID || slices.ContainsFunc(other.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == uid })
}

// DeleteLeftover deletes the object, unless it was recreated since it was read, and removes it from Talos' inventory.
func (c *Cluster) DeleteLeftover(ctx context.Context, l Leftover) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := c.deleteObject(ctx, l.path, l.Object, l.object.GetUID()); err != nil {
		return err
	}
	patch, err := json.Marshal(map[string]any{"data": map[string]any{l.key: nil}})
	if err != nil {
		return err
	}
	if _, err := doRaw(ctx, c.core.RESTClient().Patch(types.MergePatchType).AbsPath(inventoryPath).Body(patch)); err != nil {
		return c.wrapError(ctx, err, "remove %s from the Talos inventory", l.Object)
	}
	return nil
}

// deleteObject deletes the object with this UID and its dependents. A missing object is no error.
func (c *Cluster) deleteObject(ctx context.Context, urlPath, name string, uid types.UID) error {
	body, err := json.Marshal(metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &uid}, PropagationPolicy: new(metav1.DeletePropagationBackground),
	})
	if err != nil {
		return err
	}
	if _, err := doRaw(ctx, c.core.RESTClient().Delete().AbsPath(urlPath).Body(body)); err != nil {
		if err := c.wrapError(ctx, err, "delete %s", name); fleet.KindOf(err) != fleet.NotFound {
			return err
		}
	}
	return nil
}
