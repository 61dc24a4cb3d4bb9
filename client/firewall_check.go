package client

import "time"

// FirewallCheck is the result of trying the ports of a cluster's nodes, and the paths between them. Nodes with the same result
// share a row, and rows with a fault come first.
type FirewallCheck struct {
	CheckedAt time.Time       `json:"checkedAt"`
	On        bool            `json:"on" doc:"the firewall is on; without it, the rules let everything in"`
	Faults    []FirewallFault `json:"faults" doc:"what is wrong; empty if the check has passed"`
	Ports     []CheckedPort   `json:"ports"`
	Paths     []CheckedPath   `json:"paths"`
	Notes     []string        `json:"notes,omitempty" doc:"sentences about what was not tried, and what the result does not prove"`
}

// FirewallFault is something that a check has found wrong.
type FirewallFault struct {
	Text string `json:"text"`
	Hint string `json:"hint" doc:"what mends it"`
}

// NodeGroup is a set of nodes with the same result.
type NodeGroup struct {
	Label string   `json:"label" doc:"the group in a few words: cp-1; all workers; w-1, w-2 and 7 more"`
	Names []string `json:"names"`
}

// CheckedPort compares what the manager has measured at a port with what follows from the rules.
type CheckedPort struct {
	Nodes    NodeGroup `json:"nodes"`
	Service  string    `json:"service" doc:"what the port is for: etcd"`
	Protocol string    `json:"protocol" enum:"tcp,udp"`
	Port     int       `json:"port"`
	Measured string    `json:"measured" enum:"open,refused,no answer,not tried" doc:"by a connection from the manager; refused: it came through, and nothing listens. UDP is not tried"`
	Manager  string    `json:"manager" enum:"open,closed,unknown" doc:"what follows from the rules for the manager"`
	Stranger string    `json:"stranger" enum:"open,closed,unknown" doc:"what follows from the rules for an address that they do not name"`
	Fault    bool      `json:"fault,omitempty" doc:"the measurement disagrees with the rules"`
}

// CheckedPath holds the reach and the packet size between two groups of nodes.
type CheckedPath struct {
	From       NodeGroup `json:"from"`
	To         NodeGroup `json:"to"`
	Via        string    `json:"via" doc:"the network between them: public, Cloud network, vSwitch, KubeSpan over public"`
	Reach      string    `json:"reach" enum:"yes,no,unknown"`
	ReachBasis string    `json:"reachBasis" enum:"measured,derived" doc:"derived: it follows from the rules"`
	MTU        int       `json:"mtu,omitempty" doc:"the largest packet between the nodes, in bytes, derived from their links and the network; absent: unknown"`
	PodMTU     int       `json:"podMtu,omitempty" doc:"the same between their pods"`
	Large      string    `json:"large" enum:"pass,lost,not tried" doc:"what was measured with packets of the full size"`
	Fault      bool      `json:"fault,omitempty"`
}

// The values of CheckedPort and CheckedPath.
const (
	PortOpen     = "open"
	PortRefused  = "refused"
	PortNoAnswer = "no answer"
	PortClosed   = "closed"

	ReachYes = "yes"
	ReachNo  = "no"

	BasisMeasured = "measured"
	BasisDerived  = "derived"

	LargePass = "pass"
	LargeLost = "lost"

	CheckNotTried = "not tried"
	CheckUnknown  = "unknown"
)
