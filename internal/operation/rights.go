package operation

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Steps run without a caller, so rights are checked when a person starts an operation or lets it go on. Every operator may stop one.

// CheckMayStart returns an error unless the caller may start an operation with these options in a cluster.
func (r *Runner) CheckMayStart(ctx context.Context, kind, clusterID string, options any) error {
	input, err := json.Marshal(options)
	if err != nil {
		return err
	}
	return r.checkRights(ctx, fleet.Operation{Kind: kind, ClusterID: clusterID}, input)
}

// CheckMayContinue returns an error unless the caller may retry, resume or answer an operation, or skip its step. That needs the
// right to start it.
func (r *Runner) CheckMayContinue(ctx context.Context, id string) error {
	if rights.CallerOf(ctx) == nil {
		return nil
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	input, err := r.Store.OperationInput(ctx, id)
	if err != nil {
		return err
	}
	return r.checkRights(ctx, op, input)
}

func (r *Runner) checkRights(ctx context.Context, op fleet.Operation, input []byte) error {
	def := r.definitionOf(op.Kind)
	rule, _ := rights.RuleOf(def.Action())
	if op.State == fleet.Asking && op.Question.DestroysData() || !def.HandWritten && def.NeedsAdministrator(input) {
		rule.Role = rights.Administrator
	}
	if err := rights.Check(ctx, rule.Level, op.ClusterID); err != nil || def.CheckRights == nil {
		return err
	}
	return def.CheckRights(ctx, op, input)
}
