package kubeapi

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
)

// historySize is how many changes a watch may lag before it gets 410 Gone and must list again. etcd's compaction has the same
// effect after five minutes.
const historySize = 20_000

// object is a typed Kubernetes object.
type object interface {
	runtime.Object
	metav1.Object
}

// storedObject is one immutable version of an object. Its JSON is encoded on first use.
type storedObject struct {
	object object
	once   sync.Once
	json   []byte
}

// JSON returns the encoded object, including its kind.
func (o *storedObject) JSON() []byte {
	o.once.Do(func() { o.json = mustMarshal(o.object) })
	return o.json
}

// change is an entry in the history that watches read.
type change struct {
	version uint64
	kind    watch.EventType
	res     *resource
	after   *storedObject // the last state when deleted
	before  *storedObject // nil when added
}

// store holds the content of a cluster's etcd and its history. The objects that it returns are shared; change them only through update.
type store struct {
	mu           sync.Mutex
	version      uint64
	objects      map[*resource]map[string]*storedObject // by "namespace/name"
	lastChange   map[*resource]uint64                   // version of each resource's last change
	sorted       map[*resource][]*storedObject          // objects in key order; a change drops its entry
	history      []change                               // consecutive versions, ending at version
	compactedTo  uint64                                 // changes up to this version are no longer in history
	changed      chan struct{}                          // closed at the next change
	notifyChange func(change)                           // called with mu held after each change

	snapshots         []snapshot
	snapshotIsCurrent bool          // nothing has changed since the last snapshot
	restored          chan struct{} // closed at the next restore
}

func newStore(notifyChange func(change)) *store {
	return &store{
		version: 1, compactedTo: 1, objects: map[*resource]map[string]*storedObject{}, lastChange: map[*resource]uint64{},
		sorted: map[*resource][]*storedObject{}, changed: make(chan struct{}), restored: make(chan struct{}), notifyChange: notifyChange,
	}
}

func objectKey(namespace, name string) string { return namespace + "/" + name }

// getStored returns an object, or nil if it does not exist.
func (s *store) getStored(res *resource, namespace, name string) *storedObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.objects[res][objectKey(namespace, name)]
}

// listStored returns the objects in etcd's key order, and the store's version. An empty namespace means all.
func (s *store) listStored(res *resource, namespace string) ([]*storedObject, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sorted, ok := s.sorted[res]
	if !ok {
		for _, k := range slices.Sorted(maps.Keys(s.objects[res])) {
			sorted = append(sorted, s.objects[res][k])
		}
		s.sorted[res] = sorted
	}
	all := slices.Clone(sorted)
	if namespace != "" {
		all = slices.DeleteFunc(all, func(e *storedObject) bool { return e.object.GetNamespace() != namespace })
	}
	return all, s.version
}

// create stores a new object and takes ownership of it.
func (s *store) create(res *resource, obj object) (*storedObject, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := objectKey(obj.GetNamespace(), obj.GetName())
	if s.objects[res][k] != nil {
		return nil, apierrors.NewAlreadyExists(res.groupResource(), obj.GetName())
	}
	obj.SetUID(types.UID(uuid.NewString()))
	obj.SetCreationTimestamp(apiNow())
	if res.hasGeneration {
		obj.SetGeneration(1)
	}
	e := s.putLocked(res, k, obj)
	s.commitChange(change{kind: watch.Added, res: res, after: e})
	return e, nil
}

// update applies f to a copy of an object and stores the copy if it differs. Removing the last finalizer of a deleted object
// removes the object.
func (s *store) update(res *resource, namespace, name string, f func(object) error) (*storedObject, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := objectKey(namespace, name)
	old := s.objects[res][k]
	if old == nil {
		return nil, apierrors.NewNotFound(res.groupResource(), name)
	}

	obj := old.object.DeepCopyObject().(object)
	if err := f(obj); err != nil {
		return nil, err
	}
	keepImmutableFields(obj, old.object)

	if equality.Semantic.DeepEqual(obj, old.object) {
		return old, nil
	}
	if res.hasGeneration && !equality.Semantic.DeepEqual(structField(obj, "Spec"), structField(old.object, "Spec")) {
		obj.SetGeneration(old.object.GetGeneration() + 1)
	}

	if obj.GetDeletionTimestamp() != nil && len(obj.GetFinalizers()) == 0 && len(old.object.GetFinalizers()) > 0 {
		return s.removeLocked(res, k, old), nil
	}
	e := s.putLocked(res, k, obj)
	s.commitChange(change{kind: watch.Modified, res: res, after: e, before: old})
	return e, nil
}

// remove deletes an object at once. It returns nil if the object does not exist.
func (s *store) remove(res *resource, namespace, name string) *storedObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := objectKey(namespace, name)
	if old := s.objects[res][k]; old != nil {
		return s.removeLocked(res, k, old)
	}
	return nil
}

func (s *store) removeLocked(res *resource, k string, old *storedObject) *storedObject {
	delete(s.objects[res], k)
	last := old.object.DeepCopyObject().(object)
	last.SetResourceVersion(strconv.FormatUint(s.version+1, 10))
	e := &storedObject{object: last}
	s.commitChange(change{kind: watch.Deleted, res: res, after: e, before: old})
	return e
}

func (s *store) putLocked(res *resource, k string, obj object) *storedObject {
	obj.GetObjectKind().SetGroupVersionKind(res.groupVersionKind())
	obj.SetResourceVersion(strconv.FormatUint(s.version+1, 10))
	e := &storedObject{object: obj}
	if s.objects[res] == nil {
		s.objects[res] = map[string]*storedObject{}
	}
	s.objects[res][k] = e
	return e
}

func (s *store) commitChange(c change) {
	s.version++
	s.snapshotIsCurrent = false
	c.version = s.version
	s.lastChange[c.res] = c.version
	delete(s.sorted, c.res)
	s.history = append(s.history, c)
	if len(s.history) > 2*historySize {
		s.compactedTo = s.history[len(s.history)-historySize-1].version
		s.history = slices.Clone(s.history[len(s.history)-historySize:])
	}
	close(s.changed)
	s.changed = make(chan struct{})
	s.notifyChange(c)
}

// changesSince returns the changes after a version, and a channel that is closed at the next change. It returns false if the
// history no longer reaches back that far.
func (s *store) changesSince(version uint64) ([]change, <-chan struct{}, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if version < s.compactedTo {
		return nil, nil, false
	}
	skip := min(version-s.compactedTo, uint64(len(s.history)))
	return s.history[skip:len(s.history):len(s.history)], s.changed, true
}

// dropAll empties the store. Versions keep increasing, so that no client mistakes the new state for the old.
func (s *store) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects, s.history, s.snapshotIsCurrent = map[*resource]map[string]*storedObject{}, nil, false
	clear(s.sorted)
	s.version += 10
	s.compactedTo = s.version
	for res := range s.lastChange {
		s.lastChange[res] = s.version
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// latestVersion returns the version of the last change to any of the resources.
func (s *store) latestVersion(watched ...*resource) (version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, res := range watched {
		version = max(version, s.lastChange[res])
	}
	return version
}

// keepImmutableFields restores the fields that a writer cannot change.
func keepImmutableFields(obj, old object) {
	obj.SetNamespace(old.GetNamespace())
	obj.SetName(old.GetName())
	obj.SetUID(old.GetUID())
	obj.SetCreationTimestamp(old.GetCreationTimestamp())
	obj.SetResourceVersion(old.GetResourceVersion())
	obj.SetGeneration(old.GetGeneration())
	obj.GetObjectKind().SetGroupVersionKind(old.GetObjectKind().GroupVersionKind())
}

// apiNow returns the current time at the API's precision of whole seconds.
func apiNow() metav1.Time { return metav1.NewTime(time.Now().UTC().Truncate(time.Second)) }

// mustMarshal encodes v as JSON, which cannot fail for API types.
func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic("kubeapi: marshal: " + err.Error())
	}
	return data
}
