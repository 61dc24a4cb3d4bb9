package fleet

import "time"

// Loss records that a node was given up as lost: its cluster went on without it, and nothing on its disks was deleted.
// The zero value means that it was not, or that the server has been installed again.
type Loss struct {
	At        time.Time
	ClusterID string // "" if an earlier release gave it up and its records no longer say which
	Role      Role
	Hostname  string // of its node at the time
}

// IsLost reports whether the server was given up as lost and still has the disks that it had then.
func (s *Server) IsLost() bool { return !s.Lost.At.IsZero() }

// GiveUp returns the record of a node that is given up at the given time.
func (s *Server) GiveUp(at time.Time) Loss {
	return Loss{At: at, ClusterID: s.Assignment.ClusterID, Role: s.Assignment.Role, Hostname: s.Hostname()}
}
