package operation

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// etcdCache holds what etcd has answered during one check: a dry run, the start of an operation, or one call of a step. All parts of
// the check then judge the same moment, and a control plane that is off costs its timeout once.
type etcdCache struct {
	mu   sync.Mutex
	look *etcd.Look
}

// Part returns the order that a roll-out gives to one of its nodes. Both belong to the same check.
func (in Order) Part(kind string, s fleet.Server, options any) Order {
	return Order{Kind: kind, Server: s, Cluster: in.Cluster, Options: options, etcd: in.etcd}
}

// lookAround returns how the etcd of an order's cluster does. It is asked at most once for each check.
func (o *Runner) lookAround(ctx context.Context, in Order) (etcd.Look, error) {
	if in.etcd != nil {
		in.etcd.mu.Lock()
		look := in.etcd.look
		in.etcd.mu.Unlock()
		if look != nil {
			return *look, nil
		}
	}
	return o.lookAnew(ctx, in)
}

// lookAnew asks etcd now, whatever the check has seen. It asks the server of the order, too, even if our records call it no node.
func (o *Runner) lookAnew(ctx context.Context, in Order) (etcd.Look, error) {
	planes, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	if err != nil {
		return etcd.Look{}, err
	}
	if !in.Server.IsNode() {
		planes = append(planes, in.Server)
	}
	look := o.Etcd.Look(ctx, in.Cluster, planes)
	if err := ctx.Err(); err != nil {
		return look, err
	}

	if in.etcd != nil {
		in.etcd.mu.Lock()
		in.etcd.look = &look
		in.etcd.mu.Unlock()
	}
	return look, nil
}
