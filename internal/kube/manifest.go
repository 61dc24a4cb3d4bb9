package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	numbers "k8s.io/apimachinery/pkg/util/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// talosFieldManager is the field manager that Talos applies its manifests with. Source: siderolabs/talos, pkg/cluster/kubernetes.
const talosFieldManager = "talos"

// Drift is the difference between an object and its manifest, as lines such as "spec.replicas: 2".
type Drift struct {
	Object        string // "DaemonSet kube-system/kube-proxy"
	New           bool   // the object does not exist yet
	Before, After []string

	JSON [][]byte // the object and the manifest, so that callers can find secrets to redact
}

// Empty reports whether the object matches its manifest.
func (d Drift) Empty() bool { return !d.New && len(d.Before)+len(d.After) == 0 }

// ApplyManifest applies a manifest as Talos does: it takes over the fields in the manifest and leaves all others. With dryRun it
// only returns the drift. The drift's lines omit the contents of Secrets.
func (c *Cluster) ApplyManifest(ctx context.Context, manifest map[string]any, dryRun bool) (d Drift, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	o := unstructured.Unstructured{Object: manifest}
	root := apiPath(o.GetAPIVersion())
	resource, err := c.discoverResource(ctx, root, o.GetKind())
	if err != nil {
		return d, err
	}
	urlPath, name := root, o.GetName()
	if resource.Namespaced {
		namespace := cmp.Or(o.GetNamespace(), corev1.NamespaceDefault)
		urlPath, name = urlPath+"/namespaces/"+namespace, namespace+"/"+name
	}
	urlPath += "/" + resource.Name + "/" + o.GetName()

	d.Object = o.GetKind() + " " + name
	oldObject := map[string]any{}
	if err := c.getJSON(ctx, urlPath, "", &oldObject); fleet.KindOf(err) == fleet.NotFound {
		d.New = true
	} else if err != nil {
		return d, err
	}
	before, err := json.Marshal(oldObject)
	if err != nil {
		return d, err
	}
	existing := unstructured.Unstructured{Object: oldObject}
	if owner := existing.GetAnnotations()[owningInventoryAnnotation]; owner != "" { // Talos tracks its objects by this annotation, which manifests lack
		o = *o.DeepCopy()
		annotations := o.GetAnnotations()
		if annotations == nil {
			annotations = map[string]string{}
		}
		annotations[owningInventoryAnnotation] = owner
		o.SetAnnotations(annotations)
	}
	body, err := json.Marshal(o.Object)
	if err != nil {
		return d, err
	}
	d.JSON = [][]byte{before, body}
	call := c.core.RESTClient().Patch(types.ApplyPatchType).AbsPath(urlPath).Param("fieldManager", talosFieldManager).Param("force", "true").Body(body)
	if dryRun {
		call = call.Param("dryRun", metav1.DryRunAll)
	}
	data, err := call.DoRaw(ctx)
	if err != nil {
		return d, c.wrapError(ctx, err, "apply %s", d.Object)
	}
	newObject := map[string]any{}
	if err := numbers.Unmarshal(data, &newObject); err != nil {
		return d, err
	}
	if o.GetKind() == "Secret" {
		isChanged := !reflect.DeepEqual(oldObject["data"], newObject["data"])
		for _, secret := range []map[string]any{oldObject, newObject} {
			delete(secret, "data")
			delete(secret, "stringData")
		}
		if isChanged {
			newObject["data"] = "(new values)"
		}
	}
	d.Before, d.After = diffFields(editableFields(oldObject), editableFields(newObject))
	return d, nil
}

// editableFields returns the user-written fields of an object, keyed by path.
func editableFields(o map[string]any) map[string]string {
	o = maps.Clone(o)
	delete(o, "status")
	if meta, ok := o["metadata"].(map[string]any); ok {
		annotations, _ := meta["annotations"].(map[string]any)
		annotations = maps.Clone(annotations)
		delete(annotations, "deprecated.daemonset.template.generation") // a counter that Kubernetes maintains
		o["metadata"] = map[string]any{"labels": meta["labels"], "annotations": annotations}
	}
	all := map[string]string{}
	flatten("", o, all)
	return all
}

func flatten(prefix string, v any, into map[string]string) {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			flatten(strings.TrimPrefix(prefix+"."+key, "."), value, into)
		}
	case []any:
		for i, value := range v {
			flatten(fmt.Sprintf("%s[%d]", prefix, i), value, into)
		}
	case nil:
	default:
		into[prefix] = fmt.Sprint(v)
	}
}

// diffFields returns the fields that differ between two objects, as "path: value" lines.
func diffFields(oldFields, newFields map[string]string) (before, after []string) {
	for _, key := range slices.Sorted(maps.Keys(oldFields)) {
		if value, ok := newFields[key]; !ok || value != oldFields[key] {
			before = append(before, key+": "+oldFields[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(newFields)) {
		if value, ok := oldFields[key]; !ok || value != newFields[key] {
			after = append(after, key+": "+newFields[key])
		}
	}
	return before, after
}
