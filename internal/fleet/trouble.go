package fleet

import (
	"regexp"
	"slices"
	"time"
)

// What of a cluster is looked at, as troubles have it.
const (
	TroubleReturned    = "returned" // a server that was given up as lost runs again
	TroubleAddress     = "address"  // Kubernetes has a node at the address of another server
	TroubleEtcd        = "etcd"
	TroubleAPI         = "kubernetes"
	TroubleEndpoint    = "endpoint"
	TroubleTalos       = "talos"   // whether a node answers
	TroubleVote        = "vote"    // whether a control plane votes in etcd
	TroubleService     = "service" // one of Talos, as "service kubelet"
	TroubleSays        = "says"    // what Talos itself says is not well
	TroubleNode        = "node"    // what Kubernetes says of a node
	TroubleDisk        = "disk"    // whether a file system fills
	TroubleCordon      = "cordon"
	TroubleDatabase    = "database" // of etcd: its size, its alarms, and whether it is behind
	TroubleCertificate = "certificate"
	TroubleBackup      = "backup"
	TroubleAccess      = "access" // of a person, or the authorities by which people log in
)

// TroubleStage is how far a trouble has come. Stages are stored.
type TroubleStage string

// The stages of a trouble, in order. It may end at any of them.
const (
	// Expected is a trouble that an operation explains, such as a reboot. It is shown nowhere, and forgotten when it ends.
	Expected TroubleStage = "expected"
	// Seen is a trouble that is in the cluster's history, but that nobody is told of: it may be over at the next look.
	Seen TroubleStage = "seen"
	// Confirmed is a trouble that needs a person.
	Confirmed TroubleStage = ""
)

// Trouble is something that is not well with a cluster or a node of it, from the moment when it was first seen until it was gone.
type Trouble struct {
	ID        string
	ClusterID string
	ServerID  string // of the server whose node it is, "" if it is about the cluster, or a node of no server here
	Node      string // name of the node, "" if it is about the cluster
	Check     string
	Why       string
	Urgent    bool // the cluster or the node does not work as it should; else it will not for long
	Hint      Advice
	Stage     TroubleStage
	Since     time.Time
	Until     time.Time // zero: it is there still
	// Causes are the ids of the servers that together explain it, as some that reboot, if that is not the server itself. They are not written down.
	Causes []string
}

// Of are the ids of the servers that it comes from.
func (t Trouble) Of() []string {
	if len(t.Causes) == 0 && t.ServerID != "" {
		return []string{t.ServerID}
	}
	return t.Causes
}

// OnlyOf says whether it comes from servers, and each of them is such a one.
func (t Trouble) OnlyOf(such func(serverID string) bool) bool {
	return len(t.Of()) > 0 && !slices.ContainsFunc(t.Of(), func(id string) bool { return !such(id) })
}

// String is what and why, for people.
func (t Trouble) String() string {
	switch {
	case t.Node != "":
		return OfNode(t.Node) + t.Why
	case t.Check == TroubleEtcd:
		return "etcd: " + t.Why
	case t.Check == TroubleAPI:
		return "Kubernetes API: " + t.Why
	}
	return t.Why
}

// OfNode is how a text begins that is about a node.
func OfNode(name string) string { return "node " + name + ": " }

// worse is what a trouble can say that is worse than what else is said of the same: that etcd lacks more than a member, or that a backup is known
// not to bring the cluster back.
var worse = regexp.MustCompile(`^(no quorum|no control plane|control planes list|the drill of)`)

// Grade is how bad it is, beside the same trouble at another time.
func (t Trouble) Grade() (grade int64) {
	if t.Urgent {
		grade++
	}
	if worse.MatchString(t.Why) {
		grade++
	}
	return grade
}

// Same says whether two looks have found the same trouble, though it may be worse by now.
func (t Trouble) Same(other Trouble) bool {
	return t.ClusterID == other.ClusterID && t.ServerID == other.ServerID && t.Node == other.Node && t.Check == other.Check
}
