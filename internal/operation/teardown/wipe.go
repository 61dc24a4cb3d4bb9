package teardown

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// restartedKey holds the IDs of the unreachable nodes that were restarted.
const restartedKey workflow.Key[[]string] = "restarted"

// wipeNeed is what a member needs before it can be unassigned.
type wipeNeed int

const (
	needsNothing wipeNeed = iota // it is not installed, is already wiped, or no longer exists
	needsReset
	needsRestart
)

type wipeTarget struct {
	fleet.Server
	need wipeNeed
}

// membersToWipe returns the servers of d.Wipe that are still members.
func (o *clusters) membersToWipe(ctx context.Context, clusterID string, d doomedCluster) ([]fleet.Server, error) {
	members, err := o.members(ctx, clusterID)
	return slices.DeleteFunc(members, func(s fleet.Server) bool { return !containsDoomed(d.Wipe, s) }), err
}

func (o *clusters) probeWipeTargets(ctx context.Context, clusterID string, d doomedCluster) ([]wipeTarget, error) {
	members, err := o.membersToWipe(ctx, clusterID, d)
	if err != nil {
		return nil, err
	}
	targets, errs := make([]wipeTarget, len(members)), make([]error, len(members))
	operation.ForEachParallel(len(members), func(i int) {
		targets[i].Server = members[i]
		targets[i].need, errs[i] = o.findWipeNeed(ctx, members[i])
	})
	return targets, cmp.Or(errs...)
}

// findWipeNeed asks the server first, because a failed install or an import can leave a node that the records do not show.
func (o *clusters) findWipeNeed(ctx context.Context, s fleet.Server) (wipeNeed, error) {
	if _, err := o.runner.BootID(ctx, s); err == nil {
		return needsReset, nil
	}
	mayBeNode := s.IsNode() || s.IsUnadopted()
	if !mayBeNode || !s.MissingAt.IsZero() || o.wiper.IsAlreadyWiped(ctx, operation.Request{Server: s}) {
		return needsNothing, nil
	}
	_, err := operation.QueryPower(ctx, o.runner, s)
	if fleet.KindOf(err) == fleet.NotFound {
		return needsNothing, nil
	}
	return needsRestart, err
}

// checkWipeable refuses a wipe that is known to fail, before anything has changed.
func (o *clusters) checkWipeable(ctx context.Context, c fleet.Cluster, d doomedCluster) error {
	targets, err := o.probeWipeTargets(ctx, c.ID, d)
	for _, t := range targets {
		switch {
		case err != nil:
		case t.need == needsReset:
			err = o.wiper.CheckWipeable(ctx, c, t.Server)
		case t.need == needsRestart && t.Provider == fleet.Manual:
			err = unwipeableError(t.Server, "it is unreachable, and the manager cannot restart it")
		}
	}
	return err
}

func unwipeableError(s fleet.Server, reason string) error {
	return fleet.Errorf(fleet.Refused, "server %s cannot be wiped: %s", s.Name, reason).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("bring it back, and repeat the command. To leave its data on it, power it off and unassign it first: %s",
			fleet.UnassignCommand(s.Ref(), "--force"))
}

// reachNodesToWipe restarts the nodes that are hung or off, and waits for them. It unassigns the servers that need no reset.
func (o *clusters) reachNodesToWipe(ctx context.Context, run *workflow.Run) error {
	d, err := doomedKey.Get(run)
	if err != nil {
		return err
	}
	targets, err := o.probeWipeTargets(ctx, run.Operation().ClusterID, d)
	if err != nil {
		return err
	}

	isUnreachableWorker := func(t wipeTarget) bool { return t.need == needsRestart && t.Assignment.Role == fleet.Worker }
	if slices.ContainsFunc(targets, isUnreachableWorker) {
		if err := o.restartDoomedControlPlanes(ctx, run, d); err != nil {
			return o.WaitIfBusy(err, "the control planes")
		}
	}

	var pause error
	for _, t := range targets {
		switch {
		case t.need == needsNothing:
			run.Log(ctx, "%s does not run as a node, so its disks are left unchanged", t.Name)
			err = o.releaseWiped(ctx, run, t.Server)
		case t.need == needsRestart && o.Now().Sub(run.StepStarted()) > o.runner.PacedTimeout(bootTimeout):
			err = unwipeableError(t.Server, "its Talos API is unreachable, or rejects the cluster's credentials")
		case t.need == needsRestart:
			err = o.restartOnce(ctx, run, t.Server)
			pause = o.Wait("Talos on "+t.Name+" to respond", restartPollInterval) // each look calls the provider
		case !t.IsNode(): // a reset is verified only for a node
			err = o.Store.SetState(ctx, t.ID, t.State, fleet.Configured)
		}
		if err != nil {
			return o.WaitIfBusy(err, "server "+t.Name)
		}
	}
	return pause
}

// restartDoomedControlPlanes restarts the unreachable control planes that are deleted later. A restarted worker needs
// one to issue its Talos API certificate.
func (o *clusters) restartDoomedControlPlanes(ctx context.Context, run *workflow.Run, d doomedCluster) error {
	members, err := o.members(ctx, run.Operation().ClusterID)
	for _, s := range members {
		if s.Assignment.Role != fleet.ControlPlane || !containsDoomed(d.Servers, s) || o.runner.IsDeletedAtProvider(ctx, s) {
			continue
		}
		if err := o.restartOnce(ctx, run, s); err != nil {
			return err
		}
	}
	return err
}

// restartOnce leaves a server alone if any Talos answers on it: it may be starting, or belong to another cluster by now.
func (o *clusters) restartOnce(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	restarted, err := restartedKey.Get(run)
	if err != nil {
		return err
	}
	if slices.Contains(restarted, s.ID) || o.runner.Prober.Talos(ctx, s).Err == nil {
		return nil
	}
	driver, err := o.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return err
	}
	offered, err := driver.AvailableResets(ctx, s.ProviderID)
	if err != nil {
		return err
	}
	kind := operation.ChooseForcedReset(offered)
	if kind == "" {
		return unwipeableError(s, "it is unreachable, and its provider offers no restart")
	}
	// It is recorded afterwards: a second restart after a crash does no harm to a node that is about to be wiped.
	if err := operation.SendReset(ctx, o.runner, run, s, driver, kind); err != nil {
		return err
	}
	return restartedKey.Set(ctx, run, append(restarted, s.ID))
}

// wipeNodes resets and unassigns all workers at once, and then the control planes one by one.
func (o *clusters) wipeNodes(ctx context.Context, run *workflow.Run) error {
	d, err := doomedKey.Get(run)
	if err != nil {
		return err
	}
	left, err := o.membersToWipe(ctx, run.Operation().ClusterID, d)
	if err != nil || len(left) == 0 {
		return err
	}
	batch := slices.DeleteFunc(slices.Clone(left), func(s fleet.Server) bool { return s.Assignment.Role == fleet.ControlPlane })
	if len(batch) == 0 {
		batch = left[len(left)-1:] // the first one usually is the endpoint
	}

	for _, s := range batch {
		reset, err := operation.EnsureChild(ctx, o.runner, run, finalResetRequest(s), s.Name)
		if err == nil && reset.State == fleet.Succeeded {
			err = o.releaseWiped(ctx, run, s)
		}
		if err != nil {
			return err
		}
	}
	return o.Wait("the reset of "+batch[0].Name, operation.ChildPollInterval)
}

func (o *clusters) releaseWiped(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	err := manage.ReleaseServer(ctx, o.layers, run.Operation().Actor, s.ID, time.Time{})
	if err == nil {
		run.Log(ctx, "%s is unassigned", s.Name)
	}
	return o.WaitIfBusy(err, "the record of "+s.Name)
}
