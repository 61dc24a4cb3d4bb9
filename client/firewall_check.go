package client

import "time"

// FirewallCheck is the result of trying the ports of a cluster's nodes, and the paths between them. Nodes with the same result
// share a row, and rows with a fault come first.
type FirewallCheck struct {
	CheckedAt time.Time       `json:"checkedAt"`
	On        bool            `json:"on" doc:"the firewall is enabled; otherwise all traffic is allowed"`
	Faults    []FirewallFault `json:"faults" doc:"problems found; empty if the check passed"`
	Ports     []CheckedPort   `json:"ports"`
	Paths     []CheckedPath   `json:"paths"`
	Notes     []string        `json:"notes,omitempty" doc:"what was not tested, and the limits of the result"`
}

// FirewallFault is something that a check has found wrong.
type FirewallFault struct {
	Text string `json:"text"`
	Hint string `json:"hint" doc:"how to fix it"`
}

// NodeGroup is a set of nodes with the same result.
type NodeGroup struct {
	Label string   `json:"label" doc:"short label of the group: cp-1; all workers; w-1, w-2 and 7 more"`
	Names []string `json:"names"`
}

// CheckedPort compares what the manager has measured at a port with what follows from the rules.
type CheckedPort struct {
	Nodes    NodeGroup `json:"nodes"`
	Service  string    `json:"service" doc:"service that uses the port: etcd"`
	Protocol string    `json:"protocol" enum:"tcp,udp"`
	Port     int       `json:"port"`
	Measured string    `json:"measured" enum:"open,refused,no answer,not tried" doc:"result of connecting from the manager; refused: not filtered, but nothing is listening. UDP is not tested"`
	Manager  string    `json:"manager" enum:"open,closed,unknown" doc:"expected state for the manager, based on the rules"`
	Stranger string    `json:"stranger" enum:"open,closed,unknown" doc:"expected state for an address that no rule lists"`
	Fault    bool      `json:"fault,omitempty" doc:"the measurement disagrees with the rules"`
}

// CheckedPath holds the reach and the packet size between two groups of nodes.
type CheckedPath struct {
	From       NodeGroup `json:"from"`
	To         NodeGroup `json:"to"`
	Via        string    `json:"via" doc:"the network between them: public, Cloud network, vSwitch, KubeSpan over public"`
	Reach      string    `json:"reach" enum:"yes,no,unknown"`
	ReachBasis string    `json:"reachBasis" enum:"measured,derived" doc:"derived: inferred from the rules"`
	MTU        int       `json:"mtu,omitempty" doc:"MTU between the nodes in bytes, derived from their links and the network; absent: unknown"`
	PodMTU     int       `json:"podMtu,omitempty" doc:"MTU between their pods"`
	Large      string    `json:"large" enum:"pass,lost,not tried" doc:"test result with full-size packets"`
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
