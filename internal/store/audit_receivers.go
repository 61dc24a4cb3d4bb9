package store

import (
	"context"
	"time"
)

// AuditCursor says how far a receiver of the audit log has got. Replicas share it.
type AuditCursor struct {
	Seq int64  `json:"seq"` // of the last entry that the receiver took
	ID  string `json:"id"`  // of that entry
	// BusyUntil keeps other replicas from sending: one is at it, or the last attempt failed a moment ago.
	BusyUntil    time.Time `json:"busyUntil,omitzero"`
	Problem      string    `json:"problem,omitempty"` // why the last attempt failed
	ProblemSince time.Time `json:"problemSince,omitzero"`
}

func auditCursorSetting(receiver string) string { return "audit.cursor." + receiver }

// AuditCursor returns the cursor of a receiver, which is zero until it is first sent to.
func (s *Store) AuditCursor(ctx context.Context, receiver string) (c AuditCursor, err error) {
	err = s.JSONSetting(ctx, auditCursorSetting(receiver), &c)
	return c, err
}

// SwapAuditCursor writes the cursor of a receiver if it is still old, and reports whether it did.
func (s *Store) SwapAuditCursor(ctx context.Context, receiver string, old, c AuditCursor) (bool, error) {
	return s.CompareAndSwapSetting(ctx, auditCursorSetting(receiver), mustJSON(old), mustJSON(c))
}
