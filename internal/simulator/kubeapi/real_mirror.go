package kubeapi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// mirroredResources lists what kubelets, the cloud controller and the CSI driver read.
var mirroredResources = []*resource{
	nodes, leases, csrs, pods, daemonsets, services, configmaps, secrets, apiServices,
	volumes, claims, attachments, storageClasses, csiNodes,
}

// mirror keeps a store equal to a real API. Only its watches change the store, so objects never go back in time.
type mirror struct {
	store        *store
	controlPlane ControlPlane
	log          *slog.Logger
	versions     map[*resource]*atomic.Uint64 // the last resource version seen; 0 until the first list
}

func newMirror(s *store, controlPlane ControlPlane, log *slog.Logger) *mirror {
	m := &mirror{store: s, controlPlane: controlPlane, log: log, versions: map[*resource]*atomic.Uint64{}}
	for _, res := range mirroredResources {
		m.versions[res] = new(atomic.Uint64)
	}
	return m
}

// start follows the API until ctx ends. It returns when the store is current.
func (m *mirror) start(ctx context.Context, running *sync.WaitGroup) {
	for res, version := range m.versions {
		version.Store(0)
		running.Go(func() {
			for ctx.Err() == nil {
				m.log.Debug("a watch ended", "resource", res.plural, "error", m.listAndWatch(ctx, res))
				pause(ctx, 100*time.Millisecond)
			}
		})
	}
	for _, version := range m.versions {
		await(ctx, func() bool { return version.Load() > 0 })
	}
}

// await polls until done is true, and reports whether that came before the end of ctx.
func await(ctx context.Context, done func() bool) bool {
	for !done() && ctx.Err() == nil {
		pause(ctx, 2*time.Millisecond)
	}
	return ctx.Err() == nil
}

// pause waits on the wall clock, as real servers do.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func (m *mirror) listAndWatch(ctx context.Context, res *resource) error {
	version, err := m.list(ctx, res)
	if err != nil {
		return err
	}
	path := res.path("", "") + "?watch=true&resourceVersion=" + version
	body, err := m.open(ctx, call{method: http.MethodGet, path: path})
	if err != nil {
		return err
	}
	defer body.Close()

	for events := json.NewDecoder(body); ; {
		var event metav1.WatchEvent
		if err := events.Decode(&event); err != nil {
			return err
		}
		kind, obj := watch.EventType(event.Type), res.newObject()
		if kind == watch.Error {
			return fmt.Errorf("watch %s: %s", res.plural, event.Object.Raw)
		}
		if err := json.Unmarshal(event.Object.Raw, obj); err != nil {
			return err
		}
		m.record(kind, res, obj)
		m.versions[res].Store(parseVersion(obj.GetResourceVersion()))
	}
}

// list replaces the store's objects of a resource, and returns their resource version.
func (m *mirror) list(ctx context.Context, res *resource) (version string, err error) {
	var list struct {
		Metadata metav1.ListMeta
		Items    []json.RawMessage
	}
	if err := m.do(ctx, call{method: http.MethodGet, path: res.path("", "")}, &list); err != nil {
		return "", err
	}
	listed := map[string]bool{}
	for _, item := range list.Items {
		obj := res.newObject()
		if err := json.Unmarshal(item, obj); err != nil {
			return "", err
		}
		listed[objectKey(obj.GetNamespace(), obj.GetName())] = true
		m.record(watch.Modified, res, obj)
	}
	stored, _ := m.store.listStored(res, "")
	for _, e := range stored {
		if !listed[objectKey(e.object.GetNamespace(), e.object.GetName())] {
			m.store.remove(res, e.object.GetNamespace(), e.object.GetName())
		}
	}
	m.versions[res].Store(parseVersion(list.Metadata.ResourceVersion))
	return list.Metadata.ResourceVersion, nil
}

// record stores an object as the real API reports it, with its UID and resource version.
func (m *mirror) record(kind watch.EventType, res *resource, obj object) {
	s := m.store
	if kind == watch.Deleted {
		s.remove(res, obj.GetNamespace(), obj.GetName())
		return
	}
	obj.GetObjectKind().SetGroupVersionKind(res.groupVersionKind()) // the items of a list lack it
	e := &storedObject{object: obj}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[res] == nil {
		s.objects[res] = map[string]*storedObject{}
	}
	s.objects[res][objectKey(obj.GetNamespace(), obj.GetName())] = e
	s.commitChange(change{kind: kind, res: res, after: e})
}

// parseVersion relies on resource versions being etcd's revisions.
func parseVersion(text string) uint64 {
	version, _ := strconv.ParseUint(text, 10, 64)
	return version
}
