package api

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// describedRoutes are those of operations that package verb describes: one orders it, one says what it would do.
func (a *api) describedRoutes(h huma.API) {
	for _, v := range append(verb.Described(verb.Server), verb.Described(verb.Cluster)...) {
		name, path := v.Name()+"-"+string(v.On()), "POST /"+string(v.On())+"s/{ref}/"+v.Path()
		if noun, verb, _ := strings.Cut(v.Command(), " "); noun != string(v.On()) {
			name = verb + "-" + noun
		}
		about := func(o *huma.Operation) {
			o.Description = strings.Join(append(v.Does, "What is lost: "+v.Takes), " ")
			o.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{"application/json": {
				Schema: h.OpenAPI().Components.Schemas.Schema(reflect.TypeOf(v.Options), true, ""),
			}}}
		}
		add(a, h, name, path, v.To(v.Title, "a "+string(v.On())), func(ctx context.Context, in *described) (*body[client.Operation], error) {
			o, err := a.Operations.Start(ctx, access.Actor(ctx), v.Kind, in.Ref, in.options())
			return a.started(ctx, o, err)
		}, accepted, about)
		add(a, h, "preview-"+name, path+"/preview", "Say what the "+v.Noun+" of a "+string(v.On())+" would do", func(ctx context.Context, in *described) (*body[client.OperationPreview], error) {
			return a.foresee(ctx, v, in)
		}, about)
	}
}

// described is a request for such an operation. The description of its options says what the body may be.
type described struct {
	ByRef
	Body *map[string]any
}

func (in *described) options() []byte {
	if in.Body == nil {
		return nil
	}
	text, err := json.Marshal(*in.Body)
	if err != nil {
		return nil // it was JSON
	}
	return text
}

func (a *api) foresee(ctx context.Context, v verb.Verb, in *described) (*body[client.OperationPreview], error) {
	f, err := a.Operations.Foresee(ctx, v.Kind, in.Ref, in.options())
	return answer(previewOf(f), err)
}

func previewOf(f operation.Forecast) client.OperationPreview {
	out := client.OperationPreview{
		Kind: f.Kind, Name: f.Name, Does: f.Does, Takes: f.Takes, Guards: f.Guards, Question: f.Question.Text, Answer: f.Question.Accepted(),
	}
	if f.Question.Text == "" {
		out.Finds = f.Question.Title
	}
	for _, text := range f.Texts {
		out.Texts = append(out.Texts, client.TextChange(text))
	}
	if f.Problem != nil {
		out.Problems = []client.Problem{{Text: f.Problem.Error(), Hint: fleet.HintOf(f.Problem)}}
	}
	return out
}
