package fleet

import (
	"net/netip"
	"time"
)

// ManagerAddress is an address from which a host of the manager connects to the nodes of a cluster.
type ManagerAddress struct {
	ClusterID string
	Host      string     // the name of the computer that runs the replica
	Local     netip.Addr // as the host has it
	Seen      netip.Addr // as a node sees it; invalid until the host has reached a node
	Unstable  string     // why the host is known to change its address, or ""
	FirstAt   time.Time
	LastAt    time.Time
}
