package answers_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"

	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
)

// fakeSlices serves a settable list of EndpointSlices.
type fakeSlices struct {
	discovery.EndpointSliceInterface
	current atomic.Pointer[discoveryv1.EndpointSliceList]
}

func (s *fakeSlices) List(context.Context, metav1.ListOptions) (*discoveryv1.EndpointSliceList, error) {
	return s.current.Load(), nil
}

// setReadyPod makes address the only ready endpoint.
func (s *fakeSlices) setReadyPod(t *testing.T, address string) {
	host, text, _ := net.SplitHostPort(address)
	number, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	port, yes := int32(number), true
	s.current.Store(&discoveryv1.EndpointSliceList{Items: []discoveryv1.EndpointSlice{{
		Ports:     []discoveryv1.EndpointPort{{Port: &port}},
		Endpoints: []discoveryv1.Endpoint{{Addresses: []string{host}, Conditions: discoveryv1.EndpointConditions{Ready: &yes}}},
	}}})
}

func TestAPodThatDoesNotAnswerIsCounted(t *testing.T) {
	pod := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "web-1") }))
	defer pod.Close()
	s := &fakeSlices{}
	s.setReadyPod(t, pod.Listener.Addr().String())
	c := answers.StartCounter(t.Context(), s, new(net.Dialer).DialContext, "web", time.Millisecond)
	waitFor(t, "an answer", func() bool { answered, _ := c.Totals(); return answered > 0 })
	if _, failures := c.Totals(); failures > 0 {
		t.Errorf("%d answers are lost, and the pod answers", failures)
	}

	pod.Close()
	waitFor(t, "a lost answer", func() bool { _, failures := c.Totals(); return failures > 0 })
	s.current.Store(&discoveryv1.EndpointSliceList{})
	_, before := c.Totals()
	waitFor(t, "nobody to count as lost", func() bool { _, failures := c.Totals(); return failures > before+1 })
	if answered, failures := c.Stop(); len(answered) != 1 || answered["web-1"] == 0 || failures[len(failures)-1] != "no node is available to query" {
		t.Errorf("answered: %v, lost: %q", answered, failures)
	}
}

func waitFor(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited for %s", what)
		}
	}
}
