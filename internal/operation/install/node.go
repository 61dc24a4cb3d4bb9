package install

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/privatelink"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// bootstrapWaitTimeout is long because control planes may be installed after this server, and may wait for restart budgets.
const bootstrapWaitTimeout = 24 * time.Hour

// waitForBootstrap has a worker wait until its cluster is bootstrapped, because it gets its API certificate from a control plane
// (trustd). The node's own timeout starts only after that.
func (o *Operations) waitForBootstrap(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.Role == fleet.ControlPlane {
		return nil
	}

	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() {
		return err
	}
	all, err := o.LastBootstrap(ctx, cluster.ID)
	if err != nil {
		return err
	}

	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.Known)
	if err != nil {
		return err
	}

	what := "a control plane of " + cluster.Name + " to be installed: its bootstrap was not started"
	switch {
	case slices.ContainsFunc(planes, func(p fleet.Server) bool { return p.IsUnadopted() }):
		what = fmt.Sprintf("the running control planes of %s to be adopted: %s", cluster.Name, fleet.Command("cluster adopt", cluster.Name))
	case len(all) > 0 && all[0].State.IsFinal():
		what = "the bootstrap of " + cluster.Name + ", which has " + string(all[0].State) + ": talos-manager operation retry " + all[0].ID
	case len(all) > 0:
		what = "the bootstrap of " + cluster.Name + ", operation " + all[0].ID
	}
	return o.Wait(what, operation.NodePollInterval).WithTimeout(bootstrapWaitTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("install a control plane: %s. Then: %s", fleet.Command("server install", fleet.NamePlaceholder), operation.RetryCommand(run))
}

const (
	nodePollInterval = 2 * time.Second
	nodeStartTimeout = 20 * time.Minute
)

// verifyInstalledNode waits for the node to answer and checks that it is the machine and the Talos that were installed.
func (o *Operations) verifyInstalledNode(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()

	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	err = o.Prober.Query(ctx, func(ctx context.Context) error { return o.verifyAndRecordNode(ctx, run, node, s, state) })
	if err == nil {
		if err := o.Store.RevokeConfigCode(ctx, s.ID); err != nil { // its one-time code has served its purpose
			return err
		}
		if standalone, err := patches.StandaloneKey.Get(run); standalone || err != nil { // it is no node yet
			return err
		}
		if err := o.syncEndpoint(ctx, run, s); err != nil {
			return err
		}
		return o.SetServerState(ctx, s, fleet.Configured)
	}

	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	if err := o.liftLimitIfLockedOut(ctx, run, s); err != nil {
		return err
	}
	if resent, err := o.resendLostConfig(ctx, run, s); resent || err != nil {
		return err
	}

	hint, code := fleet.Advicef("it fetched its config, but port 50000 is unreachable: %v", err), fleet.CodeTalosUnreachable
	if configCode, err := o.Store.ConfigCodeOfServer(ctx, s.ID); err == nil && configCode.FetchesExhausted() {
		hint = fleet.Advicef("it fetched its config twice, so it cannot use it. Either a Talos version other than %s boots, perhaps from another disk, or it rejects the config: check its screen. Fix that; then %s issues a new one-time code", state.TalosVersion, operation.RetryCommand(run))
		code = fleet.CodeConfigRefused
	}
	return o.WaitAtMost("Talos on "+s.Name+" to respond with the cluster's certificates", nodePollInterval, nodeStartTimeout).
		WithCause(fleet.Cause{Code: code, Address: s.Address()}).WithHint("%s", hint)
}

// syncEndpoint updates the node if its cluster's endpoint changed after the node got its config.
func (o *Operations) syncEndpoint(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	changed, err := o.clusters.ApplyEndpoint(ctx, &cluster, s)
	if err != nil {
		run.Warn(ctx, "cannot verify that the node has the endpoint %s: %v", cluster.Endpoint, err)
		run.SetOutcome("Installed, endpoint not verified")
	} else if changed {
		run.Log(ctx, "the endpoint changed during the install: the node now has %s", cluster.Endpoint)
	}
	return nil
}

// resendLostConfig pushes the config again to a machine that is back in maintenance mode, perhaps after a power loss while Talos
// installed itself. With pull delivery it does nothing: the machine fetches the config again, and no other machine may get it.
func (o *Operations) resendLostConfig(ctx context.Context, run *workflow.Run, s fleet.Server) (resent bool, err error) {
	if delivery, err := o.deliveryMethod(run); err != nil || delivery != fleet.Push {
		return false, err
	}
	p, err := pushKey.Get(run)
	if err != nil || o.Now().Sub(p.SendingAt) < o.Paced(pushAcceptedAfter) {
		return false, err
	}

	probe := o.Prober.Talos(ctx, s)
	if probe.Configured || probe.Err != nil {
		return false, nil
	}
	if p.LostAt.IsZero() {
		p.LostAt = o.Now()
		if err := pushKey.Set(ctx, run, p); err != nil {
			return false, err
		}
	}

	if err := o.verifyMaintenanceMachine(ctx, run, s, probe.Fingerprint, p.LostAt); err != nil { // its certificate has changed
		return false, err
	}
	run.Warn(ctx, "%s is in maintenance mode without its config: it may have lost power during the install. Sending the config again", s.Name)
	if err := pushKey.Set(ctx, run, pushState{FirstSeenAt: o.Now(), Fingerprint: probe.Fingerprint}); err != nil {
		return false, err
	}

	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return false, err
	}
	if err := o.pushConfig(ctx, run, s, driver); err != nil {
		return false, err
	}
	return true, o.Wait("Talos on "+s.Name+" to respond with the cluster's certificates", nodePollInterval)
}

func (o *Operations) verifyAndRecordNode(ctx context.Context, run *workflow.Run, node *talos.Node, s fleet.Server, state installState) error {
	version, err := node.Version(ctx)
	if err != nil {
		return err
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	switch {
	case state.KeepsTalos, state.LegacyInstaller != "": // it is upgraded later
	case !state.isPlannedVersion(version.Tag) && boot.MaintenanceFingerprint != "":
		return fleet.Errorf(fleet.Unavailable, "it runs Talos %s and is installing %s", version.Tag, state.TalosVersion)
	case !state.isPlannedVersion(version.Tag):
		return wrongTalosError(s, version.Tag, state.TalosVersion)
	}

	id, err := node.Identity(ctx)
	if err != nil {
		return err
	}
	if id.UUID != s.NodeUUID() {
		return fleet.Errorf(fleet.Refused, "the node at %s has UUID %s, but server %s has %s: it is a different machine", s.Address(), id.UUID, s.Name, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).WithHint("check at Hetzner which server has this address, then install again: %s", operation.RetryCommand(run))
	}
	run.Log(ctx, "Talos %s is running, hostname %s", version.Tag, id.Hostname)
	if s.TalosVersion != version.Tag {
		if err := o.Store.SetNodeVersions(ctx, s.ID, version.Tag, ""); err != nil { // its Kubernetes version is known once it has joined
			return err
		}
	}

	image, err := node.Image(ctx)
	if err == nil {
		err = o.Renderer.RecordImage(ctx, s.ID, image)
	}
	if err != nil {
		return err
	}
	return o.RecordNodeUUID(ctx, s, id.UUID)
}

func (o *Operations) waitForNodeReady(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.SetServerState(ctx, s, fleet.Configured); err != nil { // it may be Broken if this is a retry
		return err
	}
	if err := o.firewalls.WaitForUpdate(ctx, run, s.Assignment.ClusterID); err != nil { // others may have joined since it got its config
		return err
	}
	if err := o.taintOnceRegistered(ctx, run, s); err != nil {
		return err
	}
	if _, err := o.WaitForReadyOrNoCNI(ctx, run, s, o.notJoinedReason); err != nil {
		return err
	}
	return privatelink.Await(ctx, o.Runner, run, s)
}

func (o *Operations) labelNode(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.Store.RevokeConfigCode(ctx, s.ID); err != nil { // its one-time code has served its purpose
		return err
	}
	if s.Assignment.Role == fleet.ControlPlane {
		balancer.Update(ctx, o.Runner, run, s.Assignment.ClusterID)
	}
	state := finalState(run)
	err := o.applyNodeRules(ctx, run, s)
	if err == nil {
		err = o.removeStartupTaintFromConfig(ctx, run, s)
	}
	switch kind := fleet.KindOf(err); {
	case err == nil:
		if err := o.warnIfExtensionsDiffer(ctx, run, s); err != nil {
			return err
		}
		return o.setFinalState(ctx, run, s)
	case state != fleet.Ready && (kind == fleet.NotFound || kind == fleet.Unavailable): // the wait for the node was skipped
		return o.WaitAtMost("node "+s.Hostname()+" to register, so that it can be labeled: "+err.Error(),
			operation.NodePollInterval, operation.NodeReadyTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("to continue without labels: %s", fleet.Command("operation skip", run.ID(), "--step", strconv.Quote(stepLabel)))
	}
	return err
}
