package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

func (a *api) clusterHealth(ctx context.Context, in *ByRef) (*body[client.ClusterHealth], error) {
	look, err := a.Operations.LookAtCluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	n := names{}
	for _, v := range look.Nodes {
		n[v.Server.ID] = v.Server.Name
	}

	health := look.Etcd()
	return answer(client.ClusterHealth{
		At: look.At, Problems: look.Problems(), Notes: look.Notes(),
		Nodes: items(look.Nodes, func(v operation.NodeLook) client.NodeHealth {
			return client.NodeHealth{
				Server: n.ref(v.Server.ID), Hostname: v.Server.Hostname(), Role: string(v.Server.Assignment.Role),
				Talos: v.Talos, Etcd: v.Etcd, Ailing: v.Ailing, Problem: v.Problem, Unasked: v.Unasked,
			}
		}).Items,
		Etcd: client.EtcdHealth{
			Voters: health.Voters, Running: health.Running, Quorum: health.Quorum, Split: health.Split,
			Members: items(look.Members, func(m etcd.Member) client.EtcdMember { return memberOf(m, n) }).Items,
		},
		Kubernetes: client.KubernetesHealth{
			Version: look.Kubernetes.Version, Problem: look.Kubernetes.Problem,
			Nodes: items(look.Kubernetes.Nodes, func(v operation.KubeNode) client.KubernetesNode {
				return client.KubernetesNode{
					Name: v.Name, Server: n.some(v.Server), Ready: v.Ready, Reason: v.Reason, Since: v.Since, Kubelet: v.Kubelet, Cordoned: v.Cordoned,
				}
			}).Items,
		},
	}, nil)
}
