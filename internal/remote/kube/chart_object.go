package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// helmFieldManager lets Helm take our objects over without conflicts, and drop the fields that it no longer sets.
	helmFieldManager = "helm"
	// ownerAnnotation tells our objects from Helm's, which have the same field manager.
	ownerAnnotation       = "talos-manager/addon"
	helmReleaseAnnotation = "meta.helm.sh/release-name"
)

// ChartObject is an object of an add-on, as it was when ReadChartObject read it.
type ChartObject struct {
	fleet.ObjectRef

	cluster  *Cluster
	resource string
	live     unstructured.Unstructured
}

// RefOf identifies the object of a manifest. namespace applies if the manifest has none.
func RefOf(manifest map[string]any, namespace string) fleet.ObjectRef {
	o := unstructured.Unstructured{Object: manifest}
	return fleet.ObjectRef{
		APIVersion: o.GetAPIVersion(), Kind: o.GetKind(), Namespace: cmp.Or(o.GetNamespace(), namespace), Name: o.GetName(),
	}
}

// ReadChartObject reads an object that may not exist. The error is fleet.NotFound if the cluster lacks its kind.
func (c *Cluster) ReadChartObject(ctx context.Context, ref fleet.ObjectRef) (ChartObject, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if len(rest.IsValidPathSegmentName(ref.Name))+len(rest.IsValidPathSegmentName(ref.Namespace)) > 0 {
		return ChartObject{}, fleet.Errorf(fleet.Invalid, "%q is not a valid object name", ref.String())
	}
	resource, err := c.discoverResource(ctx, apiPath(ref.APIVersion), ref.Kind)
	if err != nil {
		return ChartObject{}, err
	}
	if !resource.Namespaced {
		ref.Namespace = ""
	}
	o := ChartObject{ObjectRef: ref, cluster: c, resource: resource.Name}
	if err := c.getJSON(ctx, o.path(), "", &o.live.Object); err != nil && fleet.KindOf(err) != fleet.NotFound {
		return o, err
	}
	return o, nil
}

func (o ChartObject) path() string {
	root := apiPath(o.APIVersion)
	if o.Namespace != "" {
		root += "/namespaces/" + o.Namespace
	}
	return root + "/" + o.resource + "/" + o.Name
}

func (o ChartObject) Exists() bool { return o.live.Object != nil }

// IsTerminating reports whether the object is deleted, and only waits for its finalizers.
func (o ChartObject) IsTerminating() bool { return o.live.GetDeletionTimestamp() != nil }

// OtherOwner describes who manages the object. It returns "" if owner does, or if the object does not exist.
func (o ChartObject) OtherOwner(owner string) string {
	annotations := o.live.GetAnnotations()
	if release := annotations[helmReleaseAnnotation]; release != "" {
		return "Helm release " + release
	}
	for _, manager := range foreignManagers(&o.live, nil) {
		if manager != helmFieldManager {
			return manager
		}
	}
	switch marked := annotations[ownerAnnotation]; {
	case !o.Exists() || marked == owner:
		return ""
	case marked != "":
		return "another add-on"
	}
	return "another tool"
}

// MustBeKept reports whether the object may hold data, or its chart asks to keep it.
func (o ChartObject) MustBeKept() bool {
	return slices.Contains([]string{"Namespace", "PersistentVolumeClaim", "PersistentVolume"}, o.Kind) ||
		o.live.GetAnnotations()["helm.sh/resource-policy"] == "keep"
}

// Diff has the API server validate a manifest, and returns the fields that Apply would change. It hides the values of
// Secrets. If the object's namespace does not exist yet, it is validated in one that does.
func (o ChartObject) Diff(ctx context.Context, owner string, manifest map[string]any, inNewNamespace bool) (Drift, error) {
	target := o
	if inNewNamespace {
		target.Namespace = metav1.NamespacePublic
	}
	after, err := target.patch(ctx, owner, manifest, metav1.DryRunAll)
	if err != nil {
		return Drift{}, o.cluster.wrapError(ctx, err, "validate %s", o)
	}
	before := o.live.DeepCopy().Object
	if o.Kind == "Secret" {
		hideSecretValues(before, after)
	}
	d := Drift{Object: o.String(), New: !o.Exists()}
	d.Before, d.After = diffFields(editableFields(before), editableFields(after))
	return d, nil
}

// Apply writes a manifest, and marks the object as owner's. It overrides manual changes to the manifest's fields.
func (o ChartObject) Apply(ctx context.Context, owner string, manifest map[string]any) error {
	if _, err := o.patch(ctx, owner, manifest); err != nil {
		return o.cluster.wrapError(ctx, err, "apply %s", o)
	}
	return nil
}

func (o ChartObject) patch(
	ctx context.Context, owner string, manifest map[string]any, dryRun ...string,
) (map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, o.cluster.timeout)
	defer cancel()
	wanted := (&unstructured.Unstructured{Object: manifest}).DeepCopy()
	wanted.SetNamespace(o.Namespace)
	if unstructured.SetNestedField(wanted.Object, owner, "metadata", "annotations", ownerAnnotation) != nil {
		wanted.SetAnnotations(map[string]string{ownerAnnotation: owner}) // templates often leave them null
	}
	if o.Kind == "Secret" {
		copyStringData(wanted.Object)
	}
	body, err := json.Marshal(wanted.Object)
	if err != nil {
		return nil, err
	}

	options := metav1.ApplyOptions{FieldManager: helmFieldManager, Force: true, DryRun: dryRun}
	applied, err := o.cluster.serverSideApply(ctx, o.path(), body, options)
	if err != nil {
		return nil, cleanApplyError(err, o.Kind == "Secret")
	}
	return applied, nil
}

// Delete deletes the object, unless it was replaced after it was read.
func (o ChartObject) Delete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, o.cluster.timeout)
	defer cancel()
	return o.cluster.deleteObject(ctx, o.path(), o.String(), o.live.GetUID())
}

// DefaultStorageClasses returns the names of the classes that are marked as the default.
func (c *Cluster) DefaultStorageClasses(ctx context.Context) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	classes, err := listAll[storagev1.StorageClass](ctx, c, "/apis/storage.k8s.io/v1/storageclasses")
	for _, class := range classes {
		if class.Annotations["storageclass.kubernetes.io/is-default-class"] == "true" {
			names = append(names, class.Name)
		}
	}
	return names, err
}
