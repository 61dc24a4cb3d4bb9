package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
)

var errorType = reflect.TypeFor[client.ErrorBody]()

// errorResponse is an error in the form that the API sends.
type errorResponse struct {
	Body    client.Error `json:"error"`
	headers http.Header
}

func (r *errorResponse) Error() string           { return r.Body.Message }
func (r *errorResponse) GetStatus() int          { return r.Body.Status }
func (r *errorResponse) GetHeaders() http.Header { return r.headers }

// patternRedactor removes anything that looks like a secret from errors, such as passwords in URLs and private keys. Other
// secrets must be removed by the code that creates the error.
var patternRedactor = &diff.Redactor{}

func newErrorResponse(err error) *errorResponse {
	kind, redacted := fleet.KindOf(err), patternRedactor.Error(err)
	resp := &errorResponse{Body: client.Error{Status: httpd.StatusForKind(kind), Kind: client.Kind(kind), Message: redacted.Error(), Hint: fleet.HintOf(redacted), Way: fleet.SuggestedFieldOf(redacted), Places: toPlaces(fleet.LocationsOf(redacted))}, headers: http.Header{}}
	if a := fleet.AmbiguityOf(err); a != nil {
		resp.Body.Ambiguous = new(toResolvedName(a.Name, a.Servers))
	}
	if lint, ok := errors.AsType[*extension.LintError](err); ok {
		resp.Body.Problems = toExtensionProblems(lint.Problems)
	}
	if problems, ok := errors.AsType[fleetfile.Problems](err); ok {
		resp.Body.Refusals = lists.Map(problems, toFileProblem)
	}
	if kind == fleet.Unauthorized {
		resp.headers.Set("WWW-Authenticate", `Bearer realm="talos-manager"`)
	}
	var retryable interface{ RetryAt() time.Time }
	if errors.As(err, &retryable) {
		if wait := time.Until(retryable.RetryAt()); wait > 0 {
			resp.headers.Set("Retry-After", strconv.Itoa(int(wait.Seconds())+1))
		}
	}
	return resp
}

// toPlaces converts locations in patches. It drops locations in other texts, which have no name to send.
func toPlaces(all []fleet.PatchLocation) (out []client.Place) {
	for _, p := range all {
		if p.Patch == "" {
			continue
		}
		place := client.Place{Patch: p.Patch, Line: p.Line, Column: p.Column, Path: p.Path, Message: p.Reason}
		if p.Layer.Owner != "" {
			layer := toLayerRef(p.Layer)
			place.Layer = &layer
		}
		out = append(out, place)
	}
	return out
}

// handlerError converts a handler's error to a response. It logs internal errors, since the client cannot act on them.
func (a *api) handlerError(ctx context.Context, route string, err error) error {
	resp := newErrorResponse(err)
	if resp.Body.Kind == client.Internal && ctx.Err() == nil {
		a.Log.Error("request", "route", route, "error", patternRedactor.Error(err))
	}
	return resp
}

// writeError sends an error response outside huma's routes.
func writeError(w http.ResponseWriter, _ *http.Request, err error) {
	resp := newErrorResponse(err)
	for name, values := range resp.headers {
		w.Header()[name] = values
	}
	writeErrorBody(w, resp.Body)
}

func writeErrorBody(w http.ResponseWriter, e client.Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status)
	json.NewEncoder(w).Encode(client.ErrorBody{Error: e})
}

// transformHumaErrors converts huma's validation errors to our error shape. It omits the values, which may be secrets.
func transformHumaErrors(ctx huma.Context, _ string, v any) (any, error) {
	m, ok := v.(*huma.ErrorModel)
	if !ok {
		return v, nil
	}
	ctx.SetHeader("Content-Type", "application/json")

	e := client.Error{Status: m.Status, Kind: client.Invalid, Message: m.Detail, Hint: "/openapi.json describes " + ctx.Operation().OperationID}
	if m.Status >= 500 {
		e.Kind, e.Hint = client.Internal, ""
	}
	if m.Status == http.StatusRequestEntityTooLarge {
		e.Message = fmt.Sprintf("the request is too large: the limit is %d MiB, including its JSON encoding", ctx.Operation().MaxBodyBytes>>20)
	}
	var details []string
	for _, d := range m.Errors {
		if d == nil {
			continue
		}
		location, inQuery := strings.CutPrefix(strings.TrimPrefix(d.Location, "body."), "query.")
		if inQuery {
			location, _, _ = strings.Cut(location, "[")
		}
		message := d.Message
		if values, ok := strings.CutPrefix(message, `expected value to be one of "`); ok {
			values = strings.TrimPrefix(strings.TrimSuffix(values, `"`), ", ") // an enum may begin with the empty value
			message = "use " + values
			if near := fleet.SimilarWords(fmt.Sprint(d.Value), strings.Split(values, ", ")); len(near) > 0 {
				e.Hint = "did you mean " + strings.Join(near, " or ") + "?"
			}
		}
		details = append(details, strings.TrimPrefix(location+": "+message, ": "))
	}

	if len(details) > 0 {
		e.Message = strings.Join(details, "; ")
	}
	return &client.ErrorBody{Error: e}, nil
}

// noRouteHandler responds with 404 for unknown paths and 405 for unsupported methods.
func noRouteHandler(routes *http.ServeMux) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var allowed []string
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			probe := r.Clone(r.Context())
			probe.Method = method
			if _, pattern := routes.Handler(probe); pattern != basePath+"/" && pattern != "" {
				allowed = append(allowed, method)
			}
		}
		if len(allowed) == 0 {
			writeErrorBody(w, client.Error{Status: http.StatusNotFound, Kind: client.NotFound, Message: "there is no route " + r.URL.Path, Hint: "/openapi.json lists them"})
			return
		}
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		writeErrorBody(w, client.Error{
			Status: http.StatusMethodNotAllowed, Kind: client.Invalid,
			Message: fmt.Sprintf("method %s is not allowed for %s", r.Method, r.URL.Path), Hint: "use " + strings.Join(allowed, ", "),
		})
	}
}

// recoverPanics turns a handler's panic into an error response.
func (a *api) recoverPanics(next http.Handler) http.Handler {
	return httpd.OnPanic(a.Log, next, func(w http.ResponseWriter) {
		writeErrorBody(w, client.Error{
			Status: http.StatusInternalServerError, Kind: client.Internal,
			Message: "internal error", Hint: "see the manager's log",
		})
	})
}
