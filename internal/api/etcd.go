package api

import (
	"context"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

func (a *api) etcdRoutes(h huma.API) {
	add(a, h, "show-etcd", "GET /clusters/{ref}/etcd", "Ask every member of the etcd of a cluster how it does", a.showEtcd)
	add(a, h, "forfeit-etcd", "POST /clusters/{ref}/etcd/forfeit", "Have another member lead the etcd of a cluster", a.forfeitEtcd)
	add(a, h, "disarm-etcd", "POST /clusters/{ref}/etcd/disarm", "Take back the alarms of the etcd of a cluster", a.disarmEtcd)
	a.snapshotRoutes(h)
	add(a, h, "remove-etcd-member", "POST /clusters/{ref}/etcd/remove", "Remove a dead member from the etcd of a cluster", a.removeEtcdMember)
}

type oneMember struct {
	ByRef
	Body client.EtcdMemberRef
}

func (a *api) showEtcd(ctx context.Context, in *ByRef) (*body[client.Etcd], error) {
	return etcdOf(a.Operations.Etcd.Status(ctx, in.Ref))
}

func (a *api) forfeitEtcd(ctx context.Context, in *oneMember) (*body[client.Etcd], error) {
	return etcdOf(a.Operations.Etcd.ForfeitLeadership(ctx, access.Actor(ctx), in.Ref, in.Body.Member))
}

func (a *api) disarmEtcd(ctx context.Context, in *ByRef) (*body[client.Etcd], error) {
	return etcdOf(a.Operations.Etcd.DisarmAlarms(ctx, access.Actor(ctx), in.Ref))
}

func (a *api) removeEtcdMember(ctx context.Context, in *oneMember) (*body[client.Etcd], error) {
	return etcdOf(a.Operations.Etcd.RemoveMember(ctx, access.Actor(ctx), in.Ref, in.Body.Member))
}

func etcdOf(e etcd.Status, err error) (*body[client.Etcd], error) {
	if err != nil {
		return nil, err
	}
	n := names{}
	for _, s := range e.Servers {
		n[s.ID] = s.Name
	}
	return answer(client.Etcd{
		At: e.At, Problems: e.Problems(), Notes: e.Notes(),
		EtcdHealth: client.EtcdHealth{
			Voters: e.Health.Voters, Running: e.Health.Running, Quorum: e.Health.Quorum, Split: e.Health.Split,
			Members: items(e.Members, func(m etcd.Member) client.EtcdMember {
				out := memberOf(m, n)
				if e.Removable(m) {
					out.Lost = e.Health.Without(m)
				}
				return out
			}).Items,
		},
	}, nil)
}

func memberOf(m etcd.Member, n names) client.EtcdMember {
	return client.EtcdMember{
		ID: strconv.FormatUint(m.ID, 16), Hostname: m.Hostname, Server: n.some(m.Server), Address: m.Address, Leader: m.Leader, Learner: m.Learner,
		State: m.State, SeenBy: m.SeenBy, Missed: m.Missed, Behind: m.Behind, Size: m.Size, InUse: m.InUse, Version: m.Version, Alarms: m.Alarms,
		Problem: m.Problem,
	}
}
