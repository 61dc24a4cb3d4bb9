package operation

import "time"

// PacedTimeout is Paced for a deadline that a step checks itself. It respects workflow.Options.MinTimeout, as waits do.
func (r *Runner) PacedTimeout(d time.Duration) time.Duration {
	return max(r.Paced(d), min(d, r.Engine.MinTimeout()))
}
