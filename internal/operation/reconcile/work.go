package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/store"
)

// minExpectedDowntime is how long any operation may keep a node down before that appears in the history.
const minExpectedDowntime = 5 * time.Minute

// work is what operations are doing to servers and clusters.
type work struct {
	byServer map[string]fleet.Operation
	// reconfiguring holds the clusters in which an operation changes all nodes without an operation on each. It restarts their
	// services, and their configs lag behind the settings until it ends.
	reconfiguring map[string]bool
}

// loadWork reads the operations that are unfinished, or have succeeded since the given time.
func (r *Reconciler) loadWork(ctx context.Context, since time.Time) (work, error) {
	active, err := r.Store.Operations(ctx, store.OperationFilter{Active: true})
	if err != nil {
		return work{}, err
	}
	finished, err := r.Store.Operations(ctx, store.OperationFilter{FinishedSince: since})
	finished = slices.DeleteFunc(finished, func(op fleet.Operation) bool { return op.State != fleet.Succeeded || !op.FinishedAt.After(since) })

	w := work{byServer: map[string]fleet.Operation{}, reconfiguring: map[string]bool{}}
	for _, op := range append(finished, active...) {
		if op.ServerID != "" {
			w.byServer[op.ServerID] = op
		} else if verb.ByKind(op.Kind).Reconfigures {
			w.reconfiguring[op.ClusterID] = true
		}
	}
	return w, err
}

func (w work) isBusy(serverID string) bool { return w.byServer[serverID].ID != "" }

// explains reports whether a fault comes only from servers that operations work on, possibly along with servers that are off on
// purpose. An operation may wait for an answer all night, and explains no urgent fault meanwhile.
func (w work) explains(fault fleet.Fault, report health.ClusterReport) bool {
	busy := func(serverID string) bool {
		return w.isBusy(serverID) && (!fault.Urgent || w.byServer[serverID].State != fleet.Asking)
	}
	return slices.ContainsFunc(fault.SourceServerIDs(), busy) && fault.CausedOnlyBy(func(serverID string) bool { return busy(serverID) || report.IsSwitchedOff(serverID) })
}

// expectedDowntime returns how long the operations that explain a fault may keep it out of the history.
func (w work) expectedDowntime(fault fleet.Fault) time.Duration {
	longest := minExpectedDowntime
	for _, id := range fault.SourceServerIDs() {
		if w.isBusy(id) {
			longest = max(longest, verb.ByKind(w.byServer[id].Kind).Duration)
		}
	}
	return longest
}
