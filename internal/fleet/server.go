package fleet

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Power is a server's power state as reported by its provider.
type Power string

const (
	PowerUnknown Power = "unknown"
	PowerOn      Power = "on"
	PowerOff     Power = "off"
)

// State is a server's position in its life cycle.
type State string

// The states of a server. The diagram:
//
//	known --install--> installing --booted--> configured --joined--> ready
//	                       |failed                                    |NotReady
//	                       v                                          v
//	                     broken                                    unhealthy
const (
	Known      State = "known"      // listed by its account; nothing of ours on it
	Installing State = "installing" // an install is in progress
	Configured State = "configured" // runs Talos with its cluster's config; not in Kubernetes yet
	Ready      State = "ready"      // its node is Ready
	Unhealthy  State = "unhealthy"  // was Ready, but no longer is
	Broken     State = "broken"     // an install stopped; see its operation
)

// ServerProblem is a reason why a server needs attention that follows from its record alone.
type ServerProblem string

const (
	ProblemUUID  ServerProblem = "uuid"  // its UUID is missing, a placeholder, or shared with another server
	ProblemGone  ServerProblem = "gone"  // it is in a cluster, but missing or cancelled at its provider
	ProblemDraft ServerProblem = "draft" // its assignment is a draft
	// ProblemConfig means that the node's machine config or image differs from the settings.
	ProblemConfig ServerProblem = "config"
	// ProblemReboot means that the node has settings that take effect only at its next boot.
	ProblemReboot ServerProblem = "reboot"
)

// AppliesToMissingServers reports whether the problem also applies to servers that their account no longer lists.
func (p ServerProblem) AppliesToMissingServers() bool { return p == ProblemGone || p == ProblemDraft }

// Server is a rented machine.
type Server struct {
	ID           string
	AccountID    string
	Provider     Provider
	ProviderID   string // Robot server number, Cloud server ID, or SSH "address:port" if added by address
	Name         string // at the provider
	NameShared   bool   // Name is also the name of another server or its node; see Ref
	Product      string // AX41-NVMe, cx23
	Location     string // FSN1-DC8, fsn1
	Architecture Architecture
	Status       string // as the provider reports it: ready, running, in process, …
	Power        Power
	Locked       bool   // the provider is busy with it
	IPv4         string // "" for IPv6-only servers
	IPv6         string // the address that we use: ::1 of the /64, or ::2 at Robot; "" if none
	IPv6Net      string // 2001:db8:10:20::/64; "" if none
	VSwitchID    string
	InNetwork    bool // attached to a private network of the Cloud
	Cancelled    bool
	MonthlyPrice string // as a user has entered it, such as "39.90 EUR"; "" if unknown, and for Cloud servers
	CreatedAt    time.Time
	SeenAt       time.Time // last listing that contained it
	MissingAt    time.Time // first complete listing without it; zero while listed. A sync never deletes a server
	State        State
	StateSince   time.Time // zero: not known
	StateReason  string    // if Unhealthy, what is wrong; if Known, what still runs on it
	// DriftedFields counts the fields in which the node's machine config differs from the settings. DriftedSince is when that began.
	DriftedFields int
	DriftedSince  time.Time
	// ConfigHash is the hash of the rendered machine config that the node was last seen to run. It is "" if it was never seen to run one,
	// and ChangedOnNode if the node has left that config while the settings stayed the same.
	ConfigHash             string
	ConfigHashWithoutImage string // of the same config without its installer image

	PendingReboot PendingReboot
	Observed      *Observed  // nil unless it is a node that has been queried
	Image         *NodeImage // nil unless it is a node that has been queried
	ImageDrift    ImageDrift // as of the last comparison of Image with the settings
	Facts         Facts
	// UUIDOverride is the UUID in META (key 0xf) that Talos uses instead of the board's, or "". It survives a board replacement,
	// so disks that are encrypted with it stay readable.
	UUIDOverride string
	// LastNodeUUID is the UUID that Talos last reported, or "" if it never ran. Disks that Talos encrypted by nodeID open only
	// with this UUID, even after a board replacement.
	LastNodeUUID string
	Installed    InstallRecord
	Lost         LostRecord
	// TalosVersion and KubernetesVersion are the versions that the node was last seen to run, or "" before the first check.
	TalosVersion, KubernetesVersion string
	// ConfigForm is the Talos version whose format the node's machine config uses, if newer tools wrote it in a later format
	// than the cluster's. "" means the cluster's format.
	ConfigForm string
	// HostKey holds the SSH host key fingerprints that an operator gave for the rescue system of a manually added server. It may
	// be empty. See HostKeys.
	HostKey    string
	Assignment Assignment
}

// ChangedOnNode is the ConfigHash of a node whose machine config was changed by other means, such as talosctl.
const ChangedOnNode = "changed"

// TakenOver is the ConfigHash of an adopted node until it is seen to run its settings.
const TakenOver = "adopted"

// ManualApplyReason returns why only a person may give a drifted node the saved settings, or "". The phrase follows its name.
func (s *Server) ManualApplyReason() string {
	switch {
	case s.PendingReboot.Staged:
		return "has a staged config"
	case s.ConfigHash == ChangedOnNode:
		return "was changed on the node"
	case s.ConfigHash == TakenOver, s.ConfigHash == "" && s.Installed.At.IsZero(): // earlier releases do not record TakenOver
		return "has differed since it was adopted"
	}
	return ""
}

// Address returns the server's IPv4 address, or its IPv6 address if it has none.
func (s *Server) Address() string {
	if s.IPv4 != "" {
		return s.IPv4
	}
	return s.IPv6
}

// HasAddress reports whether an IP address is one of the server's, public or private.
func (s *Server) HasAddress(ip string) bool {
	return ip != "" && (ip == s.IPv4 || ip == s.IPv6 || ip == s.Assignment.PrivateIP)
}

// RescueAddress returns the address of the server's rescue system. On a cloud server without IPv4, that is the second address of
// its network; an installed system uses the first.
func (s *Server) RescueAddress() string {
	if s.Provider == HetznerCloud && s.IPv4 == "" {
		if p, err := netip.ParsePrefix(s.IPv6Net); err == nil {
			return p.Masked().Addr().Next().Next().String()
		}
	}
	return s.Address()
}

// AdoptAdvice returns the commands that record the nodes of a cluster that the manager does not know.
func AdoptAdvice(cluster string) Advice {
	return Advicef("%s && %s", Command("server sync", ""), Command("cluster adopt", cluster))
}

// unadoptedPrefix begins the StateReason of a server for which IsUnadopted is true.
const unadoptedPrefix = "It runs already"

// UnadoptedReason returns the StateReason for a Known server whose Talos answers as a node of its cluster.
func UnadoptedReason(hostname string) string {
	return unadoptedPrefix + ", as node " + hostname + " of this cluster. Adopt it; an install would wipe it"
}

// IsUnadopted reports whether Talos on s answers as a node of its cluster although our records say that it is not one. Either it
// was installed by other means, or it was removed from the cluster and came back.
func (s *Server) IsUnadopted() bool {
	return s.State == Known && s.Assignment.Assigned() && strings.HasPrefix(s.StateReason, unadoptedPrefix)
}

// ImportedReason is the StateReason of a server that an import lists as a node, but could not adopt.
// It is stored and compared, so its text must not change.
const ImportedReason = "It was imported as a node, and may be running. Adopt it; an install would wipe it"

// IsImportedOnly reports whether s was imported as a node, and has not been reached since.
func (s *Server) IsImportedOnly() bool {
	return s.State == Known && s.Assignment.Assigned() && s.StateReason == ImportedReason
}

// NodeStates are the states of servers that run as nodes.
var NodeStates = []State{Configured, Ready, Unhealthy}

// IsNode reports whether the server runs as a node of its cluster.
func (s *Server) IsNode() bool {
	return s.State == Configured || s.State == Ready || s.State == Unhealthy
}

// WasNode reports whether we have ever installed or taken over Talos on s. A person who removes such a node from its cluster and
// reinstalls it knows what runs on it.
func (s *Server) WasNode() bool { return s.LastNodeUUID != "" || !s.Installed.At.IsZero() }

// Hostname returns the node's name: the assignment's hostname, or else the server's name.
func (s *Server) Hostname() string {
	if s.Assignment.Hostname != "" {
		return s.Assignment.Hostname
	}
	return s.Name
}

// Assignment is the cluster, role, disk and config of a server. The zero value means unassigned.
type Assignment struct {
	ClusterID     string     `json:"ClusterID"`
	Role          Role       `json:"Role"`
	ConfigID      string     `json:"ConfigID"`      // empty: the cluster's
	Hostname      string     `json:"Hostname"`      // empty: the server's name
	PrivateIP     string     `json:"PrivateIP"`     // "" or an address without prefix length
	InstallDisk   string     `json:"InstallDisk"`   // WWID in Talos' notation, "serial:…", "rule:…", or "" for the only disk of 10 GB or more
	DiskPolicy    DiskPolicy `json:"DiskPolicy"`    // empty: the cluster's
	EphemeralDisk string     `json:"EphemeralDisk"` // "wwid:…" or "uuid:…" of an md array, or ""
	SchematicID   string     `json:"SchematicID"`   // empty: the cluster's
	Draft         bool       `json:"Draft"`         // not in effect, by choice or because the machine config would not render
}

// EphemeralWWID returns the WWID of the disk that is dedicated to EPHEMERAL, or "".
func (a Assignment) EphemeralWWID() string {
	id, ok := strings.CutPrefix(a.EphemeralDisk, "wwid:")
	if !ok {
		return ""
	}
	return id
}

// Assigned reports whether the server belongs to a cluster.
func (a Assignment) Assigned() bool { return a.ClusterID != "" }

var controlPlaneName = regexp.MustCompile(`control-?plane|master|^([^.]*[^a-z.])?cp([^a-z]|$)`)

// GuessRole suggests a role from a server's name. Names such as control-plane-1, master2 or cp-3 suggest ControlPlane.
func GuessRole(name string) Role {
	if controlPlaneName.MatchString(strings.ToLower(name)) {
		return ControlPlane
	}
	return Worker
}

var uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)

// placeholderUUIDs are default values that many boards share. Talos' own check accepts them.
var placeholderUUIDs = map[string]bool{
	"03000200-0400-0500-0006-000700080009": true, // the BIOS vendor's default, in both byte orders
	"00020003-0004-0005-0006-000700080009": true,
	"12345678-1234-5678-90ab-cddeefaabbcc": true,
	"01234567-89ab-cdef-0123-456789abcdef": true,
	"00112233-4455-6677-8899-aabbccddeeff": true,
	"fefefefe-fefe-fefe-fefe-fefefefefefe": true,
}

// CheckUUID rejects an SMBIOS UUID that cannot identify a machine or seed Talos' nodeID disk keys. Beyond Talos' own check, it
// rejects placeholders, such as UUIDs whose last group is all zeros.
func CheckUUID(server, uuid string) error {
	reason := uuidProblem(uuid)
	if reason == "" {
		return nil
	}
	return Errorf(Refused, "server %s: its SMBIOS UUID %q %s", server, strings.ToLower(strings.TrimSpace(uuid)), reason).
		WithCause(Cause{Code: CodeUUID}).
		WithHint("some rented servers come without a valid UUID, which disk encryption requires. Ask the provider's support to set it: `%s` shows the email to send. Or run `%s` to store a permanent random UUID in META",
			Command("server show", server), Command("server install", server, "--override-uuid"))
}

// uuidProblem describes what is wrong with a UUID, in a phrase that follows "it". It returns "" for a good UUID.
func uuidProblem(uuid string) string {
	uuid = strings.ToLower(strings.TrimSpace(uuid))
	switch {
	case uuid == "":
		return "is missing"
	case !uuidPattern.MatchString(uuid):
		return "is not a UUID"
	case placeholderUUIDs[uuid]:
		return "is a vendor placeholder"
	case strings.HasSuffix(uuid, "-000000000000"):
		return "ends in zeros: the vendor did not set it"
	case hasLowEntropy(uuid):
		return "is mostly one character"
	}
	return ""
}

// hasLowEntropy is Talos' check of a UUID that is used as a key: no character may make up more than half of it. Source: talos
// internal/pkg/encryption/keys/nodeid.go, the same from 1.10 to 1.14.
func hasLowEntropy(uuid string) bool {
	count := map[rune]int{}
	for _, r := range uuid {
		count[r]++
		if count[r] > len(uuid)/2 {
			return true
		}
	}
	return false
}

// UUIDSupportMail returns the mail to send to Hetzner's support about a UUID that CheckUUID rejects.
func UUIDSupportMail(f Facts) string {
	problem := ""
	if reason := uuidProblem(f.UUID); reason != "" {
		problem = "\nNote the UUID: it " + reason + ".\n"
	}
	return fmt.Sprintf(`Hi,

We have found that this server has an invalid SMBIOS UUID.

When running `+"`dmidecode -t system`"+` the output is:
%s
%s
We need to have a proper UUID since our disk encryption scheme is based on the entropy
of this UUID and with the one present here it doesn't work.

Downtime for the server while solving this is fine, we won't be making use of it until this is solved.
`, strings.TrimSpace(f.Dmidecode), problem)
}

// ServerNames returns the name of each server.
func ServerNames(servers []Server) []string {
	return lists.Map(servers, func(s Server) string { return s.Name })
}
