package operation

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Paced returns d divided by Env.Pace.
func (r *Runner) Paced(d time.Duration) time.Duration {
	return time.Duration(float64(d) / r.Pace)
}

// Wait is workflow.Wait with a paced interval. Durations that the caller adds to the result are not paced.
func (r *Runner) Wait(reason string, interval time.Duration) *workflow.Pause {
	return workflow.Wait(reason, r.Paced(interval))
}

// WaitAtMost is like Wait, and fails the operation after the paced timeout.
func (r *Runner) WaitAtMost(reason string, interval, timeout time.Duration) *workflow.Pause {
	return r.Wait(reason, interval).WithTimeout(r.Paced(timeout))
}

// PacedTimeout is Paced for a deadline that a step checks itself. It respects workflow.Options.MinTimeout, as waits do.
func (r *Runner) PacedTimeout(d time.Duration) time.Duration {
	return max(r.Paced(d), min(d, r.Engine.MinTimeout()))
}
