package operation

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/workflow"
)

// TypedRequest is a Request whose options have type O. Code that several operations share takes the embedded Request.
type TypedRequest[O any] struct {
	Request
	Options O // a read-only copy of Request.Options
}

// Typed returns req with typed options. It panics if they are not of type O.
func Typed[O any](req Request) TypedRequest[O] {
	return TypedRequest[O]{Request: req, Options: req.Options.(O)}
}

// TypedRequestOf is like Runner.RequestOf, with typed options.
func TypedRequestOf[O any](ctx context.Context, r *Runner, run *workflow.Run) (TypedRequest[O], error) {
	req, err := r.RequestOf(ctx, run)
	if err != nil {
		return TypedRequest[O]{}, err
	}
	return Typed[O](req), nil
}

// TypedCheck adapts f to Definition.Precheck.
func TypedCheck[O any](f func(context.Context, TypedRequest[O]) error) func(context.Context, Request) error {
	return func(ctx context.Context, req Request) error { return f(ctx, Typed[O](req)) }
}

// TypedPreview adapts f to Definition.Confirmation or Definition.TextChanges.
func TypedPreview[O, T any](
	f func(context.Context, TypedRequest[O]) (T, error),
) func(context.Context, Request) (T, error) {
	return func(ctx context.Context, req Request) (T, error) { return f(ctx, Typed[O](req)) }
}

// InputOf decodes the stored input of an operation. Its steps use Run.Input instead.
func InputOf[T any](ctx context.Context, r *Runner, operationID string) (input T, err error) {
	data, err := r.Store.OperationInput(ctx, operationID)
	if err != nil {
		return input, err
	}
	err = json.Unmarshal(data, &input)
	return input, err
}
