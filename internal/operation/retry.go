package operation

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// RetryChange is what is to be otherwise when an operation is tried again.
type RetryChange struct {
	ImageSHA256 *string `json:"ImageSHA256"` // of an install: the checksum of the image file, hex; "" is unknown
}

// Retry takes a failed or cancelled operation up again. What the machine was in the middle of is gone by then: the
// one-time code was taken back, and the rescue system may have ended. So all that needs them begins anew, and only what
// asks a node that runs goes on where it stopped.
func (o *Runner) Retry(ctx context.Context, actor, id string) error {
	return o.RetryWith(ctx, actor, id, RetryChange{})
}

// RetryWith is Retry with something changed.
func (o *Runner) RetryWith(ctx context.Context, actor, id string, change RetryChange) error {
	op, err := o.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	step, values, err := o.retryFrom(ctx, op)
	if err != nil {
		return err
	}

	text := "retried"
	if change.ImageSHA256 != nil {
		if !o.workOf(op.Kind).WritesImage {
			return fleet.Errorf(fleet.Invalid, "operation %s writes no image: it has no checksum", id)
		}
		if err := fleet.CheckImageSHA256(*change.ImageSHA256); err != nil {
			return err
		}
		if values == nil {
			values = map[string]any{}
		}
		values[ChangedKey], text = change, "retried with image checksum "+cmp.Or(*change.ImageSHA256, "none")
	}

	if err := o.Engine.RetryFrom(ctx, id, actor, step, values); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "operation.retry", "operation", id, text)
}

// ChangedKey is the value of an operation that has its RetryChange.
const ChangedKey = "changed"

// retryFrom decides where an operation is taken up again ("" is where it stood), and with which values.
func (o *Runner) retryFrom(ctx context.Context, op fleet.Operation) (step string, values map[string]any, err error) {
	if op.State != fleet.Failed && op.State != fleet.Cancelled || op.Step == "" {
		return "", nil, nil // nothing was begun, or the engine refuses it
	}
	var s fleet.Server
	if op.ServerID != "" {
		if s, err = o.Store.Server(ctx, op.ServerID); err != nil {
			return "", nil, err
		}
	}
	w := o.workOf(op.Kind)
	if w.Retry == nil {
		return w.ResumesAt, nil, nil
	}
	return w.Retry(ctx, op, s)
}

// Forget are the values of an operation that it begins anew without.
func Forget(keys ...string) map[string]any {
	values := map[string]any{}
	for _, key := range keys {
		values[key] = nil
	}
	return values
}

// SameCluster refuses to go on with an operation on a server that has another cluster by now.
func SameCluster(op fleet.Operation, s fleet.Server) error {
	if s.Assignment.ClusterID == op.ClusterID {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster than when operation %s was ordered", s.Name, op.ID).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("order a new one: %s", fleet.Command(verb.Of(op.Kind).Command(), s.Name))
}

// Begun reports whether an operation has reached a step.
func Begun(op fleet.Operation, step string) bool {
	return slices.ContainsFunc(op.Steps, func(st fleet.OperationStep) bool { return st.Name == step && st.State != fleet.Pending })
}
