package rollout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
)

const (
	previewTimeout  = probe.Limit(8 * time.Second) // for one attempt on one node
	previewAttempts = 3
	planTimeout     = probe.Limit(25 * time.Second) // for all nodes; a step of a rollout has time for two plans
)

// PlanNodes previews the operation on each selected node. It returns the nodes that need it, and the names of the unreachable ones.
func (c *Controller) PlanNodes(ctx context.Context, req operation.Request, spec Spec) ([]PlannedNode, []string, error) {
	all, err := c.previewNodes(ctx, req, spec)
	planned, unreachable := splitPreviews(all)
	return planned, ServerNames(unreachable), err
}

// planRequest is like PlanNodes, but refuses a rollout that reaches no node.
func (c *Controller) planRequest(ctx context.Context, req operation.Request, spec Spec) ([]PlannedNode, []string, error) {
	all, err := c.previewNodes(ctx, req, spec)
	planned, unreachable := splitPreviews(all)
	if len(all) > 0 && len(unreachable) == len(all) {
		err = fleet.Errorf(fleet.Refused, "no selected node of cluster %s is reachable; %s: %v", req.Cluster.Name, all[0].Request.Server.Name, all[0].err).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: ServerNames(all)}).
			WithHint("check the nodes: %s", fleet.Command("cluster health", req.Cluster.Name))
	}
	return planned, ServerNames(unreachable), err
}

func splitPreviews(all []PlannedNode) (planned, unreachable []PlannedNode) {
	for _, p := range all {
		switch {
		case p.isUnreachable():
			unreachable = append(unreachable, p)
		case !p.UpToDate:
			planned = append(planned, p)
		}
	}
	return planned, unreachable
}

// previewNodes returns a preview of each selected node. It retries unreachable nodes, unless they are known to be down.
func (c *Controller) previewNodes(ctx context.Context, req operation.Request, spec Spec) ([]PlannedNode, error) {
	servers, err := c.SelectServers(ctx, req)
	if err != nil {
		return nil, err
	}
	servers = LeaderLast(req.Cluster, servers)
	planCtx, cancel := c.ops.Prober.WithTimeout(ctx, planTimeout)
	defer cancel()

	all := make([]PlannedNode, len(servers))
	operation.ForEachParallel(len(all), func(i int) { all[i] = c.previewNode(planCtx, req, spec, servers[i]) })
	if planCtx.Err() != nil { // nodes that never had their turn must not count as unreachable
		tooSlow := fleet.Errorf(fleet.Unavailable, "querying the nodes of %s took more than %s", req.Cluster.Name,
			fleet.FormatDuration(c.ops.Prober.Timeout(planTimeout))).
			WithHint("check the manager's load and its connection to the nodes, then try again")
		return nil, cmp.Or[error](ctx.Err(), tooSlow)
	}
	for range previewAttempts - 1 {
		operation.ForEachParallel(len(all), func(i int) {
			if all[i].isUnreachable() && servers[i].State != fleet.Unhealthy && planCtx.Err() == nil {
				all[i] = c.previewNode(planCtx, req, spec, servers[i])
			}
		})
	}

	if i := slices.IndexFunc(all, func(p PlannedNode) bool { return p.err != nil && !p.isUnreachable() }); i >= 0 {
		err := all[i].err
		return nil, fleet.Errorf(fleet.KindOf(err), "%s: %w", servers[i].Name, err).WithCause(fleet.CauseOf(err)).WithHint("%s", fleet.AdviceOf(err))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return all, nil
}

func (c *Controller) previewNode(ctx context.Context, req operation.Request, spec Spec, s fleet.Server) PlannedNode {
	ctx, cancel := c.ops.Prober.WithTimeout(ctx, previewTimeout)
	defer cancel()
	p := PlannedNode{Request: req.ForNode(spec.Verb.Kind, s, spec.Options(req.Options))}
	if p.Change, p.err = spec.Preview(ctx, req.Options, p.Request); p.err != nil && ctx.Err() != nil {
		p.err = fleet.Errorf(fleet.Unavailable, "it did not respond in time")
	}
	if p.err == nil && p.GoesDown && !p.ChangesNetwork && c.hasStagedNetworkChange(ctx, s) {
		p.ChangesNetwork, p.Notes = true, append(p.Notes, stagedNetworkNote)
	}
	if p.NewImage != "" {
		p.Notes = append(p.Notes, newImageNote)
	}
	return p
}

func (p *PlannedNode) isUnreachable() bool {
	kind := fleet.KindOf(p.err)
	return p.err != nil && (kind == fleet.Unavailable || kind == fleet.Forbidden || fleet.CauseOf(p.err).Code == fleet.CodeTalosUnreachable)
}
