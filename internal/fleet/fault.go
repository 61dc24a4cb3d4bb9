package fleet

import (
	"slices"
	"time"
)

// Values of Fault.Check: the health check that found the fault.
const (
	FaultReturned    = "returned" // a server that was given up as lost runs again
	FaultAddress     = "address"  // Kubernetes has a node at the address of another server
	FaultEtcd        = "etcd"
	FaultAPI         = "kubernetes"
	FaultEndpoint    = "endpoint"
	FaultManifest    = "manifest"
	FaultAddon       = "addon"      // as in "addon hccm"
	FaultTalos       = "talos"      // a node does not answer
	FaultVote        = "vote"       // a control plane has no vote in etcd
	FaultService     = "service"    // a Talos service, as in "service kubelet"
	FaultDiagnostic  = "says"       // Talos itself reports a problem
	FaultNode        = "node"       // Kubernetes reports a problem with a node
	FaultLink        = "link"       // a node is cut off from the private network
	FaultController  = "controller" // as in "controller kube-scheduler"
	FaultDisk        = "disk"       // a file system is filling up
	FaultCordon      = "cordon"
	FaultTaint       = "taint"    // a node waits for a cloud controller
	FaultDatabase    = "database" // etcd's size, alarms or lag
	FaultCertificate = "certificate"
	FaultBackup      = "backup"
	FaultGroup       = "group"     // a node pool needs input
	FaultProduct     = "product"   // Hetzner stops selling something that the cluster would order again
	FaultDuplicate   = "duplicate" // another record stands for the same cluster
	FaultRecovery    = "recovery"  // it has stopped before etcd was restored
	FaultSpec        = "spec"      // the control planes differ from the cluster's spec
	FaultClock       = "clock"     // a control plane's clock differs from the manager's
	FaultAccess      = "access"    // a user's credentials, or the CAs that sign them
)

// FaultStage is how far a fault has escalated. Stages are stored.
type FaultStage string

// The stages of a fault, in order. A fault may end at any of them.
const (
	// StageExpected marks a fault that an operation explains, such as a reboot. The fault is not shown, and is deleted when it ends.
	StageExpected FaultStage = "expected"
	// StageSeen marks a fault that is in the cluster's history but not yet notified, because the next check may find it gone.
	StageSeen FaultStage = "seen"
	// StageConfirmed marks a fault that needs a person.
	StageConfirmed FaultStage = ""
)

// Fault is a problem of a cluster or one of its nodes, from when it was first seen until it ended.
type Fault struct {
	ID        string
	ClusterID string
	ServerID  string // "" for the whole cluster, or for a node without a server record
	Node      string // node name; "" for the whole cluster
	Check     string
	Reason    string
	Urgent    bool // it is failing now, not just about to
	Hint      Advice
	Detail    FaultDetail
	Stage     FaultStage
	Since     time.Time
	Until     time.Time // zero while it lasts
	// CausedBy holds the IDs of other servers that together explain the fault, such as rebooting ones. It is not stored.
	CausedBy []string
}

// FaultCode refines a fault's Check. Codes are stored: never rename or reuse one.
type FaultCode string

// The fault codes, with the fields of FaultDetail that they fill.
const (
	NoQuorum           FaultCode = "no-quorum"
	Firewalled         FaultCode = "firewalled"     // Talos does not answer, but Kubernetes lists the node as Ready
	CutOff             FaultCode = "cut-off"        // nothing in the cluster answers
	OtherCluster       FaultCode = "other-cluster"  // Talos answers with another cluster's certificates
	NotRegistered      FaultCode = "not-registered" // Kubernetes has no node of this name
	NoCNI              FaultCode = "no-cni"         // see NoCNIReason
	ServiceDown        FaultCode = "service-down"   // Name, Text
	DiskFilling        FaultCode = "disk-filling"   // Name, Percent
	DatabaseLarge      FaultCode = "database-large" // Size, InUse
	AddonUnready       FaultCode = "addon-unready"
	TokenRejected      FaultCode = "token-rejected"
	TokenOutdated      FaultCode = "token-outdated"
	LinkDown           FaultCode = "link-down"       // Name
	ControllerDown     FaultCode = "controller-down" // Name, Text
	DatabaseFull       FaultCode = "database-full"
	CAExpiring         FaultCode = "ca-expiring"          // Name, At
	CertExpiring       FaultCode = "certificate-expiring" // Name, At
	BackupOverdue      FaultCode = "backup-overdue"       // At, which is zero if there is no backup
	RestoreTestFailed  FaultCode = "restore-test-failed"  // At, Text
	RestoreTestOverdue FaultCode = "restore-test-overdue" // At, which is zero if none has passed
	LostServerRuns     FaultCode = "lost-server-runs"     // Name, Text
)

// FaultDetail holds the facts of a fault, so that no reader has to parse its Reason. It is empty if only the text is known.
type FaultDetail struct {
	Code    FaultCode `json:"code,omitempty"`
	Name    string    `json:"name,omitempty"` // of the service, mount point, component or server
	Text    string    `json:"text,omitempty"` // the error or the harm
	Percent int       `json:"percent,omitempty"`
	Size    int64     `json:"size,omitempty"`  // bytes
	InUse   int64     `json:"inUse,omitempty"` // bytes
	At      time.Time `json:"at,omitzero"`
}

// SourceServerIDs returns the IDs of the servers that cause the fault: CausedBy, or else ServerID.
func (f Fault) SourceServerIDs() []string {
	if len(f.CausedBy) == 0 && f.ServerID != "" {
		return []string{f.ServerID}
	}
	return f.CausedBy
}

// CausedOnlyBy reports whether the fault has source servers and all of them satisfy match.
func (f Fault) CausedOnlyBy(match func(serverID string) bool) bool {
	return len(f.SourceServerIDs()) > 0 && !slices.ContainsFunc(f.SourceServerIDs(), func(id string) bool { return !match(id) })
}

// String returns the subject and the reason, for display.
func (f Fault) String() string {
	switch {
	case f.Node != "":
		return "node " + f.Node + ": " + f.Reason
	case f.Check == FaultEtcd:
		return "etcd: " + f.Reason
	case f.Check == FaultAPI:
		return "Kubernetes API: " + f.Reason
	}
	return f.Reason
}

// SameAs reports whether two checks found the same fault, regardless of its reason and severity.
func (f Fault) SameAs(other Fault) bool {
	return f.ClusterID == other.ClusterID && f.ServerID == other.ServerID && f.Node == other.Node && f.Check == other.Check
}
