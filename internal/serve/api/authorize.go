package api

import (
	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// withAction gives a route the rule of an action. Without this option the action is the route's name.
func withAction(action string) func(*huma.Operation) {
	return func(o *huma.Operation) { o.Metadata = map[string]any{"action": action} }
}

// authorize makes a route check its rule before it reads the body, and states the rule in the OpenAPI document.
func (a *api) authorize(op *huma.Operation) {
	action := op.Metadata["action"].(string)
	rule, known := rights.RuleOf(action)
	if !known {
		panic("package rights has no rule for " + action)
	}
	op.Extensions = map[string]any{"x-needs": rule.String()}
	op.Middlewares = append(op.Middlewares, func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		ctx, err := a.Access.Authorize(r, action)
		if err != nil {
			writeError(w, r, err)
			return
		}
		next(huma.WithContext(c, ctx))
	})
}
