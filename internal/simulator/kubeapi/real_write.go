package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// writeTimeout ends a write to a control plane that has stopped. The simulated clients retry, as real ones do.
const writeTimeout = 30 * time.Second

func (m *mirror) create(res *resource, obj object) (*storedObject, error) {
	c := call{method: http.MethodPost, path: res.path(obj.GetNamespace(), ""), body: mustMarshal(obj)}
	if csr, ok := obj.(*certificatesv1.CertificateSigningRequest); ok { // approvers judge it by its sender
		c.user = identity{csr.Spec.Username, csr.Spec.Groups}
	}
	return m.write(res, c)
}

// update repeats f if the mirror was behind.
func (m *mirror) update(res *resource, namespace, name string, f func(object) error) (*storedObject, error) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	for {
		old := m.store.getStored(res, namespace, name)
		if old == nil {
			return nil, apierrors.NewNotFound(res.groupResource(), name)
		}
		obj := old.object.DeepCopyObject().(object)
		if err := f(obj); err != nil {
			return nil, err
		}
		stored, err := m.replace(res, old, obj)
		hasChanged := func() bool { return m.store.getStored(res, namespace, name) != old }
		if !apierrors.IsConflict(err) || !await(ctx, hasChanged) {
			return stored, err
		}
	}
}

// replace writes what differs: first the status, because the rest may remove the last finalizer.
func (m *mirror) replace(res *resource, old *storedObject, obj object) (stored *storedObject, err error) {
	stored, target := old, res.path(obj.GetNamespace(), obj.GetName())
	if !equality.Semantic.DeepEqual(structField(obj, "Status"), structField(old.object, "Status")) {
		stored, err = m.write(res, call{method: http.MethodPut, path: target + "/status", body: mustMarshal(obj)})
		if err != nil {
			return nil, err
		}
	}
	if copyStructField(obj, old.object, "Status"); equality.Semantic.DeepEqual(obj, old.object) {
		return stored, nil
	}
	obj.SetResourceVersion(stored.object.GetResourceVersion())
	return m.write(res, call{method: http.MethodPut, path: target, body: mustMarshal(obj)})
}

// remove leaves an object with finalizers to their controllers.
func (m *mirror) remove(res *resource, namespace, name string) *storedObject {
	old := m.store.getStored(res, namespace, name)
	if old == nil {
		return nil
	}
	options := metav1.NewPreconditionDeleteOptions(string(old.object.GetUID()))
	options.GracePeriodSeconds = new(int64(0))
	c := call{method: http.MethodDelete, path: res.path(namespace, name), body: mustMarshal(options)}

	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	if m.do(ctx, c, &struct{}{}) != nil {
		return nil
	}
	await(ctx, func() bool {
		current := m.store.getStored(res, namespace, name)
		return current != old || len(current.object.GetFinalizers()) > 0
	})
	return old
}

// write sends an object, and waits until the mirror has the result.
func (m *mirror) write(res *resource, c call) (*storedObject, error) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	obj := res.newObject()
	if err := m.do(ctx, c, obj); err != nil {
		if apierrors.IsInvalid(err) || apierrors.IsForbidden(err) { // callers drop errors, and retry for ever
			m.log.Warn("real Kubernetes refused a simulated client", "path", c.path, "error", err)
		}
		return nil, err
	}
	if seen := m.versions[res]; seen != nil {
		await(ctx, func() bool { return seen.Load() >= parseVersion(obj.GetResourceVersion()) })
	}
	return &storedObject{object: obj}, nil
}

func (m *mirror) createFromManifest(o *unstructured.Unstructured, inventory map[string]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	res, err := m.discover(ctx, o)
	if err != nil {
		return err
	}
	o = o.DeepCopy()
	if res.namespaced {
		o.SetNamespace(cmp.Or(o.GetNamespace(), metav1.NamespaceDefault))
	}
	key, target := inventoryKey(o, o.GetNamespace()), res.path(o.GetNamespace(), o.GetName())
	if _, known := inventory[key]; known {
		return nil
	}

	err = m.do(ctx, call{method: http.MethodGet, path: target}, &struct{}{})
	if apierrors.IsNotFound(err) {
		setAnnotation(o, inventoryAnnotation, inventoryName)
		err = m.do(ctx, call{method: http.MethodPatch, path: target + "?fieldManager=talos", body: mustMarshal(o)}, o)
	}
	if err == nil {
		inventory[key] = ""
	}
	return err
}

// discover finds the resource of any kind that the API serves, including custom ones.
func (m *mirror) discover(ctx context.Context, o *unstructured.Unstructured) (*resource, error) {
	res := &resource{version: o.GroupVersionKind().GroupVersion()}
	var list metav1.APIResourceList
	err := m.do(ctx, call{method: http.MethodGet, path: res.path("", "")}, &list)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, err
	}
	i := slices.IndexFunc(list.APIResources, func(r metav1.APIResource) bool {
		return r.Kind == o.GetKind() && !strings.Contains(r.Name, "/")
	})
	if i < 0 {
		return nil, fmt.Errorf("no matches for kind %q in version %q", o.GetKind(), o.GetAPIVersion())
	}
	res.plural, res.namespaced = list.APIResources[i].Name, list.APIResources[i].Namespaced
	return res, nil
}

// path returns the URL path of an object, or of its collection if name is "".
func (r *resource) path(namespace, name string) string {
	prefix := "/apis/" + r.version.String()
	if r.version.Group == "" {
		prefix = "/api/" + r.version.Version
	}
	if r.namespaced && namespace != "" {
		prefix += "/namespaces/" + namespace
	}
	return path.Join(prefix, r.plural, name)
}

// call is a request to a real API. A PATCH is a server-side apply.
type call struct {
	method, path string
	body         []byte
	user         identity // default: an administrator
}

// do decodes the JSON response into out.
func (m *mirror) do(ctx context.Context, c call, out any) error {
	body, err := m.open(ctx, c)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(out)
}

// open returns the body of a successful response, or else a StatusError if the server has responded.
func (m *mirror) open(ctx context.Context, c call) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, c.method, c.path, bytes.NewReader(c.body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", "simulator") // becomes the field manager
	request.Header.Set("Content-Type", jsonMediaType)
	if c.method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/apply-patch+yaml")
	}
	if c.user.name == "" {
		c.user = identity{"simulator", []string{mastersGroup}}
	}

	response, err := m.controlPlane.Transport(c.user.name, c.user.groups...).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	status := metav1.Status{Code: int32(response.StatusCode), Message: response.Status}
	json.NewDecoder(response.Body).Decode(&status) //nolint:errcheck // an unknown path gets plain text
	return nil, &apierrors.StatusError{ErrStatus: status}
}
