package fleet

// Cause is the machine-readable reason why something stopped. Programs switch on it, pages render it in their own way, and
// failures with the same cause are handled together.
type Cause struct {
	Code     Code     `json:"Code,omitempty"`    // "" if unclassified
	Disks    []Disk   `json:"Disks,omitempty"`   // the disks concerned, or the unsuitable candidates
	Servers  []string `json:"Servers,omitempty"` // names of other servers involved
	Address  string   `json:"Address,omitempty"` // the address that is unreachable, or where the wrong machine answers
	Remedies []Remedy `json:"Ways,omitempty"`    // the remedies that the hint mentions
}

// Empty reports whether nothing is known beyond the error's text.
func (c *Cause) Empty() bool {
	return c.Code == "" && c.Address == "" && len(c.Disks)+len(c.Servers)+len(c.Remedies) == 0
}

// Code identifies a cause. Codes are stored and are part of the API: never rename or reuse one.
type Code string

// Cause codes. Code.String explains each of them.
const (
	CodeAssignment          Code = "assignment"
	CodeIsNode              Code = "is-node"
	CodeGone                Code = "gone"
	CodeNoAddress           Code = "no-address"
	CodeBusy                Code = "busy"
	CodeCredentials         Code = "credentials"
	CodeNoRestart           Code = "no-restart"
	CodeRescueUnreachable   Code = "rescue-silent"
	CodeRescueLost          Code = "rescue-lost"
	CodeNoRescue            Code = "no-rescue"
	CodeHostKey             Code = "host-key"
	CodeTools               Code = "tools"
	CodeUUID                Code = "uuid"
	CodeNoDisk              Code = "no-disk"
	CodeDiskHeld            Code = "disk-held"
	CodeDiskFailing         Code = "disk-failing"
	CodeNetwork             Code = "network"
	CodeImage               Code = "image"
	CodeImageUnreachable    Code = "image-silent"
	CodeRegistryBlocked     Code = "registry-blocked"
	CodeChecksum            Code = "checksum"
	CodeKernel              Code = "kernel"
	CodeManagerUnreachable  Code = "unreachable"
	CodeConfigNotFetched    Code = "config-unasked"
	CodeConfigRefused       Code = "config-refused"
	CodeOtherMachine        Code = "other-machine"
	CodeOtherTalos          Code = "other-talos"
	CodeTalosTooOld         Code = "talos-too-old"
	CodeTalosUnreachable    Code = "talos-silent"
	CodeNotReady            Code = "not-ready"
	CodeNoControlPlane      Code = "no-control-plane"
	CodeEtcd                Code = "etcd"
	CodeEtcdMember          Code = "etcd-member"
	CodeDuplicate           Code = "duplicate"
	CodeLost                Code = "lost"
	CodeAPIUnreachable      Code = "api-silent"
	CodeEndpointUnreachable Code = "endpoint-silent"
	CodeTokens              Code = "tokens"
	CodePods                Code = "pods"
	CodeWorkloads           Code = "workloads"
	CodePrivateLink         Code = "private-link"
	CodeController          Code = "controller"
	CodeOldManager          Code = "old-manager"
	CodeBug                 Code = "bug"
)

// String describes the cause in a phrase that can follow the name of a server or cluster. It returns "" for an unknown code.
func (c Code) String() string { return codeDescriptions[c] }

var codeDescriptions = map[Code]string{
	CodeAssignment:          "its assignment is missing or has changed",
	CodeIsNode:              "it is a running node, which would be lost",
	CodeGone:                "its account no longer lists it",
	CodeNoAddress:           "it has no address",
	CodeBusy:                "its provider is still busy with it",
	CodeCredentials:         "the provider rejects the account's credentials",
	CodeNoRestart:           "it needs a manual restart",
	CodeRescueUnreachable:   "the rescue system is unreachable",
	CodeRescueLost:          "it has left the rescue system",
	CodeNoRescue:            "a system other than the rescue system responds",
	CodeHostKey:             "SSH presents an unexpected host key",
	CodeTools:               "its rescue system lacks an install prerequisite",
	CodeUUID:                "its UUID is missing or not unique",
	CodeNoDisk:              "the install disk is missing",
	CodeDiskHeld:            "its disk is still in use",
	CodeDiskFailing:         "its disk cannot be written",
	CodeNetwork:             "its network settings cannot be passed to Talos",
	CodeImage:               "no compatible image exists",
	CodeImageUnreachable:    "the image cannot be fetched",
	CodeRegistryBlocked:     "registry.k8s.io blocks the server's IP address",
	CodeChecksum:            "the image has the wrong checksum",
	CodeKernel:              "Talos cannot be started from its rescue system",
	CodeManagerUnreachable:  "servers cannot reach the manager",
	CodeConfigNotFetched:    "Talos did not fetch its config",
	CodeConfigRefused:       "Talos rejects its config",
	CodeOtherMachine:        "another machine responds at its address",
	CodeOtherTalos:          "it runs a different Talos than was installed",
	CodeTalosTooOld:         "a node's Talos is too old for this Kubernetes",
	CodeTalosUnreachable:    "the Talos API is unreachable",
	CodeNotReady:            "its node does not become Ready",
	CodeNoControlPlane:      "no control plane is reachable",
	CodeEtcd:                "etcd does not start",
	CodeEtcdMember:          "it is still an etcd member",
	CodeDuplicate:           "another record stands for the same cluster",
	CodeLost:                "a server declared lost would harm the cluster",
	CodeAPIUnreachable:      "the Kubernetes API is unreachable",
	CodeEndpointUnreachable: "the cluster endpoint is unreachable",
	CodeTokens:              "pods would lose their tokens",
	CodePods:                "its pods cannot be evicted",
	CodeWorkloads:           "volumes or workloads depend on it",
	CodePrivateLink:         "it is cut off from the private network",
	CodeController:          "its controller manager or scheduler does not stay up",
	CodeOldManager:          "this version of Talos Manager does not support the operation",
	CodeBug:                 "a bug in Talos Manager",
}

// CauseOf returns the outermost cause in err's chain that has a code, with the remedies of err's hint.
func CauseOf(err error) Cause {
	e := findError(err, func(e *Error) bool { return e.Cause.Code != "" })
	e.Cause.Remedies = AdviceOf(err).Remedies
	return e.Cause
}
