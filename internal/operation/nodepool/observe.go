package nodepool

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// maxProviderLooks limits the silent members that one check looks up at the provider, so that an outage does not use up the budget.
	maxProviderLooks = 3
	// settlingTime is how long after an operation has stopped the silence of its node is taken for its doing.
	settlingTime = 15 * time.Minute
)

// load returns the facts that the records have.
func (ps *Pools) load(ctx context.Context, id string) (f facts, err error) {
	f = facts{now: ps.Now(), startedAt: ps.startedAt, pace: ps.Pace}
	if f.group, err = ps.Store.WorkerGroup(ctx, id); err != nil {
		return f, err
	}
	if f.cluster, err = ps.Store.Cluster(ctx, f.group.ClusterID); err != nil {
		return f, err
	}
	if f.orders, err = ps.Store.Orders(ctx, store.OrderFilter{GroupID: id}); err != nil {
		return f, err
	}
	if f.detached, err = loadDetachedMembers(ctx, ps.Store, f.group); err != nil {
		return f, err
	}
	members, err := LoadMembers(ctx, ps.Store, f.group)
	for _, m := range members {
		f.members = append(f.members, memberFacts{Member: m, isDeleted: m.Order.State == fleet.OrderGone})
	}
	return f, err
}

// observe adds what the cluster and the provider say. A pool whose members are well costs no call.
func (ps *Pools) observe(ctx context.Context, f *facts) error {
	isSuspect := func(m memberFacts) bool {
		return m.State == client.MemberNotReady || m.State == client.MemberFailed || m.isDeleted && !f.group.IsRemoving(m.ID)
	}
	if !slices.ContainsFunc(f.members, isSuspect) && !f.rollMayAdvance() {
		return nil
	}
	report, err := ps.Inspect(ctx, f.cluster.ID)
	if err != nil {
		return err
	}
	f.addReport(report)

	looks := 0
	for i := range f.members {
		m := &f.members[i]
		if !isSuspect(*m) || m.Server.ID == "" {
			continue
		}
		if m.isDown && m.Server.IsNode() && f.seesCluster && !m.isDeleted && looks < maxProviderLooks {
			looks++
			ps.observeProvider(ctx, m)
		}
		if m.isDeleted { // another server may have its address by now
			m.isSilent = m.isSilent || m.isDown
		}
		m.presentsCertificate = m.isOn && ps.Prober.Talos(ctx, m.Server).Err == nil
		if err := ps.observeUsers(ctx, m); err != nil {
			return err
		}
	}
	return ps.observeOperations(ctx, f)
}

// addReport sets what follows from a report. A node that was not queried counts as neither well nor silent.
func (f *facts) addReport(report health.ClusterReport) {
	nodes := lists.KeyBy(report.Kubernetes.Nodes, func(n health.KubeNode) string { return n.Name })

	f.seesCluster = report.Kubernetes.Problem == ""
	for _, n := range report.Nodes {
		node := nodes[n.Server.Hostname()]
		isDown := report.Kubernetes.Problem == "" && !node.Ready && !node.AwaitsCNI()
		i := slices.IndexFunc(f.members, func(m memberFacts) bool { return m.Server.ID == n.Server.ID })
		switch {
		case n.Server.Assignment.Role == fleet.ControlPlane:
			f.seesCluster = f.seesCluster && node.Ready && n.Problem == ""
		case i < 0 && !node.Ready && n.Server.Power != fleet.PowerOff && n.Server.MissingAt.IsZero():
			f.othersDown = append(f.othersDown, n.Server.Name)
		case i >= 0:
			m := &f.members[i]
			m.isSilent = isDown && n.Problem != "" && !n.Skipped
			if m.State == client.MemberReady && isDown { // the record lags
				m.State = client.MemberNotReady
			}
			if node.Cordoned {
				m.heldBy = cordoned
			}
		}
	}
	for i := range f.members {
		m := &f.members[i]
		node, isListed := nodes[cmp.Or(m.Server.Hostname(), m.Name)]
		m.isListed, m.isDown = isListed, report.Kubernetes.Problem == "" && !node.Ready && !node.AwaitsCNI()
		if m.isDeleted && !m.Server.IsNode() { // it has no node that could answer
			m.isSilent = true
		}
	}
}

// observeProvider takes only a 404 for the server's ID as its deletion. After any other error, nothing is known.
func (ps *Pools) observeProvider(ctx context.Context, m *memberFacts) {
	driver, err := ps.Drivers.Driver(ctx, m.Server.AccountID)
	if err != nil {
		return
	}
	s, err := driver.Server(ctx, m.Server.ProviderID)
	m.isDeleted, m.isOn = fleet.KindOf(err) == fleet.NotFound, err == nil && s.Power == fleet.PowerOn && !s.Locked
	if err == nil && s.Power == fleet.PowerOff {
		m.heldBy = poweredOff
	}
}

// observeUsers finds out whether somebody works on a member, or has left it as it is.
func (ps *Pools) observeUsers(ctx context.Context, m *memberFacts) error {
	latest, err := ps.Store.LatestOperations(ctx, m.Server.ID)
	if m.isDeleted {
		m.heldBy = untouched
	}
	switch op := latest[m.Server.ID]; {
	case op != nil && (!op.State.IsFinal() || op.State == fleet.Cancelled && op.Kind == verb.DestructionVerb().Kind && m.State != client.MemberNotReady):
		m.heldBy = activeOperation
	case m.isDeleted || m.State == client.MemberFailed:
		m.isRegistryBlocked = op != nil && op.Cause.Code == fleet.CodeRegistryBlocked
	case op != nil && op.State != fleet.Succeeded && m.Server.StateSince.Before(op.FinishedAt.Add(ps.Paced(settlingTime))):
		m.heldBy = unfinishedOperation
	case m.isOn && ps.Prober.SSH(ctx, m.Server) == nil:
		m.heldBy = otherSystem
	}
	return err
}

func (ps *Pools) observeOperations(ctx context.Context, f *facts) error {
	active, err := ps.Store.Operations(ctx, store.OperationFilter{ClusterID: f.cluster.ID, Active: true, WholeCluster: true})
	if err != nil {
		return err
	}
	harmless := []string{verb.ReplaceWorker.Kind, verb.Order.Kind, verb.Request.Kind}
	f.isBusy = slices.ContainsFunc(active, func(op fleet.Operation) bool {
		return !slices.Contains(harmless, op.Kind) && !verb.ByKind(op.Kind).ReadOnly
	})

	last, err := ps.Store.Operations(ctx, store.OperationFilter{ClusterID: f.cluster.ID, Kind: verb.ReplaceWorker.Kind, Limit: 1})
	if len(last) > 0 {
		f.replacement = last[0]
	}
	return err
}

// assessRemoval returns the effect of deleting a server now.
func (ps *Pools) assessRemoval(ctx context.Context, s fleet.Server) (kube.Impact, error) {
	c, err := ps.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return kube.Impact{}, err
	}
	snapshot, err := ps.Workloads.DrainSnapshot(ctx, c)
	if err != nil {
		return kube.Impact{}, err
	}
	return snapshot.Assess(kube.Stop{Node: s.Hostname(), Fate: kube.Leaves}), nil
}
