package operation

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// RetryOptions holds the settings to change when an operation is retried.
type RetryOptions struct {
	ImageSHA256 *string `json:"ImageSHA256"` // installs only: hex checksum of the image file; "" means unknown
}

// Retry resumes a failed or cancelled operation. By then its one-time code has been revoked and the rescue system may be gone,
// so the steps that need them start over. Only steps that talk to a running node continue where they stopped.
func (o *Runner) Retry(ctx context.Context, actor, id string) error {
	return o.RetryWith(ctx, actor, id, RetryOptions{})
}

// RetryWith is like Retry with changed settings.
func (o *Runner) RetryWith(ctx context.Context, actor, id string, change RetryOptions) error {
	op, err := o.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	step, values, err := o.retryPoint(ctx, op)
	if err != nil {
		return err
	}

	text := "retried"
	if change.ImageSHA256 != nil {
		if !o.definitionOf(op.Kind).WritesImage {
			return fleet.Errorf(fleet.Invalid, "operation %s writes no image: it has no checksum", id)
		}
		if err := fleet.CheckImageSHA256(*change.ImageSHA256); err != nil {
			return err
		}
		if values == nil {
			values = map[string]any{}
		}
		values[RetryOptionsKey], text = change, "retried with image checksum "+cmp.Or(*change.ImageSHA256, "none")
	}

	if err := o.Engine.RetryFrom(ctx, id, actor, step, values); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "operation.retry", "operation", id, text)
}

// RetryOptionsKey is the key of the operation value that holds its RetryOptions.
const RetryOptionsKey = "changed"

// retryPoint returns the step at which to resume an operation ("" for where it stopped) and the values to set.
func (o *Runner) retryPoint(ctx context.Context, op fleet.Operation) (step string, values map[string]any, err error) {
	if op.State != fleet.Failed && op.State != fleet.Cancelled || op.Step == "" {
		return "", nil, nil // it never started, or the engine will refuse the retry
	}
	var s fleet.Server
	if op.ServerID != "" {
		if s, err = o.Store.Server(ctx, op.ServerID); err != nil {
			return "", nil, err
		}
	}
	def := o.definitionOf(op.Kind)
	if def.RetryPoint == nil {
		return def.RetryStep, nil, nil
	}
	return def.RetryPoint(ctx, op, s)
}

// ClearValues returns a set of retry values that deletes the given keys.
func ClearValues(keys ...string) map[string]any {
	values := map[string]any{}
	for _, key := range keys {
		values[key] = nil
	}
	return values
}

// CheckSameCluster returns an error if the server has moved to another cluster since op was requested.
func CheckSameCluster(op fleet.Operation, s fleet.Server) error {
	if s.Assignment.ClusterID == op.ClusterID {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster than when operation %s was ordered", s.Name, op.ID).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("order a new one: %s", fleet.Command(verb.ByKind(op.Kind).Command(), s.Name))
}

func HasReachedStep(op fleet.Operation, step string) bool {
	return slices.ContainsFunc(op.Steps, func(st fleet.OperationStep) bool { return st.Name == step && st.State != fleet.Pending })
}
