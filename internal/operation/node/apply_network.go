package node

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A network change can cut a node off, and Talos accepts it regardless. So the node gets it on trial and keeps it only if a new
// connection succeeds once the change is in effect. Existing connections survive a new firewall and prove nothing; each call of
// ConnectWith dials a new one.

const networkTrialKey workflow.Key[networkTrial] = "probation"

// networkTrial is the stored state of such a trial. It holds no secrets.
type networkTrial struct {
	RequestedAt      time.Time `json:"ordered,omitzero"` // just before the config was sent; zero if no trial runs
	PreviousChecksum string    `json:"before,omitempty"` // of the config that the node ran until then
	AppliedAt        time.Time `json:"taken,omitzero"`   // when the node was first seen running the new config
	WasUnreachable   bool      `json:"silent,omitempty"` // a connection has failed since
	Changes          []string  `json:"changes,omitempty"`
	Patches          []string  `json:"patches,omitempty"`
}

func checksum(config []byte) string { return fmt.Sprintf("%x", sha256.Sum256(config)) }

// changesNetwork reports whether the node permanently gets a config that can cut it off.
func (plan *applyPlan) changesNetwork() bool {
	return !plan.isNoop() && plan.mode != talos.ApplyTry && !plan.Diff.NetworkChanges().Empty()
}

// needsNetworkTrial reports whether the node must try the config before keeping it. Talos before 1.10 does not report the config
// that it boots with.
func (plan *applyPlan) needsNetworkTrial() bool {
	return plan.changesNetwork() && plan.mode == talos.ApplyNow && !fleet.IsNewerMinor("v1.10.0", plan.Prediction.TalosVersion)
}

// networkNote describes how a network change is safeguarded, or returns "" if the network does not change.
func (plan *applyPlan) networkNote() string {
	const (
		risk  = "A network change can cut a node off. "
		first = " One node goes first: the others follow only when it is reachable again."
	)
	switch {
	case !plan.changesNetwork():
		return ""
	case plan.needsNetworkTrial():
		return risk + "It is applied in try mode, one node first, and kept only if the manager can open a new connection. Otherwise the node reverts it after " + fleet.FormatDuration(talos.TryTimeout) + "."
	case plan.reboots:
		return risk + "Try mode is unavailable, because the change needs a reboot." + first
	case plan.mode == talos.ApplyStaged:
		return risk + "Try mode is unavailable, because the change is staged for the next boot. Reboot one node first, and check that it is reachable."
	}
	return risk + "Try mode is unavailable before Talos v1.10." + first
}

func (o *Operations) startNetworkTrial(ctx context.Context, run *workflow.Run, req operation.Request, plan applyPlan) error {
	network := plan.Diff.NetworkChanges()
	patchNames, err := o.layers.PatchesBehindDiff(ctx, req.Server, network)
	if err != nil {
		return err
	}
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	callCtx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	if err := node.EnsurePersistentConfig(callCtx); err != nil {
		return o.waitIfUnavailable(req, plan.RedactError(err))
	}
	before, err := node.MachineConfig(callCtx)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}

	trial := networkTrial{RequestedAt: o.Now(), PreviousChecksum: checksum(before), Changes: network.ChangeNames(), Patches: patchNames}
	if err := networkTrialKey.Set(ctx, run, trial); err != nil {
		return err
	}
	if err := o.recordTrialStart(ctx, run, req, plan); err != nil {
		return err
	}
	switch err := o.applyInTryMode(callCtx, node, plan.Wanted); {
	case err == nil:
		trial.AppliedAt = o.Now()
		run.Log(ctx, "%s runs the config in try mode, because it changes the network", req.Server.Name)
		if err := networkTrialKey.Set(ctx, run, trial); err != nil {
			return err
		}
	case fleet.KindOf(err) != fleet.Unavailable: // if unavailable, the address change may have cut off the reply
		return o.clearNetworkTrial(ctx, run, req, plan.RedactError(err))
	}
	return o.configEffectPause(req, configEffectDelay)
}

// verifyNetworkTrial returns nil once the node has kept the config on trial. A trial that ended without a result starts over.
func (o *Operations) verifyNetworkTrial(ctx context.Context, run *workflow.Run, req operation.Request, trial networkTrial) error {
	inEffect := !trial.AppliedAt.IsZero() && o.Now().Sub(trial.AppliedAt) >= o.Paced(configEffectDelay) // evaluated before connecting
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	var running, persistent []byte
	err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		running, persistent, err = node.MachineConfigs(ctx)
		return err
	})

	switch {
	case fleet.KindOf(err) == fleet.Unavailable:
		trial.WasUnreachable = true
		if err := networkTrialKey.Set(ctx, run, trial); err != nil {
			return err
		}
		return o.WaitAtMost("Talos on "+req.Server.Name+" to accept a new connection, or to revert the config",
			servicePollInterval, serviceTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: req.Server.Address(), Servers: []string{req.Server.Name}}).
			WithHint("the config is only in try mode, so a reboot reverts it: %s", hardRebootHint(req.Server))
	case err != nil:
		return err
	case checksum(running) == trial.PreviousChecksum:
		return o.handleRevertedTrial(ctx, run, req, trial, node, running, persistent)
	case trial.AppliedAt.IsZero():
		trial.AppliedAt = o.Now()
		if err := networkTrialKey.Set(ctx, run, trial); err != nil {
			return err
		}
		return o.configEffectPause(req, configEffectDelay)
	case !inEffect:
		return o.configEffectPause(req, servicePollInterval)
	}

	if err := o.Prober.Write(ctx, func(ctx context.Context) error { return node.ApplyConfig(ctx, running, talos.ApplyNow) }); err != nil {
		return o.waitIfUnavailable(req, err)
	}
	run.Log(ctx, "%s accepts new connections and keeps the config", req.Server.Name)
	return o.ClearTrial(ctx, req.Server.ID)
}

// handleRevertedTrial ends the trial of a node that runs its old config. If no connection has failed, the manager was down or
// the node never got the new config, so the trial is repeated.
func (o *Operations) handleRevertedTrial(ctx context.Context, run *workflow.Run, req operation.Request, trial networkTrial, node *talos.Node, running, persistent []byte) error {
	tried := !trial.AppliedAt.IsZero() || o.Now().Sub(trial.RequestedAt) >= o.PacedTimeout(talos.TryTimeout)
	if !tried || !trial.WasUnreachable {
		return o.clearNetworkTrial(ctx, run, req, o.WaitAtMost(req.Server.Name+" to try the config again", servicePollInterval, serviceTimeout))
	}

	same, err := patches.Equivalent(running, persistent)
	if err == nil && !same { // the config was staged before the trial; the next boot would cut the node off for good
		err = o.Prober.Write(ctx, func(ctx context.Context) error { return node.ApplyConfig(ctx, running, talos.ApplyNow) })
	}
	if err == nil {
		err = o.ClearTrial(ctx, req.Server.ID)
	}
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	changes := fleet.JoinTruncated(trial.Changes, maxNamesInSentence)
	if len(trial.Patches) > 0 {
		changes += " (set by " + fleet.JoinTruncated(trial.Patches, maxNamesInSentence) + ")"
	}
	return fleet.Errorf(fleet.Refused, "%s accepted no connection with its new machine config, so it reverted to the previous one. The config changes %s", req.Server.Name, changes).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Address: req.Server.Address(), Servers: []string{req.Server.Name}}).
		WithHint("the node needs its address %s, a default route, and port 50000 open to the manager. Fix the config, then: %s", req.Server.Address(), operation.RetryCommand(run))
}

// clearNetworkTrial clears the records of a trial that is not running, and returns outcome.
func (o *Operations) clearNetworkTrial(ctx context.Context, run *workflow.Run, req operation.Request, outcome error) error {
	if err := o.ClearTrial(ctx, req.Server.ID); err != nil {
		return err
	}
	if err := networkTrialKey.Set(ctx, run, networkTrial{}); err != nil {
		return err
	}
	return outcome
}

func (o *Operations) configEffectPause(req operation.Request, interval time.Duration) error {
	return o.WaitAtMost("the new config to take effect on "+req.Server.Name, interval, serviceTimeout)
}

// waitForUserNetworkTrial waits until a network change that a user is trying is in effect and the node answers a new connection.
func (o *Operations) waitForUserNetworkTrial(ctx context.Context, req operation.Request) error {
	trial, trying, err := o.ActiveTrial(ctx, req.Server.ID)
	if err != nil || !trying || !trial.ChangesNetwork {
		return err
	}
	if trial.Until.Sub(o.Now()) > o.PacedTimeout(talos.TryTimeout)-o.Paced(configEffectDelay) {
		return o.configEffectPause(req, servicePollInterval)
	}
	running, persistent, err := o.MachineConfigs(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	if same, err := patches.Equivalent(running, persistent); err != nil || !same {
		return err
	}
	return o.ClearTrial(ctx, req.Server.ID) // the node has reverted it
}
