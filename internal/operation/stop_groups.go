package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Neighbouring servers often stop for the same reason: a missing image, a closed network, the same choice of two disks.
// Operations of one kind are grouped if they stopped for the same cause or ask the same question, so that a
// person can handle them together. An answer that would lose data is never applied to a whole group.

// StopGroup is a set of operations, oldest first, that wait for a person for the same reason.
type StopGroup struct {
	Operations []fleet.Operation
	BulkAnswer string // answers all of them, if they ask and the answer loses no data
}

// IsAsking reports whether the operations ask a question. Otherwise they have failed.
func (s StopGroup) IsAsking() bool { return s.Operations[0].State == fleet.Asking }

func (s StopGroup) IDs() []string {
	return lists.Map(s.Operations, func(op fleet.Operation) string { return op.ID })
}

// StopGroups groups the operations that wait for a person, in one cluster or, if clusterID is "", in all. Questions come first,
// then failures that no later operation has followed.
func (r *Runner) StopGroups(ctx context.Context, clusterID string) ([]StopGroup, error) {
	all, err := r.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking, fleet.Failed}, ClusterID: clusterID, Latest: true})
	if err != nil {
		return nil, err
	}
	return r.GroupStopped(ctx, all)
}

// GroupStopped is like StopGroups for the given operations, which must be ordered newest first.
func (r *Runner) GroupStopped(ctx context.Context, ops []fleet.Operation) ([]StopGroup, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	ids := lists.Map(ops, func(op fleet.Operation) string { return op.ServerID })

	servers, err := r.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	names := map[string][]string{}
	for _, s := range servers {
		names[s.ID] = []string{s.Name, s.Hostname()}
	}

	index := map[string]int{}
	var groups []StopGroup
	for _, op := range slices.Backward(ops) {
		if op.State != fleet.Asking && op.State != fleet.Failed {
			continue
		}
		key := op.StopKey(names[op.ServerID]...)
		i, known := index[key]
		if !known {
			i, index[key] = len(groups), len(groups)
			groups = append(groups, StopGroup{BulkAnswer: op.Question.BulkAnswer()})
		}
		groups[i].Operations = append(groups[i].Operations, op)
	}

	slices.SortStableFunc(groups, func(a, b StopGroup) int {
		switch {
		case a.IsAsking() == b.IsAsking():
			return 0
		case a.IsAsking():
			return -1
		}
		return 1
	})

	return groups, nil
}

// StopGroupOf returns the group that contains the operation. An operation that neither asks nor has failed forms a group of its own.
func (r *Runner) StopGroupOf(ctx context.Context, id string) (StopGroup, error) {
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return StopGroup{}, err
	}
	alone := StopGroup{Operations: []fleet.Operation{op}, BulkAnswer: op.Question.BulkAnswer()}
	if op.State != fleet.Asking && op.State != fleet.Failed {
		return alone, nil
	}
	all, err := r.StopGroups(ctx, "")
	for _, group := range all {
		if slices.Contains(group.IDs(), id) {
			return group, err
		}
	}
	return alone, err // a later operation has followed it
}

// BulkResult is the result of RetryAll or ApproveAll for one operation.
type BulkResult struct {
	ID  string
	Err error // nil on success
}

// maxParallelBulk limits how many operations a bulk action handles concurrently. Some contact their machines, which may not answer.
const maxParallelBulk = 8

// RetryAll calls RetryWith for each operation. A refusal does not affect the others, and an operation that was already retried
// concurrently counts as a success. An unknown id is an error, and nothing is retried.
func (r *Runner) RetryAll(ctx context.Context, actor string, ids []string, options RetryOptions) ([]BulkResult, error) {
	return r.runBulk(ctx, ids, func(id string) error { return r.RetryWith(ctx, actor, id, options) }, func(fleet.Operation) bool { return true })
}

// ApproveAll calls Approve for each operation, with the same rules as RetryAll. An answer that names a disk fits at most one
// operation; StopGroup.BulkAnswer fits all.
func (r *Runner) ApproveAll(ctx context.Context, actor string, ids []string, answer string) ([]BulkResult, error) {
	return r.runBulk(ctx, ids, func(id string) error { return r.Approve(ctx, actor, id, answer) }, func(op fleet.Operation) bool { return op.Answer != "" })
}

// runBulk calls do once for each distinct id and returns the results in order. After a conflict, alreadyDone reports whether
// another caller has just done the same to the now active operation.
func (r *Runner) runBulk(ctx context.Context, ids []string, do func(id string) error, alreadyDone func(fleet.Operation) bool) ([]BulkResult, error) {
	var all []string
	seen := map[string]bool{}
	for _, id := range ids {
		if seen[id] {
			continue
		}
		seen[id] = true
		if _, err := r.Store.Operation(ctx, id); err != nil {
			return nil, err
		}
		all = append(all, id)
	}

	if len(all) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "specify an operation").WithHint("to list them: %s", fleet.Command("operation list", ""))
	}
	results, slots := make([]BulkResult, len(all)), make(chan struct{}, maxParallelBulk)
	var wg panics.WaitGroup
	for i, id := range all {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			err := do(id)
			if fleet.KindOf(err) == fleet.Conflict {
				if op, e := r.Store.Operation(ctx, id); e == nil && !op.State.IsFinal() && op.State != fleet.Asking && alreadyDone(op) {
					err = nil
				}
			}
			results[i] = BulkResult{ID: id, Err: err}
		})
	}
	wg.Wait()

	return results, nil
}
