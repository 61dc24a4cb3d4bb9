package kubeapi

import (
	"encoding/json"
	"net/http"
	"reflect"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"
)

var patchTypes = []string{string(types.JSONPatchType), string(types.MergePatchType), string(types.StrategicMergePatchType), string(types.ApplyPatchType)}

func (s *apiServer) servePatch(w http.ResponseWriter, q *request) error {
	data, kind, err := q.readBody(patchTypes...)
	if err != nil {
		return err
	}
	if q.isApply = types.PatchType(kind) == types.ApplyPatchType; q.isApply {
		return s.serveApply(w, q, data)
	}
	e, err := s.updateObject(q, func(old object) (object, error) { return q.patchObject(old, types.PatchType(kind), data) })
	if err != nil {
		return err
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(e))
	return nil
}

// serveApply approximates server-side apply: it creates or merges, and trackFields finds conflicts. Unlike the real one, it never
// removes fields that the same manager applied earlier.
func (s *apiServer) serveApply(w http.ResponseWriter, q *request, data []byte) error {
	if q.query.Get("fieldManager") == "" {
		return apierrors.NewBadRequest("PatchOptions.meta.k8s.io \"\" is invalid: fieldManager: Required value: is required for apply patch")
	}
	data, err := yaml.YAMLToJSON(data)
	if err != nil {
		return apierrors.NewBadRequest("error decoding YAML: " + err.Error())
	}

	if s.getStored(q.res, q.namespace, q.name) == nil && q.subresource == "" {
		obj, err := q.decodeObject(data)
		if err != nil {
			return err
		}
		obj.SetName(q.name)
		e, err := s.createObject(q, obj)
		if err != nil {
			return err
		}
		writeBody(w, http.StatusCreated, q.format.contentType(), q.encodeObject(e))
		return nil
	}

	e, err := s.updateObject(q, func(old object) (object, error) { return q.patchObject(old, types.StrategicMergePatchType, data) })
	if err != nil {
		return err
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(e))
	return nil
}

// patchObject returns a patched copy of old.
func (q *request) patchObject(old object, kind types.PatchType, patch []byte) (object, error) {
	before := mustMarshal(old)
	after, err := applyPatch(before, kind, patch, q.res.newObject())
	if err != nil {
		return nil, err
	}
	obj := q.res.newObject()
	if err := decodeJSON(after, obj); err != nil {
		return nil, err
	}
	if obj.GetName() != old.GetName() {
		return nil, apierrors.NewBadRequest("metadata.name: Invalid value: field is immutable")
	}
	return obj, nil
}

func applyPatch(before []byte, kind types.PatchType, patch []byte, schema object) ([]byte, error) {
	switch kind {
	case types.JSONPatchType:
		p, err := jsonpatch.DecodePatch(patch)
		if err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
		after, err := p.Apply(before)
		if err != nil { // a failed test or a missing path
			return nil, &apierrors.StatusError{ErrStatus: metav1.Status{
				Status: metav1.StatusFailure, Code: http.StatusUnprocessableEntity,
				Reason: metav1.StatusReasonInvalid, Message: "the server rejected our request due to an error in our request: " + err.Error(),
			}}
		}
		return after, nil
	case types.MergePatchType:
		if !json.Valid(patch) {
			return nil, apierrors.NewBadRequest("the patch is no JSON")
		}
		return jsonpatch.MergePatch(before, patch)
	}

	after, err := strategicpatch.StrategicMergePatch(before, patch, schema)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	return after, nil
}

// copyObject copies one object over another of the same type.
func copyObject(dst, src object) {
	reflect.ValueOf(dst).Elem().Set(reflect.ValueOf(src).Elem())
}
