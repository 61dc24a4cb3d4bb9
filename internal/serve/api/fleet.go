package api

import (
	"context"
	"fmt"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
)

func (a *api) fleetRoutes(h huma.API) {
	addRoute(a, h, "export-fleet", "POST /fleet/export", "Export the fleet as declarative configuration", a.exportFleet)
	addRoute(a, h, "plan-fleet", "POST /fleet/plan", "Preview the changes of a declarative configuration", a.planFiles, acceptFleetFiles)
	addRoute(a, h, "apply-fleet", "POST /fleet/apply", "Apply a declarative configuration atomically", a.applyFiles, acceptFleetFiles)
	addRoute(a, h, "show-fleet-schema", "GET /fleet/schema", "Show the JSON schema for declarative configuration", showFleetSchema, jsonSchemaResponse)
}

func acceptFleetFiles(o *huma.Operation) {
	o.MaxBodyBytes = 2 * client.MaxFleetBytes // JSON escapes line ends and quotes
	o.Description = fmt.Sprintf("The files are limited to %d MiB in total, and the JSON request to %d MiB.", client.MaxFleetBytes>>20, o.MaxBodyBytes>>20)
}

const jsonSchemaType = "application/schema+json"

func jsonSchemaResponse(o *huma.Operation) {
	o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{jsonSchemaType: {Schema: &huma.Schema{Type: "object"}}}}
}

func showFleetSchema(context.Context, *empty) (*rawResponse, error) {
	return &rawResponse{ContentType: jsonSchemaType, Body: fleetfile.Schema()}, nil
}

func (a *api) exportFleet(ctx context.Context, in *body[client.ExportRequest]) (*body[client.Export], error) {
	return respond(a.Files.Export(ctx, access.Actor(ctx), in.Body))
}

func (a *api) planFiles(ctx context.Context, in *body[client.FleetFiles]) (*body[client.FleetPlan], error) {
	plan, err := a.Files.Plan(ctx, in.Body)
	return respond(toFleetPlan(plan), err)
}

func (a *api) applyFiles(ctx context.Context, in *body[client.FleetFiles]) (*body[client.FleetPlan], error) {
	plan, err := a.Files.Apply(ctx, access.Actor(ctx), in.Body)
	return respond(toFleetPlan(plan), err)
}

func toFleetPlan(p gitops.Result) client.FleetPlan {
	out := p.FleetPlan
	out.Configs = toPlan(p.MachineConfigs)
	out.Refusals, out.Warnings = convertSliceOrNil(out.Refusals, redactFileProblem), convertSliceOrNil(out.Warnings, redactFileProblem)
	return out
}

func toFileProblem(p fleetfile.Problem) client.FileProblem { return redactFileProblem(p.FileProblem()) }

// redactFileProblem removes what looks like a secret, as for every error.
func redactFileProblem(p client.FileProblem) client.FileProblem {
	p.Message, p.Hint = patternRedactor.String(p.Message), patternRedactor.String(p.Hint)
	return p
}
