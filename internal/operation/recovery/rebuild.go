package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// resumeKey is set while the stopped installs of named servers may be continued once.
const resumeKey workflow.Key[bool] = "resume installs"

// resumeInstalls lets the stopped orders and installs of new servers continue once.
func resumeInstalls(ctx context.Context, run *workflow.Run) error {
	return errors.Join(resumeKey.Set(ctx, run, true), cloud.ResumeOrdersKey.Set(ctx, run, true))
}

// fence takes the lost servers out of the cluster, and makes it wait for a snapshot. It precedes every purchase.
func (rc *recoverer) fence(ctx context.Context, t task) error {
	if err := rc.runner.LockControlPlane(ctx, t.run, t.Cluster); err != nil {
		return err
	}
	if err := rc.checkStillGone(ctx, t); err != nil {
		return err
	}
	if err := rc.takeOwnership(ctx, t.run, t.Cluster, ownershipTerms(t.Rebuild.Inherited)); err != nil {
		return err
	}
	// A record from files has never run. Unmarked, its first control plane would start an empty etcd.
	if err := rc.Store.MarkBootstrapped(ctx, t.Cluster.ID, rc.Now()); err != nil {
		return err
	}
	c, err := rc.Store.Cluster(ctx, t.Cluster.ID)
	if err != nil {
		return err
	}
	if err := rc.Store.SetRebuilding(ctx, c, true); err != nil {
		return err
	}
	if err := rc.moveEndpoint(ctx, t, c); err != nil { // first, because only the lost servers' records show that it must
		return err
	}
	for _, l := range t.Rebuild.Lost {
		if err := rc.release(ctx, t, l); err != nil {
			return rc.WaitIfBusy(err, "another change to "+l.Name+" to finish")
		}
	}
	if err := rc.runner.Etcd.RecordMembers(ctx, c.ID, etcd.View{}); err != nil { // the firewall admits their addresses
		return err
	}
	return rc.markDown(ctx, t)
}

// checkStillGone refuses to continue once a lost server is back, and waits while nobody can tell.
func (rc *recoverer) checkStillGone(ctx context.Context, t task) error {
	for _, l := range t.Rebuild.Lost {
		s, err := rc.Store.Server(ctx, l.ID)
		if l.IsDeleted || fleet.KindOf(err) == fleet.NotFound || l.Reinstall && s.State != fleet.Known && !s.IsLost() && t.isFenced() {
			continue
		}
		if err != nil {
			return err
		}
		power, err := operation.PowerOf(ctx, rc.runner, s)
		if err == nil && power == fleet.PowerOff {
			continue
		}
		login := rc.tryLogin(ctx, t.Cluster, s)
		providerIsSilent := err != nil && fleet.KindOf(err) != fleet.NotFound
		if providerIsSilent && login == fleet.ProbeUnknown {
			return rc.WaitAtMost("the provider to confirm that "+s.Name+" is still off", pollInterval, readyTimeout).
				WithHint("when it responds (%s): %s", err, operation.RetryCommand(t.run))
		}
		isUnproven := login == fleet.ProbeUnknown && power == fleet.PowerOn && !l.Reinstall
		if isInstalling := l.Reinstall && s.State == fleet.Installing; isUnproven || login == fleet.ProbeYes && !isInstalling {
			return fleet.Errorf(fleet.Refused, "%s was given up as lost, but is running again", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeLost, Servers: []string{s.Name}}).
				WithHint("%s. Then: %s", operation.SwitchOffHint(s), operation.RetryCommand(t.run))
		}
	}
	return rc.checkEndpointIsSilent(ctx, t.Cluster)
}

func (t task) isFenced() bool { return t.run.Operation().Step == addStep }

func (rc *recoverer) moveEndpoint(ctx context.Context, t task, c fleet.Cluster) error {
	next := c
	if t.Rebuild.UnlinkBalancer {
		next.LoadBalancer, next.Cloud.Balancer = "", fleet.CloudLink{}
	}
	if to := t.Rebuild.Endpoint; to != "" && to != c.Endpoint {
		next.Endpoint, next.Issuer = to, c.NextIssuer()
	}
	return rc.Store.PatchCluster(ctx, c, next)
}

// release takes a lost server out of the load balancer and the cluster. One that is installed again keeps its settings.
func (rc *recoverer) release(ctx context.Context, t task, l lostServer) error {
	s, err := rc.Store.Server(ctx, l.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	if s.Assignment.Assigned() && s.Assignment.ClusterID != t.Cluster.ID {
		return operation.CheckSameCluster(t.run.Operation(), s)
	}
	if err := rc.removeTarget(ctx, t, s); err != nil {
		return err
	}
	loss := fleet.LostRecord{At: rc.Now(), ClusterID: t.Cluster.ID, Role: l.Role, Hostname: l.Hostname}
	if l.Reinstall {
		return errors.Join(rc.Store.SetLost(ctx, s.ID, loss), rc.runner.SetServerState(ctx, s, fleet.Known))
	}

	if err := rc.runner.RecordNodeLeft(ctx, t.Cluster.ID, l.Hostname); err != nil {
		return err
	}
	order, err := cloudproject.OrderOfServer(ctx, rc.Store, s)
	if err == nil && l.IsDeleted && order.ID != "" {
		err = cloudproject.CloseOrder(ctx, rc.Store, t.Actor, order.ID, rc.Now(), s.Name+" no longer exists at Hetzner")
	} else if err == nil { // an unfinished order would install it again
		err = rc.MoveOrder(ctx, order.ID, fleet.OrderJoined, fleet.OrderCreated)
	}
	if err != nil {
		return err
	}
	if err := manage.ReleaseServer(ctx, rc.runner.Layers, t.Actor, s.ID, rc.Now()); err != nil {
		return err
	}
	t.run.Log(ctx, "%s has left the cluster", s.Name)
	if l.IsDeleted {
		return rc.ForgetServer(ctx, t.run, s.ID, s.Name)
	}
	return rc.Store.SetLost(ctx, s.ID, loss)
}

// removeTarget does not go by the manager's record of the targets, which a new manager lacks.
func (rc *recoverer) removeTarget(ctx context.Context, t task, s fleet.Server) error {
	link := t.Cluster.Cloud.Balancer
	if link.ID == "" || t.Rebuild.UnlinkBalancer {
		return nil
	}
	driver, err := rc.runner.NetworkDriver(ctx, link.AccountID)
	if err != nil {
		return err
	}
	balancer, err := driver.LoadBalancer(ctx, link.ID)
	for _, target := range balancer.Targets {
		isServer := s.Provider == fleet.HetznerCloud && target.ProviderID == s.ProviderID
		if err == nil && target.Selector == "" && (isServer || target.IP != "" && s.HasAddress(target.IP)) {
			err = driver.RemoveTarget(ctx, link.ID, target.TargetAddress)
		}
	}
	return err
}

// markDown keeps the firewall's update from waiting for workers that are down. Only Kubernetes would have told.
func (rc *recoverer) markDown(ctx context.Context, t task) error {
	workers, err := rc.Store.Servers(ctx, store.ServerFilter{
		ClusterID: t.Cluster.ID, Role: fleet.Worker, States: []fleet.State{fleet.Ready}, IncludeMissing: true, WithoutFacts: true,
	})
	for _, s := range workers {
		if err == nil && slices.Contains(t.Down, s.Hostname()) {
			err = rc.runner.SetServerState(ctx, s, fleet.Unhealthy)
		}
	}
	return err
}

// addControlPlanes returns nil once one new control plane can start etcd. The others join when they are installed.
func (rc *recoverer) addControlPlanes(ctx context.Context, t task) error {
	switch isRebuilding, err := rc.Store.IsRebuilding(ctx, t.Cluster); {
	case err != nil:
		return err
	case !isRebuilding:
		return fleet.Errorf(fleet.Refused, "nothing was restored: an old control plane of %s was adopted again", t.Cluster.Name).
			WithHint("see whether the cluster recovers: %s", fleet.Command("cluster health", t.Cluster.Name))
	}
	if len(t.Rebuild.Named) > 0 {
		if _, err := rc.Assignments.AssignServers(ctx, t.Actor, assignRequest(t.Cluster, t.Rebuild.Named, false)); err != nil {
			return err
		}
	}
	pending := rc.awaitControlPlanes(ctx, t)
	isChosen, err := rc.Clusters.ChooseFirstMember(ctx, t.run, t.Rebuild.SnapshotID)
	switch {
	case err != nil:
		return err
	case isChosen:
		return rc.checkStillGone(ctx, t)
	case pending != nil:
		return pending
	}
	return rc.WaitAtMost("a new control plane to be ready for the snapshot", pollInterval, readyTimeout).
		WithHint("check them: %s. Then: %s", fleet.Command("cluster health", t.Cluster.Name), operation.RetryCommand(t.run))
}

// awaitControlPlanes orders and installs the new control planes, and returns nil once all have joined.
func (rc *recoverer) awaitControlPlanes(ctx context.Context, t task) error {
	other := recoverCommand(t.request, func(o *verb.RecoverOptions) { o.Type, o.Location = "TYPE", "LOCATION" })
	if !t.isFenced() {
		other = clusterspec.Command(t.Cluster.Name, "--type", "TYPE", "--location", "LOCATION")
	}
	results := []error{rc.Orders.Fill(ctx, t.run, t.Rebuild.ControlPlanes, fleet.Advicef("%s", other))}
	resume, err := resumeKey.Get(t.run)
	if err != nil {
		return err
	}
	for _, id := range t.Rebuild.Named {
		results = append(results, rc.install(ctx, t, id, resume))
	}
	if resume {
		results = append(results, resumeKey.Delete(ctx, t.run))
	}
	return cmp.Or(slices.Concat(lists.Filter(results, isPause), results)...) // a failure waits for the others
}

func isPause(err error) bool {
	_, is := errors.AsType[*workflow.Pause](err)
	return is
}

// install returns nil once a named server has joined. It continues the install that an earlier recovery has started.
func (rc *recoverer) install(ctx context.Context, t task, id string, resume bool) error {
	s, err := rc.Store.Server(ctx, id)
	if err != nil {
		return err
	}
	op, err := rc.findInstall(ctx, t, s)
	switch {
	case err != nil:
		return err
	case op.ID == "" && s.IsNode(), op.State == fleet.Succeeded:
		return nil
	case op.ID == "":
		_, err = t.run.StartChild(ctx, workflow.Request{
			Kind: verb.Install.Kind, Key: s.ID, ServerID: s.ID, ClusterID: t.Cluster.ID,
			Input: operation.HeldInstall{Delivery: fleet.DefaultDelivery(rc.runner.URL, s)},
		})
	case op.State == fleet.Asking:
		return rc.Wait("your input on "+s.Name, operation.ChildPollInterval).
			WithNote("Its install needs input: " + fleet.Command("operation show", op.ID).Command)
	case op.State.IsFinal() && resume:
		err = rc.runner.Retry(ctx, t.Actor, op.ID)
	case op.State.IsFinal():
		return fleet.Errorf(fleet.Refused, "the install of %s %s", s.Name, operation.DescribeOutcome(op)).WithCause(op.Cause).
			WithHint("see why: %s. Then continue: %s", fleet.Command("operation show", op.ID), operation.RetryCommand(t.run))
	}
	if err != nil {
		return rc.WaitIfBusy(err, "another operation on "+s.Name+" to finish")
	}
	return rc.Wait(s.Name+" to be installed", pollInterval)
}

// findInstall returns the install of a named server in this recovery or an unfinished one, or the zero value.
func (rc *recoverer) findInstall(ctx context.Context, t task, s fleet.Server) (fleet.Operation, error) {
	filter := store.OperationFilter{ServerID: s.ID, ClusterID: t.Cluster.ID, Kind: verb.Install.Kind, Limit: 1}
	last, err := rc.Store.Operations(ctx, filter)
	if len(last) == 0 {
		return fleet.Operation{}, err
	}
	startsOver := slices.ContainsFunc(t.Rebuild.Lost, func(l lostServer) bool { return l.ID == s.ID }) || s.State == fleet.Known
	if startsOver && last[0].ParentID != t.run.ID() {
		return fleet.Operation{}, nil
	}
	return last[0], nil
}

// deleteLost deletes the lost servers that the plan has named, unless somebody has put one to use since.
func (rc *recoverer) deleteLost(ctx context.Context, t task) error {
	for _, l := range lists.Filter(t.Rebuild.Lost, func(l lostServer) bool { return !l.IsDeleted && !l.Reinstall }) {
		s, err := rc.Store.Server(ctx, l.ID)
		if fleet.KindOf(err) == fleet.NotFound {
			continue
		}
		if err != nil {
			return err
		}
		own, err := rc.OwnershipOf(ctx, s)
		switch isUnused := own.Gone || own.Listed.Power == fleet.PowerOff && !s.Assignment.Assigned(); {
		case err != nil:
			return err
		case own.Listed.Power == fleet.PowerOn && s.IsLost():
			t.run.Warn(ctx, "%s is running again, with the old etcd data. %s", s.Name, fleet.Capitalize(operation.SwitchOffHint(s).Text))
			t.run.SetOutcome("Recovered, a lost server is running")
			continue
		case !own.Ours:
			t.run.Warn(ctx, "%s keeps its disks, and must never boot from them. Reinstall it, or cancel it at its provider", s.Name)
			continue
		case !l.DeleteAfter || !isUnused:
			t.run.Warn(ctx, "%s keeps its disk, and is still billed. To delete it: %s", s.Name, fleet.Command("server destroy", s.Ref()))
			continue
		}
		if err := rc.DeleteOrdered(ctx, t.run, own.Order.ID, func(teardown.Ownership) error { return nil }); err != nil {
			return err
		}
		if err := rc.ForgetServer(ctx, t.run, s.ID, s.Name); err != nil {
			return err
		}
	}
	return nil
}
