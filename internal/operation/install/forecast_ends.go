package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ForecastInstallEnds predicts when each active install ends, by server ID. It omits installs that are asking a person or
// waiting for something that will not happen.
func (o *Operations) ForecastInstallEnds(ctx context.Context) (map[string]time.Time, error) {
	in, err := o.loadForecastInput(ctx, nil, Options{})
	if err != nil {
		return nil, err
	}
	asking, err := o.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, States: []fleet.OperationState{fleet.Asking}})
	if err != nil {
		return nil, err
	}

	asks := map[string]bool{}
	for _, op := range asking {
		asks[op.ServerID] = true
	}
	var jobs []installJob
	for _, j := range in.jobs {
		if !asks[j.ServerID] {
			j.alreadyRunning = false
			jobs = append(jobs, j)
		}
	}

	in.jobs = jobs
	ends := map[string]time.Time{}
	for _, s := range in.forecast().Servers {
		if !s.End.IsZero() {
			ends[s.ServerID] = s.End
		}
	}
	return ends, nil
}
