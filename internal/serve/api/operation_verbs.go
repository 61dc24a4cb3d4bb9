package api

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// verbRoutes registers two routes for each operation that package verb describes: one starts it, the other previews it.
func (a *api) verbRoutes(h huma.API) {
	for _, v := range append(verb.GeneratedFor(verb.Server), verb.GeneratedFor(verb.Cluster)...) {
		name, path := v.Name()+"-"+string(v.Target()), "POST /"+string(v.Target())+"s/{ref}/"+v.Path()
		switch noun, verb, _ := strings.Cut(v.Command(), " "); {
		case v.TargetFlag:
			name += "-" + noun
		case noun != string(v.Target()):
			name = verb + "-" + noun
		}
		describe := func(o *huma.Operation) {
			o.Description = strings.Join(append(v.Does, "Impact: "+v.Loses), " ")
			o.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{"application/json": {
				Schema: h.OpenAPI().Components.Schemas.Schema(reflect.TypeOf(v.Options), true, ""),
			}}}
		}
		title := v.TitleWithTarget(v.Title, "a "+string(v.Target()))
		start := func(ctx context.Context, in *verbInput) (*body[client.Operation], error) {
			o, err := a.Operations.Start(ctx, access.Actor(ctx), v.Kind, in.Ref, in.optionsJSON())
			return a.operationResponse(ctx, o, err)
		}
		startPreviewed := func(ctx context.Context, in *previewedInput) (*body[client.Operation], error) {
			plain := &verbInput{in.ByRef, in.Body}
			if !in.Previewed {
				return start(ctx, plain)
			}
			o, err := a.Operations.StartPreviewed(ctx, access.Actor(ctx), v.Kind, in.Ref, plain.optionsJSON(), in.Unreachable, in.Losses...)
			return a.operationResponse(ctx, o, err)
		}
		if v.ConfirmsPreview() {
			addRoute(a, h, name, path, title, startPreviewed, statusAccepted, describe, withAction(v.Action()))
		} else {
			addRoute(a, h, name, path, title, start, statusAccepted, describe, withAction(v.Action()))
		}
		addRoute(a, h, "preview-"+name, path+"/preview", "Show what the "+v.Noun+" of a "+string(v.Target())+" would do", func(ctx context.Context, in *verbInput) (*body[client.OperationPreview], error) {
			return a.previewOperation(ctx, v, in)
		}, describe, withAction("preview-operation"))
	}
}

// verbInput is the input of a verb's routes. The verb's options define the body.
type verbInput struct {
	ByRef
	Body *map[string]any
}

type previewedInput struct {
	ByRef
	Previewed   bool     `query:"previewed" doc:"the user confirmed a preview: prompt before skipping any node that it did not list"`
	Unreachable []string `query:"unreachable,explode" doc:"the unreachable nodes of that preview"`
	Losses      []string `query:"losses,explode" doc:"the losses of that preview: prompt before any other"`
	Body        *map[string]any
}

func (in *verbInput) optionsJSON() []byte {
	if in.Body == nil {
		return nil
	}
	text, err := json.Marshal(*in.Body)
	if err != nil {
		return nil // cannot happen: it was decoded from JSON
	}
	return text
}

func (a *api) previewOperation(ctx context.Context, v verb.Verb, in *verbInput) (*body[client.OperationPreview], error) {
	result, err := a.Operations.Preview(ctx, v.Kind, in.Ref, in.optionsJSON())
	return respond(toOperationPreview(result), err)
}

func toOperationPreview(result operation.DryRunResult) client.OperationPreview {
	out := client.OperationPreview{
		Kind: result.Kind, Name: result.Name, Does: result.Does, Takes: result.Loses, Guards: result.Guards, Question: result.Question.Text, Answer: result.Question.ExampleAnswer(),
		Approval: result.Approval, Unreachable: result.Plan.Unreachable, Texts: result.Texts, Losses: result.Losses,
		Plan: result.Resources,
	}
	if result.Question.Text == "" {
		out.Finds = result.Question.Title
	}
	if result.Problem != nil {
		out.Problems = []client.Problem{{Text: result.Problem.Error(), Hint: fleet.HintOf(result.Problem), Kind: client.Kind(fleet.KindOf(result.Problem))}}
	}
	return out
}
