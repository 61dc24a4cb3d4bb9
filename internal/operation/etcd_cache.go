package operation

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// etcdCache holds what etcd has answered during one check: a dry run, the start of an operation, or one call of a step. All parts of
// the check then judge the same moment, and a control plane that is off costs its timeout once.
type etcdCache struct {
	mu   sync.Mutex
	look *EtcdLook
}

// Part returns the order that a roll-out gives to one of its nodes. Both belong to the same check.
func (in Order) Part(kind string, s fleet.Server, options any) Order {
	return Order{Kind: kind, Server: s, Cluster: in.Cluster, Options: options, etcd: in.etcd}
}

// lookAround returns how the etcd of an order's cluster does. It is asked at most once for each check.
func (o *Operations) lookAround(ctx context.Context, in Order) (EtcdLook, error) {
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
func (o *Operations) lookAnew(ctx context.Context, in Order) (EtcdLook, error) {
	planes, err := o.ControlPlanes(ctx, in.Cluster, NodeStates...)
	if err != nil {
		return EtcdLook{}, err
	}
	if !in.Server.IsNode() {
		planes = append(planes, in.Server)
	}
	look := o.LookAtEtcd(ctx, in.Cluster, planes)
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
