package operation

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// RetryOptions holds the settings to change when an operation is retried.
type RetryOptions struct {
	ImageSHA256 *string `json:"ImageSHA256"` // installs only: hex checksum of the image file; "" means unknown
}

// Retry resumes a failed or cancelled operation. By then its one-time code has been revoked and the rescue system may be gone,
// so the steps that need them start over. Only steps that talk to a running node continue where they stopped.
func (r *Runner) Retry(ctx context.Context, actor, id string) error {
	return r.RetryWith(ctx, actor, id, RetryOptions{})
}

// RetryWith is like Retry with changed settings.
func (r *Runner) RetryWith(ctx context.Context, actor, id string, options RetryOptions) error {
	if err := r.CheckMayContinue(ctx, id); err != nil {
		return err
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	if err := r.checkNotDestroyedSince(ctx, op); err != nil {
		return err
	}
	step, values, err := r.retryPoint(ctx, op)
	if err != nil {
		return err
	}
	_, late, err := lateApprovalKey.Read(ctx, r.Store, id)
	if err != nil {
		return err
	}
	asksAgain := op.Step == verb.ApprovalStep || late
	if asksAgain {
		if !late {
			step, values = verb.ApprovalStep, nil
		}
		values = append(values, approvalKey.Cleared())
	}

	text := "retried"
	if options.ImageSHA256 != nil {
		if !r.definitionOf(op.Kind).WritesImage {
			return fleet.Errorf(fleet.Invalid, "operation %s writes no image: it has no checksum", id)
		}
		if err := fleet.CheckImageSHA256(*options.ImageSHA256); err != nil {
			return err
		}
		values = append(values, RetryOptionsKey.To(options))
		text = "retried with image checksum " + cmp.Or(*options.ImageSHA256, "none")
	}

	retry := func(ctx context.Context) error {
		if err := r.Engine.RetryFrom(ctx, id, actor, step, values); err != nil {
			return err
		}
		return r.Audit(ctx, actor, "operation.retry", "operation", id, text)
	}
	if asksAgain {
		return retry(ctx)
	}
	return r.resumeWithApproval(ctx, actor, op, retry)
}

// RetryOptionsKey is the key of the operation value that holds its RetryOptions.
const RetryOptionsKey workflow.Key[RetryOptions] = "changed"

// retryPoint returns the step at which to resume an operation ("" for where it stopped) and the values to set.
func (r *Runner) retryPoint(ctx context.Context, op fleet.Operation) (step string, values []workflow.Edit, err error) {
	if op.State != fleet.Failed && op.State != fleet.Cancelled || op.Step == "" {
		return "", nil, nil // it never started, or the engine will refuse the retry
	}
	var s fleet.Server
	if op.ServerID != "" {
		if s, err = r.Store.Server(ctx, op.ServerID); err != nil {
			return "", nil, err
		}
	}
	def := r.definitionOf(op.Kind)
	if def.RetryPoint == nil {
		return def.RetryStep, nil, nil
	}
	return def.RetryPoint(ctx, op, s)
}

// CheckSameCluster returns an error if the server has moved to another cluster since op was requested.
func CheckSameCluster(op fleet.Operation, s fleet.Server) error {
	if s.Assignment.ClusterID == op.ClusterID {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has changed clusters since operation %s started", s.Name, op.ID).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("start a new one: %s", fleet.Command(verb.ByKind(op.Kind).Command(), s.Ref()))
}

func HasReachedStep(op fleet.Operation, step string) bool {
	return slices.ContainsFunc(op.Steps, func(st fleet.OperationStep) bool { return st.Name == step && st.State != fleet.Pending })
}
