package fleet

import "time"

// LostRecord records that a node was given up as lost: its cluster went on without it, and nothing on its disks was deleted. The
// zero value means that it was not, or that the server has been reinstalled.
type LostRecord struct {
	At        time.Time
	ClusterID string // "" if an earlier release gave it up without recording the cluster
	Role      Role
	Hostname  string // of its node at the time
}

// IsLost reports whether the server was given up as lost and still has the disks that it had then.
func (s *Server) IsLost() bool { return !s.Lost.At.IsZero() }

// NewLostRecord returns the record for giving up s at the given time. It does not modify s.
func (s *Server) NewLostRecord(at time.Time) LostRecord {
	return LostRecord{At: at, ClusterID: s.Assignment.ClusterID, Role: s.Assignment.Role, Hostname: s.Hostname()}
}
