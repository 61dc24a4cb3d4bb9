package rollout

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// isAllowedByWindow reports whether the policy that started the roll-out lets the next node start now: only in a maintenance
// window, and up to its limit of nodes per window. A person can override that at any time.
func (sc *scheduler) isAllowedByWindow(ctx context.Context) (bool, error) {
	if sc.run.Operation().Actor != fleet.PolicyActor || sc.control.WindowOverriddenBy != "" {
		return true, nil
	}
	p, err := sc.c.ops.Store.Policy(ctx, sc.req.Cluster.ID)
	if err != nil {
		return false, err
	}
	now := sc.c.ops.Now()
	window, found := p.NextWindow(now)
	if !found || !p.Upgrades() && !isPolicyApply(sc.req) {
		sc.waitingFor, sc.pollInterval = "someone to resume it: the policy is disabled", sc.c.ops.Paced(pausedPollInterval)
		return false, nil
	}
	if usage := &sc.state.Window; !usage.From.Equal(window.From) {
		if *usage, err = sc.earlierUsage(ctx, p, window.From); err != nil {
			return false, err
		}
	}
	why := ""
	if window.Contains(now) {
		if p.Nodes == 0 || sc.state.Window.NodesStarted < p.Nodes {
			return true, nil
		}
		why = ": this window has already covered " + fleet.FormatCount(sc.state.Window.NodesStarted, "node")
		if window, found = p.NextWindow(window.To); !found {
			sc.waitingFor, sc.pollInterval = "someone to resume it: there is no other maintenance window", sc.c.ops.Paced(pausedPollInterval)
			return false, nil
		}
	}
	sc.waitingFor = "the maintenance window on " + fleet.FormatDayAndTime(window.From) + why
	sc.pollInterval = min(max(window.From.Sub(now), time.Second), sc.c.ops.Paced(pausedPollInterval))
	return false, nil
}

// earlierUsage returns how many nodes the policy's earlier roll-outs have started in a window. Each of them counts on from the last,
// unless the policy only upgrades.
func (sc *scheduler) earlierUsage(ctx context.Context, p fleet.Policy, from time.Time) (WindowUsage, error) {
	usage := WindowUsage{From: from}
	if !p.Apply {
		return usage, nil
	}
	latest, err := sc.c.ops.Store.Operations(ctx, store.OperationFilter{ClusterID: sc.req.Cluster.ID, WholeCluster: true, Limit: 20})
	for _, op := range latest {
		if op.Actor != fleet.PolicyActor || !verb.ByKind(op.Kind).IsRollout() {
			continue
		}
		state, err := sc.c.State(ctx, op.ID)
		if err != nil {
			return usage, err
		}
		if state.Window.From.Equal(from) {
			usage.NodesStarted = max(usage.NodesStarted, state.Window.NodesStarted)
		}
	}
	return usage, err
}

func isPolicyApply(req operation.Request) bool {
	return req.Actor == fleet.PolicyActor && req.Kind == verb.ApplyCluster.Kind
}

// policySkipReason returns why a policy's apply leaves out node s, or "". It fails for a canary, because the others would go untested.
func policySkipReason(run *workflow.Run, req operation.Request, s fleet.Server) (string, error) {
	switch {
	case !isPolicyApply(req) || s.ManualApplyReason() == "":
		return "", nil
	case req.Options.(verb.ApplyClusterOptions).Nodes != "":
		return "", fleet.Errorf(fleet.Refused, "%s goes first, but %s", s.Name, s.ManualApplyReason()).
			WithHint("apply its machine config: %s. Then: %s", fleet.Command("server apply", s.Ref()), operation.RetryCommand(run))
	}
	return "it " + s.ManualApplyReason(), nil
}

// checkPolicyApply repeats the policy's checks before node s starts, because its apply may last for weeks. It reports whether it
// has left out nodes. If s must wait, it returns a pause.
func (sc *scheduler) checkPolicyApply(ctx context.Context, s fleet.Server, pending []int) (skipped bool, err error) {
	p, err := sc.c.ops.Store.Policy(ctx, sc.req.Cluster.ID)
	if err != nil {
		return false, err
	}
	in, err := policy.LoadApplyInputs(ctx, sc.c.ops, sc.req.Cluster, sc.run.ID())
	switch {
	case err != nil:
		return false, err
	case in.ChangedSince(p.Progress): // new settings need their own approval and canaries
		for _, i := range pending {
			sc.state.Nodes[i].Status, sc.state.Nodes[i].Reason = NodeSkipped, "the saved config or the policy has changed"
		}
		sc.run.Warn(ctx, "no other node starts: the saved config or the policy has changed")
		return true, sc.save(ctx)
	}
	switch why, err := policySkipReason(sc.run, sc.req, s); {
	case err != nil:
		return false, err
	case why != "":
		return true, sc.skipNode(ctx, &sc.state.Nodes[pending[0]], why)
	case in.WaitsFor != "" && sc.control.WindowOverriddenBy == "":
		return false, sc.c.ops.Wait(in.WaitsFor, time.Minute)
	}
	return false, nil
}
