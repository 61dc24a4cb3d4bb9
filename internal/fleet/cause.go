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
	CodeLost                Code = "lost"
	CodeAPIUnreachable      Code = "api-silent"
	CodeEndpointUnreachable Code = "endpoint-silent"
	CodeTokens              Code = "tokens"
	CodePods                Code = "pods"
	CodeOldManager          Code = "old-manager"
	CodeBug                 Code = "bug"
)

// String describes the cause in a phrase that can follow the name of a server or cluster. It returns "" for an unknown code.
func (c Code) String() string { return codeDescriptions[c] }

var codeDescriptions = map[Code]string{
	CodeAssignment:          "its assignment is missing, or has changed since",
	CodeIsNode:              "it runs as a node, which would be lost",
	CodeGone:                "its account does not list it any more",
	CodeNoAddress:           "it has no address",
	CodeBusy:                "its provider is still busy with it",
	CodeCredentials:         "the provider refuses the login of the account",
	CodeNoRestart:           "it needs a manual restart",
	CodeRescueUnreachable:   "the rescue system does not answer",
	CodeRescueLost:          "it has left the rescue system",
	CodeNoRescue:            "a system other than the rescue system answers",
	CodeHostKey:             "SSH answers with an unexpected host key",
	CodeTools:               "its rescue system lacks something that an install needs",
	CodeUUID:                "its UUID is missing or not unique",
	CodeNoDisk:              "the install disk is missing",
	CodeDiskHeld:            "something still uses its disk",
	CodeDiskFailing:         "its disk cannot be written",
	CodeNetwork:             "its network settings cannot be given to Talos",
	CodeImage:               "there is no image that fits it",
	CodeImageUnreachable:    "the image cannot be fetched",
	CodeRegistryBlocked:     "registry.k8s.io blocks the server's IP address",
	CodeChecksum:            "the image has the wrong checksum",
	CodeKernel:              "Talos cannot be started from its rescue system",
	CodeManagerUnreachable:  "servers cannot reach the manager",
	CodeConfigNotFetched:    "Talos did not fetch its config",
	CodeConfigRefused:       "Talos rejects its config",
	CodeOtherMachine:        "another machine answers at its address",
	CodeOtherTalos:          "it runs a different Talos than was installed",
	CodeTalosTooOld:         "a node's Talos is too old for this Kubernetes",
	CodeTalosUnreachable:    "Talos does not answer",
	CodeNotReady:            "its node does not become Ready",
	CodeNoControlPlane:      "no control plane of the cluster answers",
	CodeEtcd:                "etcd does not come up",
	CodeEtcdMember:          "etcd still counts it as a member",
	CodeLost:                "a server that was given up as lost would harm the cluster",
	CodeAPIUnreachable:      "the Kubernetes API does not answer",
	CodeEndpointUnreachable: "nothing answers at the endpoint of the cluster",
	CodeTokens:              "pods would lose their tokens",
	CodePods:                "pods cannot leave its node",
	CodeOldManager:          "this version of Talos Manager does not know the operation",
	CodeBug:                 "a bug in Talos Manager",
}

// CauseOf returns the outermost cause in err's chain that has a code, with the remedies of err's hint.
func CauseOf(err error) Cause {
	e := findError(err, func(e *Error) bool { return e.Cause.Code != "" })
	e.Cause.Remedies = AdviceOf(err).Remedies
	return e.Cause
}
