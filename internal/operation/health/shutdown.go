package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// shutdownDetectionDelay is how long it may take after a shutdown until the server is recorded as down.
const shutdownDetectionDelay = 10 * time.Minute

// downgradeShutdownFaults clears Urgent on faults caused only by servers that a user has shut down through the manager. It
// returns the IDs of these servers.
func downgradeShutdownFaults(ctx context.Context, r *operation.Runner, report ClusterReport, faults []fleet.Fault) (poweredOff map[string]bool, err error) {
	unreachable := map[string]fleet.Server{}
	for _, n := range report.Nodes {
		if n.Problem != "" && !report.isNodeReady(n.Server.Hostname()) {
			unreachable[n.Server.ID] = n.Server
		}
	}
	latest, err := r.Store.LatestOperations(ctx, slices.Collect(maps.Keys(unreachable))...)
	if err != nil {
		return nil, err
	}
	poweredOff = map[string]bool{}
	for id, op := range latest {
		if unreachable[id].StateSince.After(op.FinishedAt.Add(shutdownDetectionDelay)) {
			continue // it has run since; it was powered on elsewhere
		}
		if poweredOff[id], err = leftServerOff(ctx, r, *op); err != nil {
			return nil, err
		}
	}
	for i := range faults {
		faults[i].Urgent = faults[i].Urgent && !faults[i].CausedOnlyBy(func(id string) bool { return poweredOff[id] })
	}
	return poweredOff, nil
}

// leftServerOff reports whether the operation left its server powered off on request.
func leftServerOff(ctx context.Context, r *operation.Runner, op fleet.Operation) (bool, error) {
	type switching interface{ StaysOff() bool }
	v := verb.ByKind(op.Kind)
	if _, ok := v.Options.(switching); !ok || op.State != fleet.Succeeded {
		return false, nil
	}
	input, err := r.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return false, err
	}
	options, err := v.ParseOptions(input)
	return err == nil && options.(switching).StaysOff(), nil // a later release may have stored unknown options
}
