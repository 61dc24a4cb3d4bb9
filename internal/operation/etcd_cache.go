package operation

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// etcdCache holds etcd's answer during one check: a dry run, the start of an operation, or one call of a step. All parts of the
// check then see the same state, and a control plane that is down costs its timeout only once.
type etcdCache struct {
	mu   sync.Mutex
	view *etcd.View
}

// ForNode returns a roll-out's request for one of its nodes. Both requests share the etcd cache.
func (req Request) ForNode(kind string, s fleet.Server, options any) Request {
	return Request{Kind: kind, Server: s, Cluster: req.Cluster, Options: options, Actor: req.Actor, etcd: req.etcd}
}

// cachedEtcdView returns the state of the cluster's etcd, querying it at most once per check.
func (r *Runner) cachedEtcdView(ctx context.Context, req Request) (etcd.View, error) {
	if req.etcd != nil {
		req.etcd.mu.Lock()
		view := req.etcd.view
		req.etcd.mu.Unlock()
		if view != nil {
			return *view, nil
		}
	}
	return r.refreshEtcdView(ctx, req)
}

// refreshEtcdView queries etcd and updates the cache. It also queries req.Server, even if the records do not list it as a node.
func (r *Runner) refreshEtcdView(ctx context.Context, req Request) (etcd.View, error) {
	planes, err := r.Etcd.Nodes(ctx, req.Cluster)
	if err != nil {
		return etcd.View{}, err
	}
	if !req.Server.IsNode() {
		planes = append(planes, req.Server)
	}
	view := r.Etcd.Inspect(ctx, req.Cluster, planes)
	if err := ctx.Err(); err != nil {
		return view, err
	}

	if req.etcd != nil {
		req.etcd.mu.Lock()
		req.etcd.view = &view
		req.etcd.mu.Unlock()
	}
	return view, nil
}
