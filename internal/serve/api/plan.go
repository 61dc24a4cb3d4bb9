package api

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

func (a *api) planChange(ctx context.Context, in *body[client.PlanRequest]) (*body[client.Plan], error) {
	var change patches.Change
	for _, l := range in.Body.Layers {
		change.Layers = append(change.Layers, patches.LayerChange{LayerRef: fromLayerRef(l.LayerRef), Contents: fromContents(l.ConfigContents)})
	}
	for _, l := range in.Body.Publish {
		change.Publish = append(change.Publish, fromLayerRef(l))
	}
	for _, s := range in.Body.Assign {
		server, err := a.Manager.PreviewAssign(ctx, s.Server, s.AssignmentChange)
		if err != nil {
			return nil, err
		}
		change.Servers, change.NextInstall = append(change.Servers, server), change.NextInstall || s.NextInstall
	}
	if c := in.Body.Cluster; c != nil {
		cluster, err := a.Manager.PreviewClusterChange(ctx, c.Cluster, c.ClusterChange)
		if err != nil {
			return nil, err
		}
		change.Cluster = cluster
	}
	change.NextInstall, change.Modernise = change.NextInstall || in.Body.NextInstall || in.Body.Cluster != nil && in.Body.Cluster.NextInstall, in.Body.Modernise
	o := patches.PlanOptions{Servers: in.Body.Servers}
	if in.Body.Running {
		o.Running = a.Operations.RunningConfig
	}
	p, err := a.Manager.Plan(ctx, change, o)
	return respond(toPlan(p), err)
}

func fromLayerRef(l client.LayerRef) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.Scope(l.Scope), Owner: l.Owner, Role: fleet.Role(l.Role)}
}

func toPlan(p patches.Plan) client.Plan {
	out := client.Plan{
		Groups: []client.PlanGroup{}, Unchanged: lists.Map(p.Unchanged, toPlanServer), Broken: lists.Map(p.Broken, toBrokenServers), Silent: lists.Map(p.Unreachable, toBrokenServers),
		Warnings: convertSliceOrNil(p.Warnings, toBrokenServers), Reboots: p.RebootCount(), Upgrades: convertSliceOrNil(p.Upgrades, toPendingUpgrade),
	}
	if p.Refusal != nil {
		out.Refusal = &client.PlanRefusal{
			Kind: client.Kind(fleet.KindOf(p.Refusal)), Message: p.Refusal.Error(), Hint: fleet.HintOf(p.Refusal),
			Way: fleet.SuggestedFieldOf(p.Refusal), Places: toPlaces(fleet.LocationsOf(p.Refusal)),
		}
	}
	for _, g := range p.Groups {
		out.Groups = append(out.Groups, client.PlanGroup{Servers: lists.Map(g.Servers, toPlanServer), From: string(g.From), ConfigDiff: toConfigDiff(g.Diff, g.Prediction)})
	}
	return out
}

func toPlanServer(s patches.PlanServer) client.PlanServer {
	return client.PlanServer{Ref: client.Ref{ID: s.ID, Name: s.Name}, Node: s.IsNode, Note: s.Note}
}

func toPendingUpgrade(u fleet.PendingUpgrade) client.PendingUpgrade {
	return client.PendingUpgrade{Servers: lists.Map(u.Nodes, toServerRef), Text: u.Text(), Command: u.Command().Command}
}

func toBrokenServers(b patches.BrokenGroup) client.BrokenServers {
	return client.BrokenServers{Servers: b.Servers, Reason: b.Reason, Hint: b.Hint, Places: toPlaces(b.Locations)}
}

func toConfigDiff(d *diff.Diff, prediction *diff.Prediction) client.ConfigDiff {
	out := client.ConfigDiff{Text: diff.Format(d, prediction), Documents: lists.Map(d.Documents, func(doc diff.Document) client.DocumentDiff {
		return client.DocumentDiff{Kind: doc.Kind, APIVersion: doc.APIVersion, Name: doc.Name, Op: string(doc.Op), Changes: lists.Map(doc.Changes, toConfigChange)}
	})}
	if prediction != nil {
		out.Verdict = &client.Verdict{
			TalosVersion: prediction.TalosVersion, Effect: string(prediction.Effect), Reboots: prediction.Reboots, Pending: prediction.PendingReboot, Refused: cmp.Or(prediction.RefusalReason, prediction.FatalReason), Services: prediction.Services, Summary: prediction.Summary(),
		}
	}
	return out
}

func toConfigChange(c diff.Change) client.ConfigChange {
	return client.ConfigChange{Op: string(c.Op), Path: c.Path, Old: c.Old, New: c.New, Secret: c.Secret, By: c.SetBy}
}

func (a *api) diffMachineConfigs(ctx context.Context, in *struct {
	ByRef
	With string `query:"with" required:"true" doc:"another server, by name or id"`
},
) (*body[client.ConfigDiff], error) {
	d, err := a.Manager.DiffServers(ctx, in.Ref, in.With)
	if err != nil {
		return nil, err
	}
	return respond(toConfigDiff(d, nil), nil)
}

// explainMachineConfig reports which patch set each line of a server's rendered config.
func (a *api) explainMachineConfig(ctx context.Context, in *ByRef) (*body[client.ExplainedConfig], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	config, err := a.Manager.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return nil, err
	}
	e, err := machineconfig.Explain(config.Input)
	if err != nil {
		return nil, err
	}
	warnings, err := a.Manager.Warnings(ctx, patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}, nil)
	if err != nil {
		return nil, err
	}
	text, lines, err := e.Redacted()
	return respond(client.ExplainedConfig{
		YAML: string(redact.Config(e.YAML, text, config.Input.Variables)), Lines: lines, Idle: e.NoOpPatches, Warnings: convertSliceOrNil(warnings, toBrokenServers),
		Removed: lists.Map(e.Removed, func(o machineconfig.Origin) string { return o.SetBy + ": " + o.Kind + " " + o.Path }),
	}, err)
}

// predictRefusal returns why saving an edit would be refused, or nil. The plan knows neither drafts nor rewrites that are not proven.
func (a *api) predictRefusal(ctx context.Context, edit *patches.PreparedEdit, plan patches.Plan, save client.LayerSave) error {
	err := a.Manager.CheckPrepared(ctx, edit, fromLayerSave(save))
	if err != nil && plan.Refusal != nil {
		return plan.Refusal // it suggests a way out
	}
	return err
}
