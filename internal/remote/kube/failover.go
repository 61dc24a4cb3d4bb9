package kube

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
)

const readyPath = "/readyz"

// failover moves to another API server if the current one accepts connections but cannot serve them. One that has lost etcd
// holds each request for a minute. Only a read is repeated; the requests after it follow to the same server.
type failover struct {
	all      []*http.Transport // of the endpoint, and then one for each control plane
	current  atomic.Int32
	patience time.Duration // for a response, and then for a readiness check
}

func newFailover(t *http.Transport, e *apiEndpoints) *failover {
	f := &failover{all: []*http.Transport{t}, patience: e.timeout / 12} // both fit in the limit of a query
	for _, target := range e.fallbacks {
		direct := &http.Transport{ForceAttemptHTTP2: true, HTTP2: t.HTTP2, IdleConnTimeout: t.IdleConnTimeout}
		direct.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, e.timeout)
			defer cancel()
			return e.dialTLS(ctx, network, addr, target)
		}
		f.all = append(f.all, direct)
	}
	return f
}

var errFailedOver = errors.New("another API server took over")

// RoundTrip implements http.RoundTripper.
func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	used := f.current.Load()
	if r.Method != http.MethodGet {
		return f.all[used].RoundTrip(r)
	}

	// The response's body needs this context, so it ends with that of the request.
	ctx, abandon := context.WithCancelCause(r.Context())
	searching, stopSearch := context.WithCancel(ctx)
	defer stopSearch()
	searched := make(chan struct{})
	timer := time.AfterFunc(f.patience, func() {
		defer close(searched)
		if f.moveOn(searching, r, used) {
			abandon(errFailedOver)
		}
	})
	response, err := f.all[used].RoundTrip(r.WithContext(ctx))
	if !timer.Stop() {
		stopSearch()
		<-searched
	}

	wasAbandoned := errors.Is(context.Cause(ctx), errFailedOver)
	hasFailed := err == nil && response.StatusCode >= http.StatusInternalServerError
	if retries := wasAbandoned || hasFailed && f.moveOn(ctx, r, used); !retries {
		return response, err
	}
	if err == nil {
		_ = response.Body.Close() // it is not read
	}
	return f.all[f.current.Load()].RoundTrip(r)
}

// moveOn selects a server that is ready, unless the used one is. It reports whether it has.
func (f *failover) moveOn(ctx context.Context, like *http.Request, used int32) bool {
	checking, cancel := context.WithTimeout(ctx, f.patience)
	defer cancel()
	isReady := make([]bool, len(f.all))
	var checks panics.WaitGroup
	for i, t := range f.all {
		checks.Go(func() {
			r := like.Clone(checking)
			r.URL.Path, r.URL.RawPath, r.URL.RawQuery = readyPath, "", ""
			if response, err := t.RoundTrip(r); err == nil {
				isReady[i] = response.Body.Close() == nil && response.StatusCode == http.StatusOK
			}
		})
	}
	checks.Wait()

	next := slices.Index(isReady, true)
	if isReady[used] || next < 0 || ctx.Err() != nil {
		return false
	}
	f.current.Store(int32(next))
	return true
}

// CloseIdleConnections is like that of http.Transport.
func (f *failover) CloseIdleConnections() {
	for _, t := range f.all {
		t.CloseIdleConnections()
	}
}
