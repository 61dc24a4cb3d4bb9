package operation

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// noticed is how long after a shutdown its server is known to be off.
const noticed = 10 * time.Minute

// calm takes the urgency from what is so because somebody has switched servers off here, and has not switched them on again. It gives those.
func (o *Runner) calm(ctx context.Context, look ClusterLook, all []fleet.Fault) (off map[string]bool, err error) {
	silent := map[string]fleet.Server{}
	for _, n := range look.Nodes {
		if n.Problem != "" && !look.lives(n.Server.Hostname()) {
			silent[n.Server.ID] = n.Server
		}
	}
	latest, err := o.Store.LatestOperations(ctx, slices.Collect(maps.Keys(silent))...)
	if err != nil {
		return nil, err
	}
	off = map[string]bool{}
	for id, op := range latest {
		if silent[id].StateSince.After(op.FinishedAt.Add(noticed)) {
			continue // it has run since: somebody has switched it on elsewhere
		}
		if off[id], err = o.switchedOff(ctx, *op); err != nil {
			return nil, err
		}
	}
	for i := range all {
		all[i].Urgent = all[i].Urgent && !all[i].CausedOnlyBy(func(id string) bool { return off[id] })
	}
	return off, nil
}

// switchedOff says whether an operation has left its server off, as it was told to.
func (o *Runner) switchedOff(ctx context.Context, op fleet.Operation) (bool, error) {
	type switching interface{ StaysOff() bool }
	v := verb.Of(op.Kind)
	if _, may := v.Options.(switching); !may || op.State != fleet.Succeeded {
		return false, nil
	}
	input, err := o.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return false, err
	}
	options, err := v.Read(input)
	return err == nil && options.(switching).StaysOff(), nil // a later release may have told it more
}
