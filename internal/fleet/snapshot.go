package fleet

import "time"

// EtcdSnapshot describes a copy of a cluster's etcd database.
type EtcdSnapshot struct {
	ID        string
	ClusterID string
	Source    string // the server that it was taken from, or the name of the uploaded file
	Revision  int64  // etcd revision; higher is newer
	Size      int64  // bytes
	// HasChecksum is set if the file ends with its own checksum, as etcd's snapshots do. A plain copy of the database file has none.
	HasChecksum bool
	MadeAt      time.Time // when it was stored
	TakenAt     time.Time // zero if unknown
	Members     []string  // the node names of its etcd members
}

// DescribeAge returns "on 2026-01-02 15:04 UTC, 3h ago", or "at an unknown time".
func (s EtcdSnapshot) DescribeAge(now time.Time) string {
	if s.TakenAt.IsZero() {
		return "at an unknown time"
	}
	age := max(time.Minute, now.Sub(s.TakenAt).Round(time.Minute))
	return "on " + s.TakenAt.UTC().Format("2006-01-02 15:04 MST") + ", " + FormatDuration(age) + " ago"
}
