package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
)

func (a *api) listRules(ctx context.Context, _ *empty) (*body[client.List[client.Rule]], error) {
	all, err := a.store.Rules(ctx, "")
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(r fleet.Rule) client.Rule { return toRule(r, n) }), err)
}

func (a *api) createRule(ctx context.Context, in *body[client.NewRule]) (*body[client.Rule], error) {
	r := fleet.Rule{Name: in.Body.Name, ClusterID: in.Body.Cluster, Match: in.Body.Match, Labels: in.Body.Labels, Taints: fromTaints(in.Body.Taints), Off: in.Body.Off}
	if err := r.Validate(); err != nil {
		return nil, err
	}
	r, err := a.Manager.AddRule(ctx, access.Actor(ctx), r)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toRule(r, n), err)
}

type ByRule struct {
	Ref string `path:"id" doc:"name or id"`
}

type UpdateRuleInput struct {
	ByRule
	body[client.RuleUpdate]
}

func (a *api) updateRule(ctx context.Context, in *UpdateRuleInput) (*body[client.Rule], error) {
	change := manage.RuleChange{Name: in.Body.Name, Match: in.Body.Match, Cluster: in.Body.Cluster, Labels: in.Body.Labels, Off: in.Body.Off}
	if in.Body.Taints != nil {
		taints := fromTaints(*in.Body.Taints)
		change.Taints = &taints
	}
	r, err := a.Manager.ChangeRule(ctx, access.Actor(ctx), in.Ref, change)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toRule(r, n), err)
}

func fromTaints(all []client.Taint) (out []fleet.Taint) {
	for _, t := range all {
		out = append(out, fleet.Taint(t))
	}
	return out
}

func (a *api) deleteRule(ctx context.Context, in *ByRule) (*empty, error) {
	return nil, a.Manager.DeleteRule(ctx, access.Actor(ctx), in.Ref)
}

func toRule(r fleet.Rule, n names) client.Rule {
	out := client.Rule{ID: r.ID, Name: r.Name, Cluster: n.optionalRef(r.ClusterID), Match: r.Match, Labels: r.Labels, CreatedAt: r.CreatedAt, Off: r.Off}
	for _, t := range r.Taints {
		out.Taints = append(out.Taints, client.Taint(t))
	}
	return out
}
