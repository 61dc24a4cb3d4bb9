package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) ruleRoutes(h huma.API) {
	addRoute(a, h, "list-rules", "GET /rules", "List the label and taint rules", a.listRules)
	addRoute(a, h, "create-rule", "POST /rules", "Create a label and taint rule", a.createRule, statusCreated)
	addRoute(a, h, "update-rule", "PATCH /rules/{id}", "Update a label and taint rule; it keeps its position", a.updateRule)
	addRoute(a, h, "preview-rule", "POST /rules/preview", "Show which nodes a new rule would change", a.previewRule)
	addRoute(a, h, "preview-rule-update", "POST /rules/{id}/preview", "Show which nodes a rule update would change", a.previewRuleUpdate)
	addRoute(a, h, "delete-rule", "DELETE /rules/{id}", "Delete a label and taint rule", a.deleteRule)
}

func (a *api) listRules(ctx context.Context, _ *empty) (*body[client.List[client.Rule]], error) {
	all, err := a.store.Rules(ctx, "")
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(r fleet.Rule) client.Rule { return toRule(r, n) }), err)
}

func (a *api) createRule(ctx context.Context, in *body[client.NewRule]) (*body[client.Rule], error) {
	r, err := a.Manager.AddRule(ctx, access.Actor(ctx), fromNewRule(in.Body))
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
	r, err := a.Manager.ChangeRule(ctx, access.Actor(ctx), in.Ref, fromRuleUpdate(in.Body))
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toRule(r, n), err)
}

func (a *api) previewRule(ctx context.Context, in *body[client.NewRule]) (*body[client.RulePreview], error) {
	r, err := a.Manager.PlanRule(ctx, fromNewRule(in.Body))
	if err != nil {
		return nil, err
	}
	return respond(a.toRulePreview(ctx, r))
}

func (a *api) previewRuleUpdate(ctx context.Context, in *UpdateRuleInput) (*body[client.RulePreview], error) {
	r, err := a.Manager.PlanRuleChange(ctx, in.Ref, fromRuleUpdate(in.Body))
	if err != nil {
		return nil, err
	}
	return respond(a.toRulePreview(ctx, r))
}

func (a *api) toRulePreview(ctx context.Context, r fleet.Rule) (client.RulePreview, error) {
	effects, err := a.Operations.PreviewRule(ctx, r)
	if err != nil {
		return client.RulePreview{}, err
	}
	n, err := a.loadNames(ctx)
	out := client.RulePreview{Rule: toRule(r, n), Effects: []client.RuleEffect{}, Warning: r.EvictionWarning(effects)}
	for _, e := range effects {
		out.Effects = append(out.Effects, client.RuleEffect{Servers: e.Servers, Outcome: string(e.Outcome), Set: e.Set, Removed: e.Removed, Text: e.String()})
	}
	return out, err
}

func fromNewRule(n client.NewRule) fleet.Rule {
	return fleet.Rule{Name: n.Name, ClusterID: n.Cluster, Match: n.Match, Labels: n.Labels, Taints: fromTaints(n.Taints), Off: n.Off}
}

func fromRuleUpdate(u client.RuleUpdate) manage.RuleChange {
	change := manage.RuleChange{Name: u.Name, Match: u.Match, Cluster: u.Cluster, Labels: u.Labels, Off: u.Off}
	if u.Taints != nil {
		change.Taints = new(fromTaints(*u.Taints))
	}
	return change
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
