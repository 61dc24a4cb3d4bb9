package fleet

// Cause is why something stopped, as data: programs tell causes apart by it, pages say and draw it in their own way, and what
// stopped for one cause is dealt with together.
type Cause struct {
	Code    Code     `json:"Code,omitempty"`    // "" if nobody has given it one
	Disks   []Disk   `json:"Disks,omitempty"`   // that it is about, or of which none will do
	Servers []string `json:"Servers,omitempty"` // others that it is about, by name
	Address string   `json:"Address,omitempty"` // that does not answer, or where somebody else does
	Ways    []Way    `json:"Ways,omitempty"`    // on, as the hint has them
}

// Empty says that nothing is known but the error's text.
func (c *Cause) Empty() bool {
	return c.Code == "" && c.Address == "" && len(c.Disks)+len(c.Servers)+len(c.Ways) == 0
}

// Code names a cause. Codes are stored and promised to clients: never rename one, never reuse one.
type Code string

// The codes of causes; Code.String says what they mean.
const (
	CodeAssignment     Code = "assignment"
	CodeIsNode         Code = "is-node"
	CodeGone           Code = "gone"
	CodeNoAddress      Code = "no-address"
	CodeBusy           Code = "busy"
	CodeCredentials    Code = "credentials"
	CodeNoRestart      Code = "no-restart"
	CodeRescueSilent   Code = "rescue-silent"
	CodeRescueLost     Code = "rescue-lost"
	CodeNoRescue       Code = "no-rescue"
	CodeHostKey        Code = "host-key"
	CodeTools          Code = "tools"
	CodeUUID           Code = "uuid"
	CodeNoDisk         Code = "no-disk"
	CodeDiskHeld       Code = "disk-held"
	CodeDiskFailing    Code = "disk-failing"
	CodeNetwork        Code = "network"
	CodeImage          Code = "image"
	CodeImageSilent    Code = "image-silent"
	CodeChecksum       Code = "checksum"
	CodeKernel         Code = "kernel"
	CodeUnreachable    Code = "unreachable"
	CodeConfigUnasked  Code = "config-unasked"
	CodeConfigRefused  Code = "config-refused"
	CodeOtherMachine   Code = "other-machine"
	CodeOtherTalos     Code = "other-talos"
	CodeTalosSilent    Code = "talos-silent"
	CodeNotReady       Code = "not-ready"
	CodeNoControlPlane Code = "no-control-plane"
	CodeEtcd           Code = "etcd"
	CodeEtcdMember     Code = "etcd-member"
	CodeLost           Code = "lost"
	CodeAPISilent      Code = "api-silent"
	CodeEndpointSilent Code = "endpoint-silent"
	CodeTokens         Code = "tokens"
	CodePods           Code = "pods"
	CodeOldManager     Code = "old-manager"
	CodeBug            Code = "bug"
)

// String says what is so, in words to put behind the name of a server or cluster; "" for a code that is not known.
func (c Code) String() string { return meanings[c] }

var meanings = map[Code]string{
	CodeAssignment:     "its assignment is missing, or has changed since",
	CodeIsNode:         "it runs as a node, which would be lost",
	CodeGone:           "its account does not list it any more",
	CodeNoAddress:      "it has no address",
	CodeBusy:           "its provider is still busy with it",
	CodeCredentials:    "the provider refuses the login of the account",
	CodeNoRestart:      "somebody has to restart it by hand",
	CodeRescueSilent:   "the rescue system does not answer",
	CodeRescueLost:     "it has left the rescue system",
	CodeNoRescue:       "another system answers than the rescue system",
	CodeHostKey:        "SSH answers with a host key that was not expected",
	CodeTools:          "its rescue system lacks something that an install needs",
	CodeUUID:           "its UUID is missing or not unique",
	CodeNoDisk:         "the install disk is missing",
	CodeDiskHeld:       "something still uses its disk",
	CodeDiskFailing:    "its disk cannot be written",
	CodeNetwork:        "its network settings cannot be given to Talos",
	CodeImage:          "there is no image that fits it",
	CodeImageSilent:    "the image cannot be fetched",
	CodeChecksum:       "the image has another checksum",
	CodeKernel:         "Talos cannot be started from its rescue system",
	CodeUnreachable:    "servers cannot reach this program",
	CodeConfigUnasked:  "Talos did not fetch its config",
	CodeConfigRefused:  "Talos does not take its config",
	CodeOtherMachine:   "another machine answers at its address",
	CodeOtherTalos:     "it runs another Talos than was installed",
	CodeTalosSilent:    "Talos does not answer",
	CodeNotReady:       "its node does not become Ready",
	CodeNoControlPlane: "no control plane of the cluster answers",
	CodeEtcd:           "etcd does not come up",
	CodeEtcdMember:     "etcd still counts it as a member",
	CodeLost:           "a server that was given up as lost would harm the cluster",
	CodeAPISilent:      "the Kubernetes API does not answer",
	CodeEndpointSilent: "nothing answers at the endpoint of the cluster",
	CodeTokens:         "pods would lose their tokens",
	CodePods:           "pods cannot leave its node",
	CodeOldManager:     "this version of Talos Manager does not know the operation",
	CodeBug:            "a fault of Talos Manager",
}

// CauseOf finds the cause of err: the outermost that has a code, with the ways on of its hint.
func CauseOf(err error) Cause {
	e := find(err, func(e *Error) bool { return e.Cause.Code != "" })
	e.Cause.Ways = AdviceOf(err).Ways
	return e.Cause
}
