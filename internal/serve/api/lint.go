package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// lintRoutes registers the routes that check, rewrite and complete patch texts.
func (a *api) lintRoutes(h huma.API) {
	addRoute(a, h, "lint", "POST /lint", "Lint a patch or machine config for a Talos version", a.lint)
	addRoute(a, h, "lint-cluster", "GET /clusters/{ref}/lint", "Lint a cluster's patches for another Talos version", a.lintCluster)
	addRoute(a, h, "modernise", "POST /modernise", "Migrate a patch to a Talos version", a.modernise, withDescription(
		"The response includes any secrets that you sent. Nothing is stored."))
	addRoute(a, h, "modernise-patch", "POST /layers/{scope}/{owner}/patches/{name}/modernise", "Migrate a saved patch to a Talos version", a.modernisePatch, withDescription(
		"Rejected unless the result is proven equivalent; you can still save it as a draft. The response contains no secrets."))
	addRoute(a, h, "complete", "POST /schema/complete", "List the completions at a position in a text", a.listCompletions)
	addRoute(a, h, "hover", "POST /schema/hover", "Describe the field at a position in a text", a.hover)
}

func withDescription(text string) func(*huma.Operation) {
	return func(o *huma.Operation) { o.Description = text }
}

func (a *api) lint(_ context.Context, in *body[client.LintRequest]) (*body[client.List[client.Finding]], error) {
	found, err := patches.Lint(in.Body.Text, in.Body.TalosVersion, in.Body.KubernetesVersion, in.Body.From)
	return respond(toList(found, toFinding), err)
}

func toFinding(f schema.Finding) client.Finding {
	return client.Finding{
		Line: f.Line, Column: f.Column, Kind: f.Kind, Name: f.Name, Path: f.Path, Severity: string(f.Severity), Problem: string(f.Problem),
		Message: f.Message, Instead: f.Hint,
	}
}

func (a *api) lintCluster(ctx context.Context, in *struct {
	ByRef
	TalosVersion string `query:"talosVersion" required:"true" doc:"v1.14.1"`
},
) (*body[client.UpgradeLint], error) {
	l, err := a.Manager.LintUpgrade(ctx, in.Ref, in.TalosVersion)
	return respond(client.UpgradeLint{
		Cluster: client.Ref{ID: l.Cluster.ID, Name: l.Cluster.Name}, From: l.From, To: l.To, Form: l.Form, Broken: lists.Map(l.Broken, toBrokenServers),
		Warnings: convertSliceOrNil(l.Warnings, toBrokenServers),
		Patches: lists.Map(l.Patches, func(p patches.PatchLint) client.PatchLint {
			return client.PatchLint{
				Layer: toLayerRef(p.Layer), Patch: p.Patch, Servers: p.Servers, Modernise: string(p.Modernise), Problem: p.Problem,
				Findings: lists.Map(p.Findings, func(f patches.PatchFinding) client.UpgradeFinding {
					return client.UpgradeFinding{Finding: toFinding(f.Finding), Before: f.Preexisting}
				}),
			}
		}),
	}, err)
}

func toLayerRef(l patches.LayerRef) client.LayerRef {
	return client.LayerRef{Scope: string(l.Scope), Owner: l.Owner, Role: string(l.Role)}
}

func (a *api) modernise(_ context.Context, in *body[client.ModerniseRequest]) (*body[client.Rewriting], error) {
	r, err := patches.ModerniseText(in.Body.Text, in.Body.TalosVersion, modernise.Options{Role: fleet.Role(in.Body.Role), IncludeDeprecated: in.Body.All})
	if err != nil {
		return nil, err
	}
	return respond(toRewriting(r), nil)
}

func toRewriting(r *modernise.Result) client.Rewriting {
	return client.Rewriting{
		Text: r.Text, ControlPlane: r.ControlPlane, Changed: r.Changed,
		KernelArgs: r.Schematic.KernelArguments, Extensions: r.Schematic.Extensions,
		Verdict: string(r.Proof.Verdict), Against: r.Proof.Against, Problem: r.Proof.Problem,
		Changes: r.Changes,
		Notes: lists.Map(r.Notes, func(n modernise.Note) client.RewriteNote {
			return client.RewriteNote{Kind: string(n.Kind), Line: n.Line, Path: n.Path, Text: n.Text}
		}),
		Differences: lists.Map(r.Proof.Differences, func(d modernise.Difference) client.RewriteChange {
			return client.RewriteChange{Role: string(d.Role), Path: d.Path, Old: d.Old, New: d.New, Why: d.Reason}
		}),
	}
}

func (a *api) modernisePatch(ctx context.Context, in *struct {
	ByPatch
	Body client.PatchModernise
},
) (*body[client.ModernisedPatch], error) {
	opts := manage.ModerniseOptions{TalosVersion: in.Body.TalosVersion, All: in.Body.All, DryRun: in.Body.DryRun, Schematic: in.Body.Schematic}
	m, err := a.Manager.Modernise(ctx, access.Actor(ctx), fromLayerRef(in.LayerRef), in.Name, opts, fromLayerSave(in.Body.LayerSave))
	if err != nil {
		return nil, err
	}
	if opts.DryRun && m.Prepared != nil {
		m.Plan.Refusal = a.predictRefusal(ctx, m.Prepared, m.Plan, in.Body.LayerSave)
	}
	out := client.ModernisedPatch{
		Rewriting: toRewriting(&m.Result), TalosVersion: m.TalosVersion, Patches: append([]string{}, m.Patches...), Schematics: m.Schematics,
		Schematic: schematicRef(m.Schematic), Plan: toPlan(m.Plan), Saved: m.Saved,
	}
	if m.Saved {
		out.Layer, err = a.currentLayer(ctx, in.LayerRef)
	}
	return respond(out, err)
}

func schematicRef(s *fleet.Schematic) *client.Ref {
	if s == nil {
		return nil
	}
	return &client.Ref{ID: s.ID, Name: s.Name}
}

// currentLayer returns a layer for embedding in a larger response.
func (a *api) currentLayer(ctx context.Context, l client.LayerRef) (*client.Layer, error) {
	resp, err := a.layerAfterSave(ctx, l, nil)
	if err != nil {
		return nil, err
	}
	return &resp.Body, nil
}

func (a *api) listCompletions(_ context.Context, in *body[client.EditorPosition]) (*body[client.List[client.Completion]], error) {
	p := in.Body
	if err := patches.CheckLintable(p.TalosVersion); err != nil {
		return nil, err
	}
	return respond(listOf(schema.Complete([]byte(p.Text), p.Line, p.Column, p.TalosVersion)), nil)
}

func (a *api) hover(_ context.Context, in *body[client.EditorPosition]) (*body[client.Hover], error) {
	p := in.Body
	if err := patches.CheckLintable(p.TalosVersion); err != nil {
		return nil, err
	}
	out := client.Hover{}
	if found, ok := schema.Hover([]byte(p.Text), p.Line, p.Column, p.TalosVersion); ok {
		out.Field = &found
	}
	return respond(out, nil)
}
