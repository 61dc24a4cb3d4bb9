// Package answers counts which pods answer for a service while its nodes restart. It follows the service's EndpointSlices as
// kube-proxy does, and sends requests to every pod listed there. It imports none of our code.
package answers

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// Counter repeatedly sends a request to every pod of a service and counts the results.
type Counter struct {
	slices  discovery.EndpointSliceInterface
	http    http.Client
	service string

	stop func()

	mu          sync.Mutex // held from reading the slices until the pods in them have answered
	ready       []string   // addresses from the last poll
	terminating []string   // addresses of terminating pods that still serve
	answered    map[string]int
	failures    []string
}

const requestTimeout = 20 * time.Second

// StartCounter polls a service until ctx ends or Stop is called. endpointSlices must be for the service's namespace, and dial
// must reach its pods. A service without endpoints counts as a failure only after the first answer.
func StartCounter(ctx context.Context, endpointSlices discovery.EndpointSliceInterface, dial func(ctx context.Context, network, addr string) (net.Conn, error), service string, interval time.Duration) *Counter {
	c := &Counter{slices: endpointSlices, service: service, answered: map[string]int{}}
	c.http = http.Client{Timeout: requestTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			c.poll(ctx)
			wait.Sleep(ctx, interval)
		}
	})
	c.stop = func() { cancel(); wg.Wait() }
	return c
}

// poll sends a request to every pod that a proxy would route to now.
func (c *Counter) poll(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, err := c.slices.List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + c.service})
	if err == nil { // on error, a proxy keeps its last endpoints
		c.ready, c.terminating = endpointAddresses(l.Items)
	}
	targets := c.ready
	if len(targets) == 0 {
		targets = c.terminating
	}

	if len(targets) == 0 && len(c.answered) > 0 {
		c.failures = append(c.failures, "no node is available to query")
	}
	for _, address := range targets {
		podName, err := c.requestPodName(ctx, address)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			c.failures = append(c.failures, err.Error())
		default:
			c.answered[podName]++
		}
	}
}

func (c *Counter) requestPodName(ctx context.Context, address string) (podName string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
	if err != nil {
		return "", err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	return string(data), err
}

// endpointAddresses returns the addresses of ready pods, and of terminating pods that still serve. kube-proxy uses the latter if
// no pod is ready (pkg/proxy/topology.go).
func endpointAddresses(all []discoveryv1.EndpointSlice) (ready, terminating []string) {
	isTrue := func(b *bool) bool { return b != nil && *b }
	for _, s := range all {
		for _, e := range s.Endpoints {
			if len(s.Ports) == 0 {
				continue
			}
			address := net.JoinHostPort(e.Addresses[0], fmt.Sprint(*s.Ports[0].Port))
			if isTrue(e.Conditions.Ready) {
				ready = append(ready, address)
			} else if isTrue(e.Conditions.Serving) && isTrue(e.Conditions.Terminating) {
				terminating = append(terminating, address)
			}
		}
	}
	return ready, terminating
}

// IsReadyEndpoint reports whether address belonged to a ready pod at the last poll.
func (c *Counter) IsReadyEndpoint(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.ready, address)
}

// CountAnsweringPods returns the number of distinct pods that have answered.
func (c *Counter) CountAnsweringPods() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.answered)
}

// Totals returns the number of answered and failed requests so far.
func (c *Counter) Totals() (answered, failures int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.answered {
		answered += n
	}
	return answered, len(c.failures)
}

// Stop ends the polling. It returns the number of answers by pod, and the error of each failed request.
func (c *Counter) Stop() (answered map[string]int, failures []string) {
	c.stop()
	return c.answered, c.failures
}
