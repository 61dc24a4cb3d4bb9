package operation

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// A policy rolls out each state of the settings once, so a node that keeps differing causes no loop.

// ApplyInputs holds the facts that a policy's apply depends on. They come from the records; no node is queried.
type ApplyInputs struct {
	SettingsHash string // of the rendered machine configs of all nodes
	WaitsFor     string // why no node may start now, or ""

	drifted []string // names of the nodes that the policy may change
	manual  []string // a phrase on each drifted node that it leaves alone
}

// LoadApplyInputs reads the inputs for a cluster. ownID is the policy's running roll-out, or "".
func (r *Runner) LoadApplyInputs(ctx context.Context, c fleet.Cluster, ownID string) (in ApplyInputs, err error) {
	nodes, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, IncludeMissing: true})
	if err != nil {
		return in, err
	}
	hash := sha256.New()
	for _, s := range slices.DeleteFunc(nodes, func(s fleet.Server) bool { return s.Assignment.Draft }) {
		rendered, err := r.Renderer.MachineConfig(ctx, s)
		if err != nil {
			return in, err
		}
		_, trying, err := r.ActiveTrial(ctx, s.ID)
		if err != nil {
			return in, err
		}
		fmt.Fprintln(hash, s.ID, rendered.HashWithoutImage())

		switch {
		case s.State != fleet.Ready:
			in.WaitsFor = s.Name + " to be healthy"
		case trying:
			in.WaitsFor = "the trial on " + s.Name + " to end"
		case s.DriftedFields == 0 && !rendered.RunsOn(s): // it may be a canary, which must not be passed over
			in.WaitsFor = "the nodes to be compared with the settings"
		}
		switch reason := s.ManualApplyReason(); {
		case s.DriftedFields == 0:
		case reason != "":
			in.manual = append(in.manual, s.Name+" "+reason)
		default:
			in.drifted = append(in.drifted, s.Name)
		}
	}
	in.SettingsHash = fmt.Sprintf("%x", hash.Sum(nil))
	if in.WaitsFor == "" {
		in.WaitsFor, err = r.applyBlocker(ctx, c, ownID)
	}
	return in, err
}

// applyBlocker returns the fault or unfinished work that an apply must wait for, or "".
func (r *Runner) applyBlocker(ctx context.Context, c fleet.Cluster, ownID string) (string, error) {
	faults, err := r.Store.OpenFaults(ctx, c.ID)
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(faults, func(f fleet.Fault) bool { return f.Urgent }); i >= 0 {
		return fmt.Sprintf("the cluster to be healthy (%s)", faults[i]), nil
	}
	if c.KubernetesUpgrade.Version != "" { // an apply would continue it
		return "somebody to finish the upgrade of Kubernetes", nil
	}

	latest, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Latest: true, TopLevel: true})
	superseded := false // by a later change to the configs of all nodes
	for _, op := range latest {
		v := verb.ByKind(op.Kind)
		switch {
		case op.ID == ownID || v.ReadOnly:
		case !op.State.IsFinal():
			return fmt.Sprintf("operation %s (%s) to end", op.ID, v.Noun), nil
		case superseded || !v.Reconfigures && op.Kind != verb.ApplyCluster.Kind || op.Step == confirmationStepName:
		case op.State != fleet.Succeeded && op.Actor != fleet.PolicyActor: // a person may have stopped it because it does harm
			return fmt.Sprintf("somebody to retry or repeat operation %s (%s, %s)", op.ID, v.Noun, op.State), nil
		default:
			superseded = true
		}
	}
	return "", err
}

// evaluateApply decides on the next apply. It clears p's SettingsHash once that is outdated or done, because the same settings may be
// saved again.
func (r *Runner) evaluateApply(ctx context.Context, c fleet.Cluster, p *fleet.Policy) (status PolicyStatus, err error) {
	if err := r.recoverUnrecordedRollout(ctx, p, verb.ApplyCluster, &p.Progress.Apply); err != nil {
		return status, err
	}
	last, err := r.lastRollout(ctx, p.Progress.Apply)
	if err != nil {
		return status, err
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.ApplyCluster.Kind, Active: true})
	if status = rolloutStatus(last, "the config change", active, "A config change"); err != nil || status.OperationID != "" {
		return status, err
	}
	in, err := r.LoadApplyInputs(ctx, c, "")
	if err != nil {
		return status, err
	}

	progress := p.Progress.Apply
	if p.Progress.SettingsHash != in.SettingsHash {
		progress, p.Progress.SettingsHash = fleet.PolicyRollouts{}, ""
	}
	const maxNames = 3
	now := r.Now()
	target, readyAt := fleet.JoinTruncated(in.drifted, maxNames), now
	switch {
	case len(in.drifted) == 0:
		status.Summary, p.Progress.SettingsHash = "No saved settings wait for a window.", ""
	case progress.FullOperation != "":
		status.Summary = "The saved settings were rolled out, and the policy does not try again on " + target + "."
	case in.WaitsFor != "":
		status.Summary = "The saved settings wait for " + in.WaitsFor + "."
	default:
		if status.canaryOnly = p.Canary != "" && progress.CanaryOperation == ""; status.canaryOnly {
			target = p.Canary
		} else if p.Canary != "" {
			readyAt = maxTime(readyAt, last.FinishedAt.Add(p.Soak))
		}
		status.settingsHash = in.SettingsHash
		status.schedule(*p, readyAt, now, "the saved settings go to "+target, progress.Problem)
	}
	if len(in.manual) > 0 {
		status.Summary += " Left to you: " + fleet.JoinTruncated(in.manual, maxNames) + "."
	}
	return status, nil
}
