package kubeapi

import (
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A backend is the control plane of one cluster: this package's own, or a real one. Kubelets, the cloud controller and
// the CSI driver read the cluster's store and write through its backend, so they work with both.
type backend interface {
	// These follow the methods of store. The store has the change when they return.
	create(res *resource, obj object) (*storedObject, error)
	update(res *resource, namespace, name string, f func(object) error) (*storedObject, error)
	remove(res *resource, namespace, name string) *storedObject

	// initialize prepares the cluster for an API server that is about to start.
	initialize(conf world.APIServer) error
	serve(s *apiServer, w http.ResponseWriter, r *http.Request)
	// reconcile runs the simulated controllers once; see reconcileOnce.
	reconcile(ticked bool)
	// lacksDevice reports whether a pod cannot mount a Cloud volume, whatever Kubernetes believes about it.
	lacksDevice(p *corev1.Pod) bool
	// createFromManifest creates an object that neither exists nor is in the inventory, and adds it to the inventory.
	createFromManifest(o *unstructured.Unstructured, inventory map[string]string) error

	snapshot() (id int)
	restore(id int)
	dropAll()
}

func (c *cluster) create(res *resource, obj object) (*storedObject, error) {
	return c.backend.create(res, obj)
}

func (c *cluster) update(res *resource, namespace, name string, f func(object) error) (*storedObject, error) {
	return c.backend.update(res, namespace, name, f)
}

func (c *cluster) remove(res *resource, namespace, name string) *storedObject {
	return c.backend.remove(res, namespace, name)
}

// simulatedBackend keeps the objects in the cluster's store alone.
type simulatedBackend struct {
	*store
	cluster *cluster
}

func newSimulatedBackend(c *cluster) backend { return simulatedBackend{c.store, c} }

func (b simulatedBackend) initialize(conf world.APIServer) error {
	b.cluster.createDefaultObjects(conf)
	b.cluster.publishRootCAs(conf.RootCAs)
	return nil
}

func (b simulatedBackend) serve(s *apiServer, w http.ResponseWriter, r *http.Request) {
	s.serveSimulated(w, r)
}

func (b simulatedBackend) reconcile(ticked bool) { b.cluster.reconcileOnce(ticked) }

func (simulatedBackend) lacksDevice(*corev1.Pod) bool { return false }

func (b simulatedBackend) createFromManifest(o *unstructured.Unstructured, inventory map[string]string) error {
	return b.cluster.createFromManifest(o, inventory)
}
