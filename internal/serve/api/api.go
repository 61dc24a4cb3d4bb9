// Package api implements the REST API. A handler reads the request, calls manage, operation or reconcile, and responds with the
// types of package client. routes.go lists every route; each resource has a file with its handlers and conversions.
//
// Every error response has the shape {"error":{"kind","message","hint"}}, wherever the error arose. Misspelt fields and query
// parameters are rejected, not ignored. Credentials and secrets are returned only by routes made for that, which record an
// event. /openapi.json describes the API. Only it and the last step of a command's login need no credentials.
//
// The package makes no decisions about records or machines.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Deps holds the dependencies of the API.
type Deps struct {
	*core.Core
	Version string // version of this program
	Access  *access.Access
	Key     ssh.Signer // SSH key for rescue systems; only the public key is shown
	Log     *slog.Logger
	Logs    *logs.Receiver // nil if node logs are not received
	Mirror  *mirror.Mirror // nil if there is no registry mirror

	RotateSealKey func(ctx context.Context, actor string) (client.SealKey, error)
}

const basePath = "/api/v1"

// Routes registers everything under /api/v1, /openapi.json and /oauth/token on mux. It returns their description.
func Routes(mux *http.ServeMux, deps Deps) *huma.OpenAPI {
	a := &api{Deps: deps, store: deps.Manager.Store, rollouts: rollout.New(deps.Operations)}
	routes := http.NewServeMux()
	h := humago.New(routes, humaConfig(deps.Version))
	a.routes(h)
	a.verbRoutes(h)
	schemas := h.OpenAPI().Components.Schemas.Map()
	for _, unused := range []string{"ErrorModel", "ErrorDetail"} { // we use our own error shape
		delete(schemas, unused)
	}
	completeSchemas(h.OpenAPI().Components.Schemas)
	routes.HandleFunc(basePath+"/", noRouteHandler(routes))
	mux.Handle(basePath+"/", a.recoverPanics(deps.Access.RequireAuth(httpd.LimitBodyReadTime(httpd.BodyReadTimeout, routes), writeError)))
	mux.Handle("POST "+client.LoginTokenPath, httpd.LimitBodyReadTime(httpd.BodyReadTimeout, http.HandlerFunc(a.finishCommandLogin)))
	mux.HandleFunc("GET /openapi.json", openAPIHandler(h))
	return h.OpenAPI()
}

type api struct {
	Deps
	store    *store.Store
	rollouts *rollout.Controller
}

func humaConfig(version string) huma.Config {
	c := huma.DefaultConfig("Talos Manager", version)
	c.Info.Description = "Provisions and manages Talos Linux clusters on Hetzner. Paths accept the id or the name of a record."
	c.Info.License = &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"}
	c.OpenAPIPath, c.DocsPath, c.SchemasPath = "", "", ""
	c.CreateHooks = nil // no $schema in responses
	c.Formats = responseFormats()
	c.RejectUnknownQueryParameters = true
	c.Transformers = []huma.Transformer{transformHumaErrors}
	c.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		"token":    {Type: "http", Scheme: "bearer", Description: "API token: talos-manager token create"},
		"password": {Type: "http", Scheme: "basic", Description: "any user name, with the console password"},
	}
	c.Security = []map[string][]string{{"token": {}}, {"password": {}}}
	return c
}

// addRoute registers a handler for a route such as "GET /servers/{ref}".
func addRoute[I, O any](a *api, h huma.API, name, route, summary string, handler func(context.Context, *I) (*O, error), options ...func(*huma.Operation)) {
	method, path, _ := strings.Cut(route, " ")
	tag, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	op := huma.Operation{
		OperationID: name, Method: method, Path: basePath + path, Summary: summary, Tags: []string{tag},
		MaxBodyBytes: 4 << 20, BodyReadTimeout: -1, // httpd.LimitBodyReadTime sets the timeout
		Responses: map[string]*huma.Response{"default": {Description: "Error", Content: map[string]*huma.MediaType{
			"application/json": {Schema: h.OpenAPI().Components.Schemas.Schema(errorType, true, "")},
		}}},
	}
	withAction(name)(&op)
	for _, option := range options {
		option(&op)
	}
	a.authorize(&op)
	huma.Register(h, op, func(ctx context.Context, in *I) (*O, error) {
		out, err := handler(ctx, in)
		if err != nil {
			return nil, a.handlerError(ctx, route, err)
		}
		return out, nil
	})
}

// statusCreated and statusAccepted set the success status of routes that create a record or start an operation.
func statusCreated(o *huma.Operation)  { o.DefaultStatus = http.StatusCreated }
func statusAccepted(o *huma.Operation) { o.DefaultStatus = http.StatusAccepted }

// yamlResponse documents that a route responds with YAML.
func yamlResponse(o *huma.Operation) {
	o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"text/yaml": {Schema: &huma.Schema{Type: "string"}}}}
}

// Common input and output types. Embedded types are exported, because huma skips unexported embedded fields.
type (
	empty struct{}
	ByRef struct {
		Ref string `path:"ref" doc:"name or id; for a server also its node's name, an address or a short id"`
	}
	ByID struct {
		ID string `path:"id"`
	}
	body[T any] struct{ Body T }
	rawResponse struct {
		ContentType string `header:"Content-Type"`
		Body        []byte
	}
)

func respond[T any](v T, err error) (*body[T], error) {
	if err != nil {
		return nil, err
	}
	return &body[T]{v}, nil
}

func toList[T, U any](all []T, convert func(T) U) client.List[U] {
	return client.List[U]{Items: lists.Map(all, convert)}
}

// listOf returns a list that is encoded as [], not null, if it is empty.
func listOf[T any](items []T) client.List[T] {
	return client.List[T]{Items: append([]T{}, items...)}
}

func openAPIHandler(h huma.API) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		text, err := h.OpenAPI().MarshalJSON()
		if err != nil {
			writeError(w, r, err)
			return
		}
		w.Header().Set("Content-Type", "application/openapi+json")
		w.Write(text)
	}
}
