package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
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
	ChangedBy     []string // field managers of other tools, whose changes the manifest would revert

	JSON [][]byte // the object and the manifest, so that callers can find secrets to redact
}

// Empty reports whether the object matches its manifest.
func (d Drift) Empty() bool { return !d.New && len(d.Before)+len(d.After) == 0 }

// ApplyOptions control ApplyManifest.
type ApplyOptions struct {
	DryRun         bool
	ForceConflicts bool // also apply if the drift has ChangedBy
}

// ApplyManifest applies a manifest as Talos does: it takes over the fields in the manifest and leaves all others. An
// object that another tool has changed is skipped as a whole, because a mix of two versions may not work. The drift's
// lines omit the values of Secrets.
func (c *Cluster) ApplyManifest(ctx context.Context, manifest map[string]any, opts ApplyOptions) (d Drift, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	o := (&unstructured.Unstructured{Object: manifest}).DeepCopy()
	urlPath := ""
	if urlPath, d.Object, err = c.locateObject(ctx, o); err != nil {
		return d, err
	}
	existing := &unstructured.Unstructured{Object: map[string]any{}}
	if err := c.getJSON(ctx, urlPath, "", &existing.Object); fleet.KindOf(err) == fleet.NotFound {
		d.New = true
	} else if err != nil {
		return d, err
	}
	setInventoryOwner(o, existing, d.New)
	isSecret := o.GetKind() == "Secret"
	if isSecret {
		copyStringData(o.Object)
	}
	before, beforeErr := json.Marshal(existing.Object)
	body, err := json.Marshal(o.Object)
	if err := cmp.Or(beforeErr, err); err != nil {
		return d, err
	}
	d.JSON = [][]byte{before, body}

	dryRun := []string{metav1.DryRunAll}
	applied, err := c.serverSideApply(ctx, urlPath, body, metav1.ApplyOptions{Force: true, DryRun: dryRun})
	if err != nil {
		return d, c.wrapError(ctx, cleanApplyError(err, isSecret), "apply %s", d.Object)
	}
	if isSecret {
		hideSecretValues(existing.Object, applied)
	}
	if d.Before, d.After = diffFields(editableFields(existing.Object), editableFields(applied)); d.Empty() {
		return d, nil
	}

	_, err = c.serverSideApply(ctx, urlPath, body, metav1.ApplyOptions{DryRun: dryRun})
	hasConflicts := apierrors.IsConflict(err)
	if err != nil && !hasConflicts {
		return d, c.wrapError(ctx, err, "apply %s", d.Object)
	}
	if d.ChangedBy = foreignManagers(existing, err); opts.DryRun || len(d.ChangedBy) > 0 && !opts.ForceConflicts {
		return d, nil
	}
	if _, err := c.serverSideApply(ctx, urlPath, body, metav1.ApplyOptions{Force: hasConflicts}); err != nil {
		return d, c.wrapError(ctx, err, "apply %s", d.Object)
	}
	return d, nil
}

// Exists reports whether the object of a manifest exists.
func (c *Cluster) Exists(ctx context.Context, manifest map[string]any) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	urlPath, _, err := c.locateObject(ctx, &unstructured.Unstructured{Object: manifest})
	if err == nil {
		err = c.getJSON(ctx, urlPath, "", &struct{}{})
	}
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return err == nil, err
}

// locateObject returns an object's URL path, and its name for messages. The name is also set on failure.
func (c *Cluster) locateObject(ctx context.Context, o *unstructured.Unstructured) (urlPath, name string, err error) {
	if o.GetName() == "" {
		return "", o.GetKind(), fleet.Errorf(fleet.NotFound, "a %s has no metadata.name", o.GetKind())
	}
	urlPath, name = apiPath(o.GetAPIVersion()), o.GetName()
	resource, err := c.discoverResource(ctx, urlPath, o.GetKind())
	if resource.Namespaced {
		namespace := cmp.Or(o.GetNamespace(), corev1.NamespaceDefault)
		urlPath, name = urlPath+"/namespaces/"+namespace, namespace+"/"+name
	}
	return urlPath + "/" + resource.Name + "/" + o.GetName(), o.GetKind() + " " + name, err
}

// setInventoryOwner adds the annotation by which Talos tracks its objects. Manifests lack it, and pruning needs it.
func setInventoryOwner(o, existing *unstructured.Unstructured, isNew bool) {
	owner := existing.GetAnnotations()[owningInventoryAnnotation]
	if isNew {
		owner = inventoryName
	}
	if owner != "" {
		annotations := map[string]string{owningInventoryAnnotation: owner}
		maps.Copy(annotations, o.GetAnnotations())
		o.SetAnnotations(annotations)
	}
}

func (c *Cluster) serverSideApply(ctx context.Context, urlPath string, body []byte, opts metav1.ApplyOptions) (applied map[string]any, err error) {
	call := c.core.RESTClient().Patch(types.ApplyPatchType).AbsPath(urlPath).Body(body).
		Param("fieldManager", cmp.Or(opts.FieldManager, talosFieldManager)).
		Param("force", strconv.FormatBool(opts.Force))
	for _, stage := range opts.DryRun {
		call = call.Param("dryRun", stage)
	}
	data, err := doRaw(ctx, call)
	if err == nil {
		err = numbers.Unmarshal(data, &applied)
	}
	return applied, err
}

// cleanApplyError marks a manifest that does not fit its schema as invalid. Kubernetes answers 500, as for an outage,
// and quotes the value.
func cleanApplyError(err error, isSecret bool) error {
	switch isMistyped := strings.Contains(err.Error(), "failed to create typed patch object"); {
	case isMistyped && isSecret:
		return apierrors.NewBadRequest("a field is unknown, or a value is not a string")
	case isMistyped, strings.Contains(err.Error(), "failed to convert new object"):
		return apierrors.NewBadRequest(err.Error())
	}
	return err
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
