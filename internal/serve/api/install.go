package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/install"
)

func (a *api) installRoutes(h huma.API) {
	addRoute(a, h, "install-server", "POST /servers/{ref}/install", "Install Talos on a server, as a node of its cluster", a.installServer, statusAccepted)
	addRoute(a, h, "install-servers", "POST /servers/install", "Install Talos on several servers", a.installServers, statusAccepted)
	addRoute(a, h, "preview-install", "POST /servers/{ref}/install/preview", "Preview the install of a server", a.previewInstall)
	addRoute(a, h, "plan-installs", "POST /servers/install-plan", "Estimate install durations and waits", a.planInstalls)
}

type installInput struct {
	ByRef
	Body *client.InstallOptions
}

func (in *installInput) options() install.Options {
	if in.Body == nil {
		return install.Options{}
	}
	return fromInstallOptions(*in.Body)
}

func fromInstallOptions(o client.InstallOptions) install.Options {
	return install.Options{
		Wipe: o.Wipe, DiskPolicy: fleet.DiskPolicy(o.DiskPolicy), Delivery: fleet.Delivery(o.Delivery), Boot: fleet.BootMethod(o.Boot),
		OverrideUUID: o.OverrideUUID, StaticNetwork: o.StaticNetwork, ViaManager: o.ViaManager, ImageSHA256: o.ImageSHA256,
	}
}

func (a *api) installServer(ctx context.Context, in *installInput) (*body[client.Operation], error) {
	o, err := a.InstallOps.Install(ctx, access.Actor(ctx), in.Ref, in.options())
	out, err := a.operationResponse(ctx, o, err)
	if err == nil {
		out.Body.DeliveryNote = a.deliveryNote(ctx, o.ID)
	}
	return out, err
}

// deliveryNote only logs an error, because the install has started and the caller must learn that.
func (a *api) deliveryNote(ctx context.Context, id string) string {
	delivery, err := a.InstallOps.StoredDelivery(ctx, id)
	if err != nil {
		a.Log.Error("cannot read the options of an install", "operation", id, "error", err)
	}
	return delivery.Note()
}

func (a *api) installServers(ctx context.Context, in *body[client.InstallPlanRequest]) (*body[client.List[client.Ordered]], error) {
	all, err := a.InstallOps.InstallAll(ctx, access.Actor(ctx), in.Body.Servers, fromInstallOptions(in.Body.InstallOptions))
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(o install.StartResult) client.Ordered {
		out := client.Ordered{Server: toServerRef(o.Server)}
		if o.Err != nil {
			out.Error = &newErrorResponse(o.Err).Body
			return out
		}
		n[o.Server.ID] = o.Server.Name
		started := toOperationSummary(o.Operation, n)
		started.DeliveryNote = a.deliveryNote(ctx, started.ID)
		out.Operation = &started
		return out
	}), err)
}

func (a *api) previewInstall(ctx context.Context, in *installInput) (*body[client.InstallPreview], error) {
	p, err := a.InstallOps.DryRunInstall(ctx, in.Ref, in.options())
	out := client.InstallPreview{
		Server: p.Server, Cluster: p.Cluster, TalosVersion: p.TalosVersion, Schematic: p.Schematic, Image: p.Image, Kernel: p.Kernel, Initramfs: p.Initramfs, Plain: p.Plain,
		Delivery: string(p.Delivery), DeliveryNote: p.Delivery.Note(), Boot: string(p.Boot), Maintenance: p.Maintenance, FactsAt: p.FactsAt, Contents: p.Contents, DiskPolicy: string(p.Policy),
		Verdict: p.Verdict, Question: p.Question, Steps: p.Steps, Problems: convertSliceOrNil(p.Problems, toProblem), Warnings: convertSliceOrNil(p.Warnings, toProblem),
		Meta: p.Meta,
		Scripts: convertSliceOrNil(p.Scripts, func(s install.PreviewScript) client.PreviewScript {
			return client.PreviewScript{Step: s.Step, Name: s.Name, Line: s.CommandLine(), Why: s.Summary, Text: s.Text}
		}),
	}
	if p.Disk.Name != "" {
		disk := toDisk(p.Disk)
		out.Disk = &disk
	}
	return respond(out, err)
}

func (a *api) planInstalls(ctx context.Context, in *body[client.InstallPlanRequest]) (*body[client.InstallPlan], error) {
	p, err := a.InstallOps.PlanInstalls(ctx, in.Body.Servers, fromInstallOptions(in.Body.InstallOptions))
	return respond(client.InstallPlan{
		At: p.At, End: p.End, AtOnce: p.Concurrency, DeliveryNote: p.DeliveryNote(), Servers: lists.Map(p.Servers, toPlannedInstall),
		Budgets: convertSliceOrNil(p.Budgets, func(b install.PlannedBudget) client.PlannedBudget {
			return client.PlannedBudget{
				Account: b.Account, Group: b.Group, Calls: b.Limit.Calls, Seconds: b.Limit.Window.Seconds(), Used: b.Used, Back: b.RestoredAt, Needed: b.Needed, Last: b.LastUse,
			}
		}),
		Times: convertSliceOrNil(p.Phases, func(t install.PhaseTime) client.PhaseTime {
			return client.PhaseTime{Provider: string(t.Provider), Phase: t.Phase, Seconds: t.Duration.Seconds(), Measured: t.Samples}
		}),
		Shorter: convertSliceOrNil(p.Alternatives, func(s install.Alternative) client.ShorterPlan {
			return client.ShorterPlan{What: s.Summary, How: s.How, Seconds: s.SavesTotal.Seconds(), Each: s.SavesAverage.Seconds(), End: s.End}
		}),
	}, err)
}

func toPlannedInstall(s install.PlannedInstall) client.PlannedInstall {
	return client.PlannedInstall{
		Server: client.Ref{ID: s.ServerID, Name: s.Server, UseID: s.UseID}, Cluster: s.Cluster, Role: string(s.Role), Account: s.Account, Delivery: string(s.Delivery),
		Start: s.Start, End: s.End, Restarts: s.Restarts, Questions: s.Questions, Problems: convertSliceOrNil(s.Problems, toProblem), Warnings: convertSliceOrNil(s.Warnings, toProblem),
		Phases: s.Phases,
	}
}

func toProblem(p install.Problem) client.Problem {
	return client.Problem{Text: p.Text, Hint: p.Hint, Kind: client.Kind(p.Kind)}
}

// convertSliceOrNil is like lists.Map, but returns nil for an empty slice, so that JSON omits it.
func convertSliceOrNil[T, U any](all []T, f func(T) U) []U {
	if len(all) == 0 {
		return nil
	}
	return lists.Map(all, f)
}
