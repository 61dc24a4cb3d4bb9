package api

import (
	"context"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

func (a *api) etcdRoutes(h huma.API) {
	addRoute(a, h, "show-etcd", "GET /clusters/{ref}/etcd", "Show the status of every etcd member of a cluster", a.showEtcd)
	addRoute(a, h, "forfeit-etcd", "POST /clusters/{ref}/etcd/forfeit", "Transfer etcd leadership to another member", a.forfeitEtcdLeadership)
	addRoute(a, h, "disarm-etcd", "POST /clusters/{ref}/etcd/disarm", "Clear the etcd alarms of a cluster", a.disarmEtcdAlarms)
	a.snapshotRoutes(h)
	addRoute(a, h, "remove-etcd-member", "POST /clusters/{ref}/etcd/remove", "Remove a failed etcd member", a.removeEtcdMember)
}

type etcdMemberInput struct {
	ByRef
	Body client.EtcdMemberRef
}

func (a *api) showEtcd(ctx context.Context, in *ByRef) (*body[client.Etcd], error) {
	return etcdResponse(a.Operations.Etcd.Status(ctx, in.Ref))
}

func (a *api) forfeitEtcdLeadership(ctx context.Context, in *etcdMemberInput) (*body[client.Etcd], error) {
	return etcdResponse(a.Operations.Etcd.ForfeitLeadership(ctx, access.Actor(ctx), in.Ref, in.Body.Member))
}

func (a *api) disarmEtcdAlarms(ctx context.Context, in *ByRef) (*body[client.Etcd], error) {
	return etcdResponse(a.Operations.Etcd.DisarmAlarms(ctx, access.Actor(ctx), in.Ref))
}

func (a *api) removeEtcdMember(ctx context.Context, in *etcdMemberInput) (*body[client.Etcd], error) {
	return etcdResponse(a.Operations.Etcd.RemoveMember(ctx, access.Actor(ctx), in.Ref, in.Body.Member))
}

func etcdResponse(e etcd.Status, err error) (*body[client.Etcd], error) {
	if err != nil {
		return nil, err
	}
	n := names{}
	for _, s := range e.Servers {
		n[s.ID] = s.Name
	}
	return respond(client.Etcd{
		At: e.At, Problems: e.Problems(), Notes: e.Notes(),
		EtcdHealth: client.EtcdHealth{
			Voters: e.Health.Voters, Running: e.Health.Running, Quorum: e.Health.Quorum, Split: e.Health.Split,
			Members: toList(e.Members, func(m etcd.Member) client.EtcdMember {
				out := toEtcdMember(m, n)
				if e.LooksRemovable(m) {
					out.Lost = e.Health.DescribeRemoval(m)
				}
				return out
			}).Items,
		},
	}, nil)
}

func toEtcdMember(m etcd.Member, n names) client.EtcdMember {
	return client.EtcdMember{
		ID: strconv.FormatUint(m.ID, 16), Hostname: m.Hostname, Server: n.optionalRef(m.ServerID), Address: m.Address, Leader: m.Leader, Learner: m.Learner,
		State: m.State, SeenBy: m.SeenBy, Missed: m.NotSeenBy, Behind: m.Behind, Size: m.Size, InUse: m.InUse, Version: m.Version, Alarms: m.Alarms,
		Problem: m.Problem,
	}
}
