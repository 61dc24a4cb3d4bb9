package kubeapi_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

func nextEvent(t *testing.T, w watch.Interface) watch.Event {
	t.Helper()
	select {
	case e, ok := <-w.ResultChan():
		if !ok {
			t.Fatal("the watch ended")
		}
		return e
	case <-time.After(time.Minute):
		t.Fatal("nothing happened")
	}
	return watch.Event{}
}

func configMap(name string, labels map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}
}

func TestAWatchResumesWhereItStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		maps := l.adminClient().CoreV1().ConfigMaps("default")
		first, err := maps.Create(t.Context(), configMap("a", nil), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := maps.Create(t.Context(), configMap("b", nil), metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := maps.Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		w, err := maps.Watch(t.Context(), metav1.ListOptions{ResourceVersion: first.ResourceVersion})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
		if e := nextEvent(t, w); e.Type != watch.Added || e.Object.(*corev1.ConfigMap).Name != "b" {
			t.Errorf("first %v", e)
		}
		if e := nextEvent(t, w); e.Type != watch.Deleted || e.Object.(*corev1.ConfigMap).Name != "a" {
			t.Errorf("second %v", e)
		}
		if _, err := maps.Create(t.Context(), configMap("c", nil), metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if e := nextEvent(t, w); e.Type != watch.Added || e.Object.(*corev1.ConfigMap).Name != "c" {
			t.Errorf("live %v", e)
		}
	})
}

func TestWatchWithoutVersionStartsWithCurrentObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		w, err := l.adminClient().CoreV1().Namespaces().Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
		for _, want := range []string{"default", "kube-node-lease", "kube-public", "kube-system"} {
			if e := nextEvent(t, w); e.Type != watch.Added || e.Object.(*corev1.Namespace).Name != want {
				t.Errorf("%v, want %s", e, want)
			}
		}
	})
}

func TestASelectedWatchSeesObjectsComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		maps := l.adminClient().CoreV1().ConfigMaps("default")
		list, err := maps.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		w, err := maps.Watch(t.Context(), metav1.ListOptions{ResourceVersion: list.ResourceVersion, LabelSelector: "in=yes"})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
		x, err := maps.Create(t.Context(), configMap("x", nil), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, value := range []string{"yes", "no"} {
			x.Labels = map[string]string{"in": value}
			if x, err = maps.Update(t.Context(), x, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if e := nextEvent(t, w); e.Type != watch.Added {
			t.Errorf("begins to match: %v", e.Type)
		}
		if e := nextEvent(t, w); e.Type != watch.Deleted {
			t.Errorf("stops to match: %v", e.Type)
		}
	})
}

func TestWatchEndsWithBookmarkIfRequested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		second := int64(1)
		w, err := l.adminClient().CoreV1().ConfigMaps("default").Watch(t.Context(), metav1.ListOptions{ResourceVersion: "1", AllowWatchBookmarks: true, TimeoutSeconds: &second})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
		if e := nextEvent(t, w); e.Type != watch.Bookmark || e.Object.(*corev1.ConfigMap).ResourceVersion < "1" {
			t.Errorf("got %v", e)
		}
		if _, more := <-w.ResultChan(); more {
			t.Error("the watch goes on after its time")
		}
	})
}

func TestAnExpiredVersionIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		c := l.adminClient().CoreV1()
		list, err := c.Nodes().List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		l.kube.DeleteCluster("prod")
		w, err := c.Nodes().Watch(t.Context(), metav1.ListOptions{ResourceVersion: list.ResourceVersion})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
		if e := nextEvent(t, w); e.Type != watch.Error || !apierrors.IsResourceExpired(apierrors.FromObject(e.Object)) {
			t.Errorf("got %v", e)
		}
	})
}

// Informers of client-go 0.36 list by watching (sendInitialEvents), and silently fall back if that fails. The test checks only
// that their cache follows, not which requests they make.
func TestInformerCacheStaysCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		// Package informers would do the same, but takes half a minute to compile.
		nodes := cache.NewListWatchFromClient(l.adminClient().CoreV1().RESTClient(), "nodes", "", fields.Everything())
		informer := cache.NewSharedInformer(nodes, &corev1.Node{}, 0)
		go informer.RunWithContext(t.Context())
		if !cache.WaitForCacheSync(t.Context().Done(), informer.HasSynced) {
			t.Fatal("never in sync")
		}
		l.startKubelet("w-1", nil)
		l.eventually("the informer sees w-1 Ready", func() bool {
			n, exists, err := informer.GetStore().GetByKey("w-1")
			return err == nil && exists && readyCondition(n.(*corev1.Node)).Status == corev1.ConditionTrue
		})
		if err := l.adminClient().CoreV1().Nodes().Delete(t.Context(), "w-1", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.eventually("the informer sees w-1 go", func() bool { return !slices.Contains(informer.GetStore().ListKeys(), "w-1") })
	})
}
