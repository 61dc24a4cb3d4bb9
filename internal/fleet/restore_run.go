package fleet

import "time"

// RestoreRun is the progress of a restore test that the manager runs itself. It is no Operation, because an operation stores its
// input in order to resume, and the key of the backups must not be stored.
type RestoreRun struct {
	ClusterID  string    `json:"-"`
	AliveUntil time.Time `json:"-"` // the manager that runs it extends this, and clears it at the end
	Actor      string    `json:"actor"`
	BackupAt   time.Time `json:"backupAt"`
	StartedAt  time.Time `json:"startedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	Log        []string  `json:"log,omitempty"`
	Drill      Drill     `json:"drill,omitzero"`    // the result; zero if there is none
	Problem    string    `json:"problem,omitempty"` // why it finished without a result; not the backup's fault
}

func (r RestoreRun) IsRunning(now time.Time) bool { return r.AliveUntil.After(now) }

// WasInterrupted reports whether the manager stopped before the test finished.
func (r RestoreRun) WasInterrupted(now time.Time) bool {
	return !r.StartedAt.IsZero() && r.FinishedAt.IsZero() && !r.IsRunning(now)
}
