package kube

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"
)

// The server answers as kube-apiserver does if a webhook, such as Strimzi's Drain Cleaner, denies evictions.
func TestAWebhookSeesADryRunAndBlocksAnEviction(t *testing.T) {
	var dryRunSent atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dryRunSent.Store(r.URL.Query().Get("dryRun"))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = fmt.Fprint(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 500,
			"message": "admission webhook \"cleaner\" denied the request: the operator restarts it"}`)
	}))
	defer server.Close()
	c, err := newCluster(&rest.Config{Host: server.URL, QPS: 10, Burst: 10}, nil, time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	pod := DrainPod{Namespace: "ns", Name: "p", pod: newScene(Restarts).pod("p", "a", "StatefulSet")}
	for dryRun, want := range map[bool]string{true: "All", false: ""} {
		reason, err := c.evict(t.Context(), pod, dryRun)
		if got := dryRunSent.Load(); got != want || reason == "" || err != nil {
			t.Errorf("dry run %t: sent %q, and got %q, %v", dryRun, got, reason, err)
		}
	}
}
