package kubeapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
)

// decodeJSON decodes a body. It drops unknown fields, like the API without strict validation.
func decodeJSON(data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return apierrors.NewBadRequest(fmt.Sprintf("the object provided cannot be read: %v", err))
	}
	return nil
}

// decodeObject decodes an object of the request's kind and checks that it matches the path.
func (q *request) decodeObject(data []byte) (object, error) {
	obj := q.res.newObject()
	if err := decodeJSON(data, obj); err != nil {
		return nil, err
	}
	gvk := obj.GetObjectKind().GroupVersionKind()
	if gvk.Kind != "" && gvk != q.res.groupVersionKind() {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("the API version and kind in the data (%s) do not match the expected %s", gvk, q.res.groupVersionKind()))
	}
	if q.namespace != "" && obj.GetNamespace() != "" && obj.GetNamespace() != q.namespace {
		return nil, apierrors.NewBadRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	if q.name != "" && obj.GetName() != "" && obj.GetName() != q.name {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("the name of the object (%s) does not match the name on the URL (%s)", obj.GetName(), q.name))
	}
	obj.SetNamespace(q.namespace)
	return obj, nil
}

func (s *apiServer) serveCreate(w http.ResponseWriter, q *request) error {
	data, _, err := q.readBody(jsonMediaType)
	if err != nil {
		return err
	}
	if q.subresource == "eviction" {
		return s.serveEviction(w, q, data)
	}
	obj, err := q.decodeObject(data)
	if err != nil {
		return err
	}
	e, err := s.createObject(q, obj)
	if err != nil {
		return err
	}
	writeBody(w, http.StatusCreated, q.format.contentType(), q.encodeObject(e))
	return nil
}

// createObject admits, defaults, validates and stores a client's new object.
func (s *apiServer) createObject(q *request, obj object) (*storedObject, error) {
	if obj.GetName() == "" && obj.GetGenerateName() != "" {
		obj.SetName(obj.GetGenerateName() + rand.String(5))
	}
	if ns, ok := getTyped[*corev1.Namespace](s.cluster, namespaces, "", q.namespace); q.res.namespaced && (!ok || ns.DeletionTimestamp != nil) {
		return nil, apierrors.NewNotFound(namespaces.groupResource(), q.namespace)
	}
	if err := q.checkNodeRestriction(obj, nil); err != nil {
		return nil, err
	}
	if err := q.trackFields(obj, q.res.newObject()); err != nil {
		return nil, err
	}
	q.setDefaults(obj)
	if err := q.validate(obj); err != nil {
		return nil, err
	}
	if obj.GetResourceVersion() != "" {
		return nil, apierrors.NewBadRequest("resourceVersion should not be set on objects to be created")
	}
	if q.isDryRun() {
		return &storedObject{object: obj}, nil
	}
	return s.create(q.res, obj)
}

func (s *apiServer) serveUpdate(w http.ResponseWriter, q *request) error {
	data, _, err := q.readBody(jsonMediaType)
	if err != nil {
		return err
	}
	obj, err := q.decodeObject(data)
	if err != nil {
		return err
	}
	e, err := s.updateObject(q, func(object) (object, error) { return obj.DeepCopyObject().(object), nil })
	if err != nil {
		return err
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(e))
	return nil
}

// updateObject applies an update or patch. A stale resourceVersion is a conflict. "/status" changes only the status, and the
// main path everything else.
func (s *apiServer) updateObject(q *request, mutate func(old object) (object, error)) (*storedObject, error) {
	var dryRunResult object
	errDry := fmt.Errorf("dry run")
	e, err := s.update(q.res, q.namespace, q.name, func(old object) error {
		obj, err := mutate(old)
		if err != nil {
			return err
		}
		if v := obj.GetResourceVersion(); v != "" && v != old.GetResourceVersion() {
			return conflictError(q)
		}
		if uid := obj.GetUID(); uid != "" && uid != old.GetUID() {
			return conflictError(q)
		}
		if err := q.checkNodeRestriction(obj, old); err != nil {
			return err
		}
		q.resetProtectedFields(obj, old)
		keepImmutableFields(obj, old)
		if err := validateProviderID(obj, old); err != nil {
			return err
		}
		if err := q.trackFields(obj, old); err != nil {
			return err
		}
		if err := q.validate(obj); err != nil {
			return err
		}
		copyObject(old, obj)
		if q.isDryRun() {
			dryRunResult = obj
			return errDry
		}
		return nil
	})
	if err == errDry {
		return &storedObject{object: dryRunResult}, nil
	}

	return e, err
}

func conflictError(q *request) error {
	return apierrors.NewConflict(q.res.groupResource(), q.name,
		fmt.Errorf("the object has been modified; please apply your changes to the latest version and try again"))
}

// resetProtectedFields reverts the changes that the request's path may not make.
func (q *request) resetProtectedFields(obj, old object) {
	obj.SetDeletionTimestamp(old.GetDeletionTimestamp())
	obj.SetDeletionGracePeriodSeconds(old.GetDeletionGracePeriodSeconds())
	switch {
	case q.subresource == "status":
		copyStructField(obj, old, "Spec")
		copyStructField(obj, old, "ObjectMeta")
	case q.subresource == "approval":
		requested := obj.(*certificatesv1.CertificateSigningRequest).Status.Conditions
		old.DeepCopyObject().(*certificatesv1.CertificateSigningRequest).DeepCopyInto(obj.(*certificatesv1.CertificateSigningRequest))
		obj.(*certificatesv1.CertificateSigningRequest).Status.Conditions = withTimestamps(requested)
	case q.res.hasSubresource("status"):
		copyStructField(obj, old, "Status")
	}
}

// serveDelete deletes an object at once, or a pod after the kubelet has stopped its containers.
func (s *apiServer) serveDelete(w http.ResponseWriter, q *request) error {
	options, err := q.readDeleteOptions()
	if err != nil {
		return err
	}
	e := s.getStored(q.res, q.namespace, q.name)
	if e == nil {
		return apierrors.NewNotFound(q.res.groupResource(), q.name)
	}

	if p := options.Preconditions; p != nil {
		if (p.UID != nil && *p.UID != e.object.GetUID()) || (p.ResourceVersion != nil && *p.ResourceVersion != e.object.GetResourceVersion()) {
			return conflictError(q)
		}
	}

	if q.isDryRun() {
		writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(e))
		return nil
	}
	last, gone := s.deleteGracefully(q.res, e.object, options.GracePeriodSeconds)
	if gone && q.res != pods {
		writeJSON(w, http.StatusOK, metav1.Status{
			TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusSuccess,
			Details: &metav1.StatusDetails{Name: q.name, Group: q.res.version.Group, Kind: q.res.plural, UID: e.object.GetUID()},
		})
		return nil
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(last))

	return nil
}

func (q *request) readDeleteOptions() (metav1.DeleteOptions, error) {
	var options metav1.DeleteOptions
	data, _, err := q.readBody(jsonMediaType)
	if err == nil && len(data) > 0 {
		err = decodeJSON(data, &options)
	}
	return options, err
}

func (s *apiServer) serveDeleteCollection(w http.ResponseWriter, q *request) error {
	options, err := q.readDeleteOptions()
	if err != nil {
		return err
	}
	matches, err := q.parseSelectors()
	if err != nil {
		return err
	}
	all, version := s.listStored(q.res, q.namespace)
	var gone []*storedObject
	for _, e := range all {
		if matches(e.object) {
			gone = append(gone, e)
			if !q.isDryRun() {
				s.deleteGracefully(q.res, e.object, options.GracePeriodSeconds)
			}
		}
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeList(gone, metav1.ListMeta{ResourceVersion: fmt.Sprint(version)}))
	return nil
}

// deleteGracefully starts or completes a deletion, and reports whether the object is gone. A running pod gets its grace period,
// and an object with finalizers waits for them.
func (c *cluster) deleteGracefully(res *resource, obj object, grace *int64) (*storedObject, bool) {
	seconds := int64(0)
	if p, ok := obj.(*corev1.Pod); ok {
		seconds = gracePeriodSeconds(p, grace)
	}
	if seconds == 0 && len(obj.GetFinalizers()) == 0 {
		if res == namespaces {
			c.purgeNamespace(obj.GetName())
		}
		if e := c.remove(res, obj.GetNamespace(), obj.GetName()); e != nil {
			return e, true
		}
		return &storedObject{object: obj}, true
	}

	e, err := c.update(res, obj.GetNamespace(), obj.GetName(), func(o object) error {
		if deadline := o.GetDeletionTimestamp(); deadline == nil || *o.GetDeletionGracePeriodSeconds() > seconds {
			end := metav1.NewTime(apiNow().Add(time.Duration(seconds) * time.Second))
			o.SetDeletionTimestamp(&end)
			o.SetDeletionGracePeriodSeconds(&seconds)
		}
		return nil
	})
	if err != nil {
		return &storedObject{object: obj}, true
	}

	return e, false
}

// gracePeriodSeconds returns how long a pod may take to stop. An unscheduled or finished pod gets none.
func gracePeriodSeconds(p *corev1.Pod, requested *int64) int64 {
	switch {
	case p.Spec.NodeName == "" || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed:
		return 0
	case requested != nil:
		return *requested
	case p.Spec.TerminationGracePeriodSeconds != nil:
		return *p.Spec.TerminationGracePeriodSeconds
	}
	return corev1.DefaultTerminationGracePeriodSeconds
}

// purgeNamespace deletes everything in a namespace, as the namespace controller does.
func (c *cluster) purgeNamespace(namespace string) {
	for _, res := range resources {
		if !res.namespaced {
			continue
		}
		all, _ := c.listStored(res, namespace)
		for _, e := range all {
			c.deleteGracefully(res, e.object, new(int64(0)))
		}
	}
}
