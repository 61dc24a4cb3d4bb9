// Package policy starts the rollouts that a cluster's policy schedules for its maintenance windows: Talos upgrades, and
// applies that remove config drift. LoadStatus reports what is due next, and Run starts it.
//
// It decides from the records and the image factory's releases, and never contacts a node. Package reconcile calls Run
// periodically, and package rollout does the work.
package policy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A policy starts the same roll-outs as a person does, and they wait for its maintenance windows themselves (package node). So
// neither a window that closes nor a crash leaves anything half done. This file decides what a policy does next.

// Status describes what a cluster's policy does next.
type Status struct {
	Summary     string // one sentence
	Talos       string // the target version; "" if the cluster stays as it is
	At          time.Time
	OperationID string // the roll-out that is running or has stopped the policy
	Stopped     bool   // a person must act

	due          bool
	canaryOnly   bool              // only the canary nodes are next
	configHashes map[string]string // what an apply rolls out; nil if no node needs one, or an upgrade is next
	notice       string            // why a person must act, for an event
}

// policyRetryDelay is how long a policy waits after it has started a roll-out, or tried to. Meanwhile, no other replica starts one.
const policyRetryDelay = 10 * time.Minute

// policyInputs holds the facts that a policy decides on.
type policyInputs struct {
	newestErr        error             // why newest is not known
	newest           string            // newest Talos of the channel; "" if the cluster has it
	heldBack         string            // a sentence on a newer one that an own extension does not fit, or ""
	active           []fleet.Operation // the cluster's running or waiting upgrades
	last             fleet.Operation   // the last roll-out that the policy started
	canaryCluster    fleet.Cluster     // must run a version first
	canaryUpgradedAt time.Time
}

// LoadStatus reports what policy p will do next in the cluster.
func LoadStatus(ctx context.Context, r *operation.Runner, c fleet.Cluster, p fleet.Policy) (Status, error) {
	return evaluatePolicy(ctx, r, c, &p)
}

// evaluatePolicy chooses between the next upgrade and the next apply, and brings p.Progress up to date. A roll-out that runs or
// has stopped holds back both. If both are due, they take turns, so that neither starves.
func evaluatePolicy(ctx context.Context, r *operation.Runner, c fleet.Cluster, p *fleet.Policy) (Status, error) {
	if !p.Upgrades() && !p.Apply {
		return Status{Summary: fleet.AsSentence(p.Summary())}, nil
	}
	upgrade, err := evaluateUpgrade(ctx, r, c, p)
	if err != nil || upgrade.OperationID != "" {
		return upgrade, err
	}
	if !p.Apply { // an apply from before it was turned off finishes its current node
		active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.ApplyCluster.Kind, Active: true})
		if len(active) > 0 && active[0].Actor == fleet.PolicyActor {
			return rolloutStatus(active[0], "the config change", active, "A config change"), nil
		}
		return upgrade, err
	}
	apply, err := evaluateApply(ctx, r, c, p)
	if err != nil || apply.OperationID != "" {
		return apply, err
	}

	next := apply
	if upgrade.due && (!apply.due || p.Progress.LastAttempt.Before(p.Progress.Apply.LastAttempt)) {
		next = upgrade
	}
	next.notice = apply.notice
	next.Summary, next.Stopped = strings.TrimSpace(upgrade.Summary+" "+apply.Summary), upgrade.Stopped || apply.Stopped
	return next, nil
}

func evaluateUpgrade(ctx context.Context, r *operation.Runner, c fleet.Cluster, p *fleet.Policy) (Status, error) {
	if !p.Upgrades() {
		return Status{}, nil
	}
	if err := recoverUnrecordedRollout(ctx, r, p, verb.UpgradeCluster, &p.Progress.PolicyRollouts); err != nil {
		return Status{}, err
	}
	inputs, err := loadPolicyInputs(ctx, r, c, *p)
	if err != nil {
		return Status{}, err
	}
	status := decidePolicy(c, *p, inputs, r.Now())
	if status.OperationID == "" {
		status.Summary += operation.JoinSentences([]string{inputs.heldBack})
	}
	return status, nil
}

// recoverUnrecordedRollout adds the policy's last roll-out of verb v to progress if it was never recorded, because the program died
// right after starting it or a person changed the policy at that moment. Otherwise the policy would start another one even if a
// person had stopped the first.
func recoverUnrecordedRollout(ctx context.Context, r *operation.Runner, p *fleet.Policy, v verb.Verb, progress *fleet.PolicyRollouts) error {
	if progress.LastAttempt.IsZero() || progress.FullOperation != "" {
		return nil
	}
	all, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: p.ClusterID, Kind: v.Kind, Limit: 10})
	i := slices.IndexFunc(all, func(op fleet.Operation) bool { return op.Actor == fleet.PolicyActor })
	if i < 0 || all[i].ID == progress.CanaryOperation || all[i].CreatedAt.Before(progress.LastAttempt) {
		return err
	}
	if p.Canary != "" && progress.CanaryOperation == "" {
		progress.CanaryOperation = all[i].ID
	} else {
		progress.FullOperation = all[i].ID
	}
	return err
}

// lastRollout returns the newest roll-out of progress, or the zero value if there is none.
func lastRollout(ctx context.Context, r *operation.Runner, progress fleet.PolicyRollouts) (op fleet.Operation, err error) {
	if id := cmp.Or(progress.FullOperation, progress.CanaryOperation); id != "" {
		if op, err = r.Store.Operation(ctx, id); fleet.KindOf(err) == fleet.NotFound {
			return op, nil
		}
	}
	return op, err
}

func loadPolicyInputs(ctx context.Context, r *operation.Runner, c fleet.Cluster, p fleet.Policy) (inputs policyInputs, err error) {
	if inputs.newest, inputs.heldBack, inputs.newestErr = newestOfChannel(ctx, r, c, p.Channel); inputs.newestErr != nil && !p.Apply {
		return inputs, inputs.newestErr
	}
	kind := verb.UpgradeCluster.Kind
	if inputs.active, err = r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: kind, Active: true}); err != nil {
		return inputs, err
	}
	if inputs.last, err = lastRollout(ctx, r, p.Progress.PolicyRollouts); err != nil {
		return inputs, err
	}
	if p.CanaryCluster == "" {
		return inputs, nil
	}
	visible := rights.ScopeOf(ctx).Contains(p.CanaryCluster)
	ctx = rights.Unscoped(ctx)
	if inputs.canaryCluster, err = r.Store.Cluster(ctx, p.CanaryCluster); err != nil {
		return inputs, err
	}
	if !visible {
		inputs.canaryCluster.Name = "(no access)"
	}
	upgrades, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: inputs.canaryCluster.ID, Kind: kind, States: []fleet.OperationState{fleet.Succeeded}, Limit: 1})
	if len(upgrades) > 0 {
		inputs.canaryUpgradedAt = upgrades[0].FinishedAt
	}
	return inputs, err
}

// newestOfChannel returns the channel's newest Talos that fits the cluster's Kubernetes and own extensions, or "" if the cluster
// has it. heldBack says why it is not a newer one, if an extension is the reason.
func newestOfChannel(ctx context.Context, r *operation.Runner, c fleet.Cluster, channel fleet.Channel) (newest, heldBack string, err error) {
	upTo := machineconfig.NewestTalos()
	if channel == fleet.PatchChannel {
		upTo = c.TalosVersion
	}
	extensions, err := r.ClusterExtensions(ctx, c.ID)
	if err != nil {
		return "", "", err
	}
	newest, err = r.NewestTalos(ctx, c, upTo, func(talos string) bool {
		if machineconfig.CheckVersions(talos, c.KubernetesVersion) != nil {
			return false
		}
		conflict := fleet.TalosConflict(extensions, talos)
		if conflict != "" && heldBack == "" {
			heldBack = fmt.Sprintf("Talos %s is held back: %s.", talos, conflict)
		}
		return conflict == ""
	})
	return newest, heldBack, err
}

// rolloutStatus returns the status of a policy whose last roll-out has stopped, or that waits for an active one. Otherwise it
// returns the zero value. lastName and activeName describe the roll-outs in a sentence.
func rolloutStatus(last fleet.Operation, lastName string, active []fleet.Operation, activeName string) (status Status) {
	switch {
	case last.State == fleet.Failed || last.State == fleet.Cancelled:
		status.Stopped, status.OperationID = true, last.ID
		status.Summary = fmt.Sprintf("Stopped: %s %s. To continue: %s", lastName, last.State, fleet.Command("operation retry", last.ID))
	case last.State == fleet.Asking:
		status.Stopped, status.OperationID, status.Summary = true, last.ID, "Needs input: "+last.Question.Title
	case len(active) > 0:
		status.OperationID, status.Summary = active[0].ID, activeName+" is in progress"
		if waitingFor := active[0].WaitingFor; waitingFor != "" {
			status.Summary += ", waiting for " + waitingFor
		}
		status.Summary += "."
	}
	if status.Stopped {
		status.notice = status.Summary
	}
	return status
}

func decidePolicy(c fleet.Cluster, p fleet.Policy, inputs policyInputs, now time.Time) (status Status) {
	if status = rolloutStatus(inputs.last, "the upgrade to Talos "+p.Progress.Talos, inputs.active, "An upgrade"); status.OperationID != "" {
		return status
	}
	if inputs.newestErr != nil {
		status.Summary = fleet.AsSentence("cannot determine the next upgrade: " + inputs.newestErr.Error())
		return status
	}
	if inputs.newest == "" && inputs.heldBack != "" {
		status.Summary = fmt.Sprintf("%s stays at Talos %s.", c.Name, c.TalosVersion)
		return status
	}
	if inputs.newest == "" {
		status.Summary = fmt.Sprintf("Up to date: %s has the newest Talos in its channel, %s.", c.Name, c.TalosVersion)
		return status
	}

	if p.Progress.Talos == inputs.newest && p.Progress.FullOperation != "" {
		status.Summary = fmt.Sprintf("Done: all reachable nodes run Talos %s.", inputs.newest)
		return status
	}

	status.Talos = inputs.newest
	target, readyAt := "all nodes", now
	if p.CanaryCluster != "" {
		if fleet.IsOlder(inputs.canaryCluster.TalosVersion, inputs.newest) {
			status.Summary = fmt.Sprintf("Waiting until cluster %s runs Talos %s.", inputs.canaryCluster.Name, inputs.newest)
			return status
		}
		readyAt = maxTime(now, inputs.canaryUpgradedAt.Add(p.Soak))
	}
	if p.Canary != "" {
		if status.canaryOnly = p.Progress.Talos != inputs.newest || p.Progress.CanaryOperation == ""; status.canaryOnly {
			target = p.Canary
		} else {
			readyAt = maxTime(readyAt, inputs.last.FinishedAt.Add(p.Soak))
		}
	}
	status.schedule(p, readyAt, now, fmt.Sprintf("Talos %s is upgraded to %s on %s", c.TalosVersion, inputs.newest, target), p.Progress.Problem)
	return status
}

// schedule sets the time of a roll-out that may start at readyAt, and describes it. problem is why the last attempt failed, or "".
func (status *Status) schedule(p fleet.Policy, readyAt, now time.Time, change, problem string) {
	readyAt = maxTime(readyAt, maxTime(p.Progress.LastAttempt, p.Progress.Apply.LastAttempt).Add(policyRetryDelay))
	window, found := p.NextWindow(readyAt)
	if !found {
		status.Summary = "Waiting for a maintenance window, but there is none within a year."
		return
	}
	status.At = maxTime(window.From, readyAt)
	status.due = !readyAt.After(now) && (window.Contains(now) || p.Approve)
	status.Summary = fmt.Sprintf("%s (%s): %s.", fleet.FormatDayAndTime(status.At.In(window.From.Location())), window.From.Location(), change)
	if status.canaryOnly && p.Soak > 0 {
		status.Summary += fmt.Sprintf(" The others follow after %s.", fleet.FormatDuration(p.Soak))
	}
	if problem != "" {
		status.Stopped, status.Summary = true, "Failed to start: "+problem+". Next attempt: "+status.Summary
	}
}

func maxTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Run starts the roll-out that the cluster's policy has due, if any.
func Run(ctx context.Context, r *operation.Runner, c fleet.Cluster) error {
	p, err := r.Store.Policy(ctx, c.ID)
	if err != nil {
		return err
	}
	hadConfigs := p.Progress.ConfigHashes != nil
	status, err := evaluatePolicy(ctx, r, c, &p)
	if err != nil {
		return err
	}
	if status.notice != "" && p.Progress.Notified != status.notice { // report it only once
		p.Progress.Notified = status.notice
		if saved, err := r.Store.SavePolicy(ctx, p); err != nil || !saved {
			return err
		}
		return r.Audit(ctx, fleet.PolicyActor, "policy.stop", "cluster", c.ID, "policy of "+c.Name+": "+status.notice)
	}
	if status.due {
		return startPolicyRollout(ctx, r, c, p, status)
	}
	if hadConfigs && p.Progress.ConfigHashes == nil {
		_, err = r.Store.SavePolicy(ctx, p)
	}
	return err
}

// startPolicyRollout records the attempt first, so that only one replica makes it.
func startPolicyRollout(ctx context.Context, r *operation.Runner, c fleet.Cluster, p fleet.Policy, status Status) error {
	confirmation, nodes := verb.Confirmation{Yes: !p.Approve}, verb.RolloutOptions{}
	if status.canaryOnly {
		nodes.Nodes = p.Canary
	}
	v, progress := verb.UpgradeCluster, &p.Progress.PolicyRollouts
	var options any = verb.UpgradeClusterOptions{Confirmation: confirmation, RolloutOptions: nodes, Talos: status.Talos}
	var isNew bool // version or settings
	if status.configHashes == nil {
		isNew, p.Progress.Talos = p.Progress.Talos != status.Talos, status.Talos
	} else {
		v, progress = verb.ApplyCluster, &p.Progress.Apply
		options = verb.ApplyClusterOptions{Confirmation: confirmation, RolloutOptions: nodes}
		isNew, p.Progress.ConfigHashes = p.Progress.ConfigHashes == nil, status.configHashes
	}
	input, err := json.Marshal(options)
	if err != nil {
		return err
	}

	if isNew {
		*progress, p.Progress.Notified = fleet.PolicyRollouts{}, status.notice
	}
	lastProblem := progress.Problem
	progress.LastAttempt, progress.Problem = r.Now(), ""
	if saved, err := r.Store.SavePolicy(ctx, p); err != nil || !saved { // another replica is starting it
		return err
	}
	p.Revision++

	op, err := r.Start(ctx, fleet.PolicyActor, v.Kind, c.ID, input)
	switch {
	case err != nil && err.Error() == lastProblem: // report it only once
		progress.Problem = lastProblem
	case err != nil:
		progress.Problem = err.Error()
		if err := r.Audit(ctx, fleet.PolicyActor, "policy.stop", "cluster", c.ID, "policy of "+c.Name+" failed to start: "+err.Error()); err != nil {
			return err
		}
	case status.canaryOnly:
		progress.CanaryOperation = op.ID
	default:
		progress.FullOperation = op.ID
	}
	_, err = r.Store.SavePolicy(ctx, p)
	return err
}
