package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/health"
)

func (a *api) showClusterHealth(ctx context.Context, in *ByRef) (*body[client.ClusterHealth], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	report, err := a.Reconciler.Checkup(ctx, c)
	if err != nil {
		return nil, err
	}
	causes, err := manage.LoadHealthCauses(ctx, a.store, c)
	if err != nil {
		return nil, err
	}
	n := names{}
	for _, v := range report.Nodes {
		n[v.Server.ID] = v.Server.Name
	}

	etcdHealth := report.EtcdHealth()
	return respond(client.ClusterHealth{
		At: report.At, Problems: report.Problems(), Causes: lists.Map(causes, toClusterCause), Notes: report.Notes(),
		Nodes: toList(report.Nodes, func(v operation.NodeReport) client.NodeHealth {
			return client.NodeHealth{
				Server: n.ref(v.Server.ID), Hostname: v.Server.Hostname(), Role: string(v.Server.Assignment.Role),
				Talos: v.Talos, Etcd: v.Etcd, Ailing: v.UnhealthyServices, Problem: v.Problem, Unasked: v.Skipped,
			}
		}).Items,
		Etcd: client.EtcdHealth{
			Voters: etcdHealth.Voters, Running: etcdHealth.Running, Quorum: etcdHealth.Quorum, Split: etcdHealth.Split,
			Members: lists.Map(report.Members, func(m etcd.Member) client.EtcdMember { return toEtcdMember(m, n) }),
		},
		Kubernetes: client.KubernetesHealth{
			Version: report.Kubernetes.Version, Problem: report.Kubernetes.Problem,
			Awaits: report.AwaitedAddons(), SchedulingWarning: report.Kubernetes.SchedulingWarning,
			Nodes: toList(report.Kubernetes.Nodes, func(v health.KubeNode) client.KubernetesNode {
				return client.KubernetesNode{
					Name: v.Name, Server: n.optionalRef(v.ServerID), Ready: v.Ready, Reason: v.Reason, Since: v.Since, Kubelet: v.Kubelet, Cordoned: v.Cordoned, Labels: v.Labels,
				}
			}).Items,
		},
	}, nil)
}
