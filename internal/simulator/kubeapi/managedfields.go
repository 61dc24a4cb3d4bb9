package kubeapi

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
	"sigs.k8s.io/structured-merge-diff/v6/typed"
)

// trackFields gives the fields that a write changes to its field manager, and refuses an unforced apply that takes them
// from another. It covers only the objects of Talos' manifests, and treats each list as one field.
func (q *request) trackFields(obj, old object) error {
	// Kubernetes converts stringData before it tracks an update, but after it tracks an apply.
	defer moveStringData(obj)
	if !q.isApply {
		moveStringData(obj)
	}
	if obj.GetAnnotations()[inventoryAnnotation] == "" || q.subresource != "" {
		return nil
	}
	obj.SetManagedFields(old.GetManagedFields())
	changed, err := changedFields(obj, old)
	if err != nil || changed.Empty() {
		return err
	}

	writer, owned := q.managedFieldsEntry(), changed
	var entries []metav1.ManagedFieldsEntry
	var conflicts []metav1.StatusCause
	for _, entry := range old.GetManagedFields() {
		fields := fieldpath.NewSet()
		if err := fields.FromJSON(bytes.NewReader(entry.FieldsV1.GetRawBytes())); err != nil {
			return err
		}
		if entry.Manager == writer.Manager && entry.Operation == writer.Operation {
			owned = owned.Union(fields)
			continue
		}
		fields.Intersection(changed).Iterate(func(p fieldpath.Path) {
			conflicts = append(conflicts, metav1.StatusCause{
				Type: metav1.CauseTypeFieldManagerConflict, Message: fmt.Sprintf("conflict with %q", entry.Manager), Field: p.String(),
			})
		})
		entries = appendFields(entries, entry, fields.Difference(changed))
	}
	if len(conflicts) > 0 && q.isApply && q.query.Get("force") != "true" {
		return apierrors.NewApplyConflict(conflicts, fmt.Sprintf("Apply failed with %d conflicts", len(conflicts)))
	}
	obj.SetManagedFields(appendFields(entries, writer, owned))
	return nil
}

func (q *request) managedFieldsEntry() metav1.ManagedFieldsEntry {
	entry := metav1.ManagedFieldsEntry{
		Manager: q.query.Get("fieldManager"), Operation: metav1.ManagedFieldsOperationApply,
		APIVersion: q.res.version.String(), FieldsType: "FieldsV1",
	}
	if !q.isApply {
		agent, _, _ := strings.Cut(q.http.UserAgent(), "/")
		entry.Manager, entry.Operation = cmp.Or(entry.Manager, agent), metav1.ManagedFieldsOperationUpdate
	}
	return entry
}

func changedFields(obj, old object) (*fieldpath.Set, error) {
	before, beforeErr := typed.DeducedParseableType.FromStructured(old)
	after, afterErr := typed.DeducedParseableType.FromStructured(obj)
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		return nil, err
	}
	diff, err := before.Compare(after)
	if err != nil {
		return nil, err
	}
	return diff.Added.Union(diff.Modified).Leaves(), nil
}

func appendFields(entries []metav1.ManagedFieldsEntry, entry metav1.ManagedFieldsEntry, fields *fieldpath.Set) []metav1.ManagedFieldsEntry {
	if fields.Empty() {
		return entries
	}
	raw, _ := fields.ToJSON() // the paths have only field names
	entry.FieldsV1 = metav1.NewFieldsV1(string(raw))
	return append(entries, entry)
}

func moveStringData(obj object) {
	secret, ok := obj.(*corev1.Secret)
	if !ok || len(secret.StringData) == 0 {
		return
	}
	if secret.Data == nil {
		secret.Data = map[string][]byte{}
	}
	for key, value := range secret.StringData {
		secret.Data[key] = []byte(value)
	}
	secret.StringData = nil
}
