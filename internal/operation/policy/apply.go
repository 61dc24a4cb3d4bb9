package policy

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A policy rolls out each state of the settings once, so a node that keeps differing causes no loop.

// ApplyInputs holds the facts that a policy's apply depends on. They come from the records; no node is queried.
type ApplyInputs struct {
	WaitsFor string // why no node may start now, or ""

	needsPerson  bool              // WaitsFor does not end by itself
	nodes        []fleet.Server    // without drafts
	configHashes map[string]string // by server ID, of the rendered machine configs
	drifted      []fleet.Server    // the nodes that the policy may change
	manual       []string          // a phrase on each drifted node that it leaves alone
}

// LoadApplyInputs reads the inputs for a cluster. ownID is the policy's running roll-out, or "".
func LoadApplyInputs(ctx context.Context, r *operation.Runner, c fleet.Cluster, ownID string) (in ApplyInputs, err error) {
	nodes, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, IncludeMissing: true})
	if err != nil {
		return in, err
	}
	in.nodes, in.configHashes = slices.DeleteFunc(nodes, func(s fleet.Server) bool { return s.Assignment.Draft }), map[string]string{}
	for _, s := range in.nodes {
		if err := addApplyNode(ctx, r, &in, s); err != nil {
			return in, err
		}
	}
	if in.WaitsFor == "" {
		if in.WaitsFor, err = applyBlocker(ctx, r, c, ownID); err == nil && in.WaitsFor == "" {
			in.WaitsFor, err = unfinishedChange(ctx, r, c)
			in.needsPerson = in.WaitsFor != ""
		}
	}
	return in, err
}

func addApplyNode(ctx context.Context, r *operation.Runner, in *ApplyInputs, s fleet.Server) error {
	_, trying, err := r.ActiveTrial(ctx, s.ID)
	if err != nil {
		return err
	}
	rendered, err := r.Renderer.MachineConfig(ctx, s)
	switch {
	case err == nil:
		in.configHashes[s.ID] = rendered.HashWithoutImage()
	case fleet.KindOf(err) == fleet.Invalid:
		in.WaitsFor, in.needsPerson = "someone to fix the machine config of "+s.Name, true
	default:
		return err
	}

	switch {
	case in.needsPerson:
	case s.State != fleet.Ready:
		in.WaitsFor = s.Name + " to be healthy"
	case trying:
		in.WaitsFor = "try mode on " + s.Name + " to end"
	case s.DriftedFields == 0 && !rendered.RunsOn(s): // it may be a canary, which must not be passed over
		in.WaitsFor = s.Name + " to be checked for config drift"
	}
	switch reason := s.ManualApplyReason(); {
	case s.DriftedFields == 0:
	case reason != "":
		in.manual = append(in.manual, s.Name+" "+reason)
	default:
		in.drifted = append(in.drifted, s)
	}
	return nil
}

// ChangedSince reports whether the settings differ from the ones that the policy rolls out. A node that has left does not count,
// nor does a node that has joined, unless it has drifted.
func (in *ApplyInputs) ChangedSince(progress fleet.PolicyProgress) bool {
	for id, hash := range in.configHashes {
		if old, known := progress.ConfigHashes[id]; known && old != hash {
			return true
		}
	}
	return progress.ConfigHashes == nil || slices.ContainsFunc(in.drifted, func(s fleet.Server) bool { return progress.ConfigHashes[s.ID] == "" })
}

// sparesCanaries reports whether the canary nodes are known to need nothing. That is not known if labels select them.
func (in *ApplyInputs) sparesCanaries(c fleet.Cluster, canary string) bool {
	selector, err := fleet.ParseNodeSelector(canary)
	if err == nil {
		selector, err = selector.Resolve(&c, in.nodes)
	}
	return err == nil && !selector.UsesLabels() && !slices.ContainsFunc(in.nodes, func(s fleet.Server) bool { return s.DriftedFields > 0 && selector.Matches(&s, nil) })
}

// applyBlocker returns the fault or operation that an apply must wait for, or "".
func applyBlocker(ctx context.Context, r *operation.Runner, c fleet.Cluster, ownID string) (string, error) {
	faults, err := r.Store.OpenFaults(ctx, c.ID)
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(faults, func(f fleet.Fault) bool { return f.Urgent }); i >= 0 {
		return fmt.Sprintf("the cluster to be healthy (%s)", faults[i]), nil
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Active: true, TopLevel: true})
	for _, op := range active {
		if v := verb.ByKind(op.Kind); op.ID != ownID && !v.ReadOnly {
			return fmt.Sprintf("operation %s (%s) to finish", op.ID, v.Noun), nil
		}
	}
	return "", err
}

// unfinishedChange returns the stopped change that an apply would continue, or "". A person may have stopped it because it does harm.
func unfinishedChange(ctx context.Context, r *operation.Runner, c fleet.Cluster) (string, error) {
	switch {
	case c.KubernetesUpgrade.Version != "":
		return "someone to finish the Kubernetes upgrade", nil
	case len(c.AcceptedSecrets) > 0:
		return "someone to finish the CA rotation", nil
	}
	var changes []fleet.Operation
	for _, v := range []verb.Verb{verb.ApplyCluster, verb.Endpoint} {
		ops, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: v.Kind, Limit: 100})
		if err != nil {
			return "", err
		}
		changes = append(changes, ops...)
	}
	slices.SortStableFunc(changes, func(a, b fleet.Operation) int { return b.CreatedAt.Compare(a.CreatedAt) })

	repeated := map[string]bool{} // by kind and selected nodes
	for _, op := range changes {
		options, err := operation.InputOf[verb.RolloutOptions](ctx, r, op.ID)
		switch key := op.Kind + " " + options.Nodes; {
		case err != nil:
			return "", err
		case op.State == fleet.Succeeded && op.Kind == verb.ApplyCluster.Kind && options.Nodes == "":
			return "", nil
		case op.State == fleet.Succeeded:
			repeated[key] = true
		case !repeated[key] && op.Actor != fleet.PolicyActor && op.Step != verb.ConfirmationStep && op.Step != operation.CheckEndpointStep:
			return fmt.Sprintf("someone to retry or repeat operation %s (%s, %s)", op.ID, verb.ByKind(op.Kind).Noun, op.State), nil
		}
	}
	return "", nil
}

// evaluateApply decides on the next apply. It clears p's ConfigHashes once they are outdated or done, because the same settings may be
// saved again.
func evaluateApply(ctx context.Context, r *operation.Runner, c fleet.Cluster, p *fleet.Policy) (status Status, err error) {
	if err := recoverUnrecordedRollout(ctx, r, p, verb.ApplyCluster, &p.Progress.Apply); err != nil {
		return status, err
	}
	last, err := lastRollout(ctx, r, p.Progress.Apply)
	if err != nil {
		return status, err
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.ApplyCluster.Kind, Active: true})
	if status = rolloutStatus(last, "the config change", active, "A config change"); err != nil || status.OperationID != "" {
		return status, err
	}
	in, err := LoadApplyInputs(ctx, r, c, "")
	if err != nil {
		return status, err
	}

	progress := p.Progress.Apply
	if in.ChangedSince(p.Progress) {
		progress, p.Progress.ConfigHashes = fleet.PolicyRollouts{}, nil
	}
	names := fleet.ServerNames(in.drifted)
	const maxNames = 3
	target, now := fleet.JoinTruncated(names, maxNames), r.Now()
	switch {
	case len(in.drifted) == 0:
		status.Summary, p.Progress.ConfigHashes = "No saved changes are waiting for a window.", nil
	case progress.FullOperation != "":
		status.Summary = "The saved changes were rolled out, and the policy does not retry on " + target + "."
	case in.WaitsFor != "":
		status.Summary = "The saved changes are waiting for " + in.WaitsFor + "."
		if status.Stopped = in.needsPerson; status.Stopped {
			status.notice = status.Summary
		}
	default:
		status.canaryOnly, status.configHashes = p.Canary != "" && progress.CanaryOperation == "", in.configHashes
		change, readyAt := "the saved changes are applied to "+target, now
		switch {
		case status.canaryOnly && in.sparesCanaries(c, p.Canary): // they may have got the settings a moment ago, so the soak still counts
			change = "the rollout starts, with nothing to change on " + p.Canary
		case status.canaryOnly:
			change = "the saved changes are applied to " + p.Canary
		case p.Canary != "":
			readyAt = maxTime(now, last.FinishedAt.Add(p.Soak))
		}
		status.schedule(*p, readyAt, now, change, progress.Problem)
	}
	if len(in.manual) > 0 {
		status.Summary += " Apply manually: " + fleet.JoinTruncated(in.manual, maxNames) + "."
	}
	return status, nil
}
