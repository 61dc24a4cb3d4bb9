package cloud

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// maxProviderLooks limits the silent members that one check looks up at the provider, so that an outage does not use up the budget.
	maxProviderLooks = 3
	// aftermath is how long after an operation has stopped the silence of its node is taken for its doing.
	aftermath = 15 * time.Minute

	heldByOperation = "has an active operation"
)

// loadGroup returns the facts that the records have.
func (o *Operations) loadGroup(ctx context.Context, id string) (f groupFacts, err error) {
	f = groupFacts{now: o.Now(), startedAt: o.startedAt, pace: o.Pace}
	if f.group, err = o.Store.WorkerGroup(ctx, id); err != nil {
		return f, err
	}
	if f.cluster, err = o.Store.Cluster(ctx, f.group.ClusterID); err != nil {
		return f, err
	}
	if f.orders, err = o.Store.Orders(ctx, store.OrderFilter{GroupID: id}); err != nil {
		return f, err
	}
	if f.detached, err = manage.LoadDetachedMembers(ctx, o.Store, f.group); err != nil {
		return f, err
	}
	members, err := manage.LoadGroupMembers(ctx, o.Store, f.group)
	for _, m := range members {
		f.members = append(f.members, memberFacts{GroupMember: m, isDeleted: m.Order.State == fleet.OrderGone})
	}
	return f, err
}

// lookAtGroup adds what the cluster and the provider say. A group whose members are well costs no call.
func (o *Operations) lookAtGroup(ctx context.Context, f *groupFacts) error {
	isSuspect := func(m memberFacts) bool {
		return m.State == client.MemberNotReady || m.State == client.MemberFailed || m.isDeleted && !f.group.IsRemoving(m.ID)
	}
	if !slices.ContainsFunc(f.members, isSuspect) && !f.rollMayAdvance() {
		return nil
	}
	report, err := health.Inspect(ctx, o.Runner, f.cluster.ID)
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
			o.lookAtProvider(ctx, m)
		}
		if m.isDeleted { // another server may have its address by now
			m.isSilent = m.isSilent || m.isDown
		}
		m.presentsCertificate = m.isOn && o.Prober.Talos(ctx, m.Server).Err == nil
		if err := o.lookForPeople(ctx, m); err != nil {
			return err
		}
	}
	return o.lookAtOperations(ctx, f)
}

// addReport sets what follows from a report. A node that was not queried counts as neither well nor silent.
func (f *groupFacts) addReport(report health.ClusterReport) {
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
				m.heldBy = "is cordoned"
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

// lookAtProvider takes only a 404 for the server's ID as its deletion. After any other error, nothing is known.
func (o *Operations) lookAtProvider(ctx context.Context, m *memberFacts) {
	driver, err := o.Drivers.Driver(ctx, m.Server.AccountID)
	if err != nil {
		return
	}
	s, err := driver.Server(ctx, m.Server.ProviderID)
	m.isDeleted, m.isOn = fleet.KindOf(err) == fleet.NotFound, err == nil && s.Power == fleet.PowerOn && !s.Locked
	if err == nil && s.Power == fleet.PowerOff {
		m.heldBy = "is powered off"
	}
}

// lookForPeople finds out whether somebody works on a member, or has left it as it is.
func (o *Operations) lookForPeople(ctx context.Context, m *memberFacts) error {
	latest, err := o.Store.LatestOperations(ctx, m.Server.ID)
	if m.isDeleted {
		m.heldBy = ""
	}
	switch op := latest[m.Server.ID]; {
	case op != nil && (!op.State.IsFinal() || op.State == fleet.Cancelled && op.Kind == verb.DestructionVerb().Kind && m.State != client.MemberNotReady):
		m.heldBy = heldByOperation
	case m.isDeleted || m.State == client.MemberFailed:
		m.isRegistryBlocked = op != nil && op.Cause.Code == fleet.CodeRegistryBlocked
	case op != nil && op.State != fleet.Succeeded && m.Server.StateSince.Before(op.FinishedAt.Add(o.Paced(aftermath))):
		m.heldBy = "has an unfinished operation"
	case m.isOn && o.Prober.SSH(ctx, m.Server) == nil:
		m.heldBy = "runs a rescue system, or another system with SSH"
	}
	return err
}

func (o *Operations) lookAtOperations(ctx context.Context, f *groupFacts) error {
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: f.cluster.ID, Active: true, WholeCluster: true})
	if err != nil {
		return err
	}
	harmless := []string{verb.ReplaceWorker.Kind, verb.Order.Kind, verb.Request.Kind}
	f.isBusy = slices.ContainsFunc(active, func(op fleet.Operation) bool {
		return !slices.Contains(harmless, op.Kind) && !verb.ByKind(op.Kind).ReadOnly
	})

	last, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: f.cluster.ID, Kind: verb.ReplaceWorker.Kind, Limit: 1})
	if len(last) > 0 {
		f.replacement = last[0]
	}
	return err
}

// assessRemoval returns the effect of deleting a server now.
func (o *Operations) assessRemoval(ctx context.Context, s fleet.Server) (kube.Impact, error) {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return kube.Impact{}, err
	}
	snapshot, err := operation.Workloads{Runner: o.Runner}.DrainSnapshot(ctx, c)
	if err != nil {
		return kube.Impact{}, err
	}
	return snapshot.Assess(kube.Stop{Node: s.Hostname(), Fate: kube.Leaves}), nil
}
