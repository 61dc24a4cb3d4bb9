package operation

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// What stops on one server often stops on its neighbours, too: the same image is gone, the same network is closed, the same
// two disks are there to choose from. Operations are alike if one kind of them stopped at one step for one cause, or asks
// one thing; a person deals with them together. Nothing is decided for all that would lose data of one of them.

// Stop is what several operations wait for a person for, and those that do, the oldest first.
type Stop struct {
	Operations []fleet.Operation
	Shared     string // the word that answers all of them, where they ask and nothing is lost by it
}

// Asks says whether they ask something; else they failed.
func (s Stop) Asks() bool { return s.Operations[0].State == fleet.Asking }

// IDs are those of the operations.
func (s Stop) IDs() []string {
	ids := make([]string, len(s.Operations))
	for i, op := range s.Operations {
		ids[i] = op.ID
	}
	return ids
}

// Stops gathers what waits for a person, in one cluster or ("") everywhere: questions first, then failures that nothing else
// was begun after.
func (o *Runner) Stops(ctx context.Context, clusterID string) ([]Stop, error) {
	all, err := o.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking, fleet.Failed}, ClusterID: clusterID, Latest: true})
	if err != nil {
		return nil, err
	}
	return o.StopsAmong(ctx, all)
}

// StopsAmong is Stops for some operations, the newest first.
func (o *Runner) StopsAmong(ctx context.Context, all []fleet.Operation) ([]Stop, error) {
	if len(all) == 0 {
		return nil, nil
	}
	ids := make([]string, len(all))
	for i, op := range all {
		ids[i] = op.ServerID
	}

	servers, err := o.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	called := map[string][]string{}
	for _, s := range servers {
		called[s.ID] = []string{s.Name, s.Hostname()}
	}

	at := map[string]int{}
	var stops []Stop
	for _, op := range slices.Backward(all) {
		if op.State != fleet.Asking && op.State != fleet.Failed {
			continue
		}
		why := reason(op, called[op.ServerID]...)
		i, known := at[why]
		if !known {
			i, at[why] = len(stops), len(stops)
			stops = append(stops, Stop{Shared: op.Question.BulkAnswer()})
		}
		stops[i].Operations = append(stops[i].Operations, op)
	}

	slices.SortStableFunc(stops, func(a, b Stop) int {
		switch {
		case a.Asks() == b.Asks():
			return 0
		case a.Asks():
			return -1
		}
		return 1
	})

	return stops, nil
}

// Alike lists the operations that stopped for the same reason as this one, or ask the same, itself among them. Of one that does
// neither there is only itself.
func (o *Runner) Alike(ctx context.Context, id string) (Stop, error) {
	op, err := o.Store.Operation(ctx, id)
	if err != nil {
		return Stop{}, err
	}
	alone := Stop{Operations: []fleet.Operation{op}, Shared: op.Question.BulkAnswer()}
	if op.State != fleet.Asking && op.State != fleet.Failed {
		return alone, nil
	}
	all, err := o.Stops(ctx, "")
	for _, stop := range all {
		if slices.Contains(stop.IDs(), id) {
			return stop, err
		}
	}
	return alone, err // something else was begun since
}

// particular is what differs from server to server in one text: addresses, disks, sizes, times.
var particular = regexp.MustCompile(`[^\s]*[0-9][^\s]*`)

// reason is the same for operations that stopped alike: for one cause, or with questions that have one sort of answer. Where an
// earlier release stopped, or nobody gave the cause a code, they have one text but for what is particular.
func reason(op fleet.Operation, names ...string) string {
	alike := fmt.Sprint(op.Kind, op.State, op.Step)
	switch q := op.Question; {
	case op.State == fleet.Asking:
		return fmt.Sprint(alike, q.BulkAnswer(), q.IsDiskChoice(), q.RequireAll, len(q.Disks) > 0)
	case op.Cause.Code != "":
		return fmt.Sprint(alike, op.Cause.Code)
	}
	text := op.Error
	for _, name := range names {
		if name != "" {
			text = regexp.MustCompile(`(^|[^\w.-])`+regexp.QuoteMeta(name)+`($|[^\w-])`).ReplaceAllString(text, "${1}0${2}")
		}
	}
	return fmt.Sprint(alike, particular.ReplaceAllString(text, "0"))
}

// Outcome is what became of what was asked of one of several operations.
type Outcome struct {
	ID  string
	Err error // nil if it is done
}

// atOnce is how many operations are asked something side by side: some of their machines are looked at, and may not answer.
const atOnce = 8

// RetryAll is RetryWith for several. One that is refused does not keep the others from it; one that was taken up meanwhile is not
// taken up twice, and counts as done. An id that is none is an error, and nothing is begun.
func (o *Runner) RetryAll(ctx context.Context, actor string, ids []string, change RetryChange) ([]Outcome, error) {
	return o.each(ctx, ids, func(id string) error { return o.RetryWith(ctx, actor, id, change) }, func(fleet.Operation) bool { return true })
}

// ApproveAll is Approve for several, as RetryAll is for retries. An answer that names a disk fits one of them at most; what fits all
// is in Stop.Shared.
func (o *Runner) ApproveAll(ctx context.Context, actor string, ids []string, answer string) ([]Outcome, error) {
	return o.each(ctx, ids, func(id string) error { return o.Approve(ctx, actor, id, answer) }, func(op fleet.Operation) bool { return op.Answer != "" })
}

// each does something to every operation once, and says how that went, in their order. done tells of one that is under way
// whether somebody else has done it just before.
func (o *Runner) each(ctx context.Context, ids []string, do func(id string) error, done func(fleet.Operation) bool) ([]Outcome, error) {
	var all []string
	seen := map[string]bool{}
	for _, id := range ids {
		if seen[id] {
			continue
		}
		seen[id] = true
		if _, err := o.Store.Operation(ctx, id); err != nil {
			return nil, err
		}
		all = append(all, id)
	}

	if len(all) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "name an operation").WithHint("see which there are: %s", fleet.Command("operation list", ""))
	}
	outcomes, places := make([]Outcome, len(all)), make(chan struct{}, atOnce)
	var busy sync.WaitGroup
	for i, id := range all {
		places <- struct{}{}
		busy.Go(func() {
			defer func() { <-places }()
			err := do(id)
			if fleet.KindOf(err) == fleet.Conflict {
				if op, e := o.Store.Operation(ctx, id); e == nil && !op.State.IsFinal() && op.State != fleet.Asking && done(op) {
					err = nil
				}
			}
			outcomes[i] = Outcome{ID: id, Err: err}
		})
	}
	busy.Wait()

	return outcomes, nil
}
