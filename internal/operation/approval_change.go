package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A change that is no operation cannot wait. It is refused, and a verb.Request asks in its place. After the yes, the same person
// repeats the change.

// GuardedChange is the input of a verb.Request.
type GuardedChange struct {
	Action string `json:"action"` // its name in package rights
	What   string `json:"what"`   // "the deletion of cluster prod"; a yes counts only for the same text
	Loss   string `json:"loss"`   // whole sentences
}

// searchedRequests limits the newest requests of a cluster among which a yes is looked for.
const searchedRequests = 20

const usedKey workflow.Key[bool] = "used"

func (r *Runner) requestDefinition() Definition {
	return Definition{Verb: verb.Request, Steps: FixedSteps(r.approvalStep())}
}

// WithApproval calls do if the cluster requires no approval, or the caller has a yes for this change. Otherwise it asks for one, and
// returns a fleet.Refused error that says how to go on. action, what and loss are those of a GuardedChange.
func (r *Runner) WithApproval(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error {
	required, err := r.Store.RequiresApproval(ctx, clusterID)
	if err != nil {
		return err
	}
	if !required {
		return do(ctx)
	}

	change := GuardedChange{Action: action, What: what, Loss: loss}
	request, a, err := r.findRequest(ctx, clusterID, change)
	if err != nil {
		return err
	}
	if request.State != fleet.Succeeded {
		return r.refuseUntilApproved(ctx, actor, clusterID, change, request)
	}
	if err := do(store.WithAuditMark(ctx, a.Mark)); err != nil {
		return err
	}
	return r.Store.UpdateAndFence(ctx, request.ID, func(fleet.Operation) (workflow.Change, error) {
		values, err := workflow.Encode(usedKey.To(true))
		return workflow.Change{Values: values}, err
	})
}

// findRequest returns the caller's request for a change, if it still waits, or has a fresh and unused yes.
func (r *Runner) findRequest(ctx context.Context, clusterID string, change GuardedChange) (fleet.Operation, approval, error) {
	all, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Request.Kind, WholeCluster: true, Limit: searchedRequests})
	if err != nil {
		return fleet.Operation{}, approval{}, err
	}
	for _, op := range all {
		if op.State == fleet.Failed || op.State == fleet.Cancelled {
			continue
		}
		if matches, err := r.isUnusedRequestFor(ctx, op.ID, change); err != nil {
			return op, approval{}, err
		} else if !matches {
			continue
		}

		a, _, err := approvalKey.Read(ctx, r.Store, op.ID)
		if err != nil || op.State != fleet.Succeeded || r.isFresh(a) {
			return op, a, err
		}
	}
	return fleet.Operation{}, approval{}, nil
}

func (r *Runner) isUnusedRequestFor(ctx context.Context, id string, change GuardedChange) (bool, error) {
	if requested, err := InputOf[GuardedChange](ctx, r, id); err != nil || requested != change {
		return false, err
	}
	if requesterID, err := r.requesterID(ctx, id); err != nil || requesterID != callerID(ctx) {
		return false, err
	}
	_, used, err := usedKey.Read(ctx, r.Store, id)
	return !used, err
}

// refuseUntilApproved starts a request for the change, unless one waits already.
func (r *Runner) refuseUntilApproved(ctx context.Context, actor, clusterID string, change GuardedChange, request fleet.Operation) (err error) {
	if request.ID == "" {
		if request, err = r.Enqueue(ctx, workflow.Request{Kind: verb.Request.Kind, ClusterID: clusterID, Actor: actor, Input: change}); err != nil {
			return err
		}
		if err := r.Store.AuditRequested(ctx, request, nil, "requested approval for "+change.What); err != nil {
			return err
		}
	}
	pending, err := r.PendingApproval(ctx, request)
	if err != nil {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s needs approval, requested in operation %s. Repeat this within %s of the approval", change.What, request.ID, fleet.FormatDuration(approvalLifetime)).
		WithHint("%s", approvalAdvice(request.ID, pending.Approvers))
}

// resumeWithApproval calls resume for a failed or cancelled operation that is past the approval step, or never had one. The earlier
// yes still counts for a short time after a failure, and never after a cancel.
func (r *Runner) resumeWithApproval(ctx context.Context, actor string, op fleet.Operation, resume func(context.Context) error) error {
	stopped := op.State == fleet.Failed || op.State == fleet.Cancelled
	if !stopped || op.ParentID != "" && rights.CallerOf(ctx) == nil { // its parent runs, and has the yes
		return resume(ctx)
	}
	root := op
	for root.ParentID != "" {
		var err error
		if root, err = r.Store.Operation(ctx, root.ParentID); err != nil {
			return err
		}
	}
	input, err := r.Store.OperationInput(ctx, root.ID)
	if err != nil {
		return err
	}
	clusterID, err := r.approvalCluster(ctx, root, input)
	if err != nil {
		return err
	}
	a, _, err := approvalKey.Read(ctx, r.Store, root.ID)
	if err != nil {
		return err
	}
	if clusterID == "" || op.State == fleet.Failed && root.State != fleet.Cancelled && r.isFresh(a) {
		return resume(ctx)
	}

	target, err := r.targetNameOf(ctx, root)
	if err != nil {
		return err
	}
	v := verb.ByKind(root.Kind)
	action := v.Action()
	if approverLevel(root.Kind, input).Role == rights.Administrator { // also by an option of a routine operation
		action = "start-operation"
	}
	what := "continuing " + describeOperation(root.Kind, target, input) + ", operation " + op.ID
	return r.WithApproval(ctx, actor, clusterID, action, what, "What is lost: "+v.Loses, resume)
}
