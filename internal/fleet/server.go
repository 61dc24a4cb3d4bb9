package fleet

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"
)

// Power is what a provider says of a server's power.
type Power string

// The power states.
const (
	PowerUnknown Power = "unknown"
	PowerOn      Power = "on"
	PowerOff     Power = "off"
)

// State of a server in its life with us.
type State string

// The states of a server. The diagram:
//
//	known --install--> installing --booted--> configured --joined--> ready
//	                       |failed                                    |NotReady
//	                       v                                          v
//	                     broken                                    unhealthy
const (
	Known      State = "known"      // listed by its account; nothing of ours on it
	Installing State = "installing" // an install is under way
	Configured State = "configured" // runs Talos with its cluster's config; not in Kubernetes yet
	Ready      State = "ready"      // its node is Ready
	Unhealthy  State = "unhealthy"  // was ready, is not any more
	Broken     State = "broken"     // an install stopped; see its operation
)

// Problem is why a person should look at a server, by its record alone.
type Problem string

// The problems of servers.
const (
	ProblemUUID  Problem = "uuid"  // its UUID is missing, a placeholder, or that of another server, too
	ProblemGone  Problem = "gone"  // it belongs to a cluster, and its provider has taken it back or will: missing or cancelled
	ProblemDraft Problem = "draft" // its assignment is a draft
	// ProblemConfig is that its node runs another machine config than the settings make.
	ProblemConfig Problem = "config"
	// ProblemReboot is that its node has settings that it does not follow before its next boot.
	ProblemReboot Problem = "reboot"
)

// OfMissing says whether servers that their accounts do not list any more have the problem, too.
func (p Problem) OfMissing() bool { return p == ProblemGone || p == ProblemDraft }

// Server is a rented machine.
type Server struct {
	ID           string
	AccountID    string
	Provider     Provider
	ProviderID   string // Robot server number or Cloud server id; "address:port" of SSH if somebody added it
	Name         string // at the provider
	Product      string // AX41-NVMe, cx23
	Location     string // FSN1-DC8, fsn1
	Architecture Architecture
	Status       string // the provider's own word: ready, running, in process, …
	Power        Power
	Locked       bool   // the provider is busy with it
	IPv4         string // "" for IPv6-only servers
	IPv6         string // host address we reach it by (the /64 plus 1, or 2 in Robot's rescue); "" if none
	IPv6Net      string // 2001:db8:10:20::/64; "" if none
	VSwitchID    string
	Cancelled    bool
	CreatedAt    time.Time
	SeenAt       time.Time // last listing that contained it
	MissingAt    time.Time // first complete listing that did not; zero while listed. Never deleted by a sync
	State        State
	StateSince   time.Time // zero: not known
	StateWhy     string    // what is wrong with its node, while it is Unhealthy; what still runs on it, while it is Known
	// Differs is in how many fields the machine config that its node runs differs from the settings, DiffersSince since when.
	Differs      int
	DiffersSince time.Time
	// Runs is the hash of the machine config of the settings that its node was last seen to run; "": nobody has seen that.
	Runs     string
	AtReboot AtReboot
	Observed *Observed // nil unless it runs as a node, and has been asked
	Facts    Facts
	// UUIDOverride is the UUID that META gives to Talos in place of the board's (key 0xf); "" if it gives none. It
	// outlives an exchange of the board: what is encrypted by it stays readable.
	UUIDOverride string
	// RanAs is the UUID by which its Talos was last seen to run: disks that Talos encrypted by nodeID open with that one
	// only, whatever the board says after an exchange. "": it never ran.
	RanAs     string
	Installed Installed
	Lost      Loss
	// TalosVersion and KubernetesVersion are what its node was last seen to run; "": nobody looked yet.
	TalosVersion, KubernetesVersion string
	// ConfigForm is the Talos version in whose form the machine config of its node is written, if that is a later one than its cluster has: somebody
	// made it with newer tools. "": that of the cluster.
	ConfigForm string
	// HostKey has the fingerprints of its rescue system's SSH host keys that an operator gave, for a server added by hand;
	// see HostKeys. "": none.
	HostKey    string
	Assignment Assignment
}

// Address is where the server is reached: IPv4 if it has one.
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

// RescueAddress is where its rescue system is reached. That of a cloud server without IPv4 has the second address of the
// network, where an installed system has the first.
func (s *Server) RescueAddress() string {
	if s.Provider == HetznerCloud && s.IPv4 == "" {
		if p, err := netip.ParsePrefix(s.IPv6Net); err == nil {
			return p.Masked().Addr().Next().Next().String()
		}
	}
	return s.Address()
}

// runsAlready begins the StateWhy of a server that Unadopted is true of.
const runsAlready = "It runs already"

// RunsAs is the StateWhy of a Known server on which Talos answers as a node of its cluster.
func RunsAs(hostname string) string {
	return runsAlready + ", as node " + hostname + " of this cluster. Take it over; an install would wipe it"
}

// Unadopted says that Talos answers on a server as a node of its cluster, though by our records it is none: somebody else installed
// it, or it was taken out of the cluster and came back.
func (s *Server) Unadopted() bool {
	return s.State == Known && s.Assignment.Assigned() && strings.HasPrefix(s.StateWhy, runsAlready)
}

// NodeStates are the states of servers that run as nodes.
var NodeStates = []State{Configured, Ready, Unhealthy}

// IsNode says that the server runs as a node of its cluster.
func (s *Server) IsNode() bool {
	return s.State == Configured || s.State == Ready || s.State == Unhealthy
}

// WasNode says that Talos was installed here, or taken over, before. A person who takes such a node out of its cluster and installs it
// again knows what runs on it.
func (s *Server) WasNode() bool { return s.RanAs != "" || !s.Installed.At.IsZero() }

// Hostname is the name of its node: the assignment's, or else the server's own.
func (s *Server) Hostname() string {
	if s.Assignment.Hostname != "" {
		return s.Assignment.Hostname
	}
	return s.Name
}

// Assignment is the cluster, role, disk and config of a server. The zero value: none.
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
	Draft         bool       `json:"Draft"`         // not in effect: with it the server's config would not render, or it is not meant to be yet
}

// EphemeralWWID is the WWID of the disk that EPHEMERAL goes to, "" if it goes to no disk of its own.
func (a Assignment) EphemeralWWID() string {
	id, ok := strings.CutPrefix(a.EphemeralDisk, "wwid:")
	if !ok {
		return ""
	}
	return id
}

// Assigned says whether the server belongs to a cluster.
func (a Assignment) Assigned() bool { return a.ClusterID != "" }

var planeName = regexp.MustCompile(`control-?plane|master|^([^.]*[^a-z.])?cp([^a-z]|$)`)

// GuessRole is the default role for a server of this name, such as control-plane-1, master2 or cp-3; it binds nobody.
func GuessRole(name string) Role {
	if planeName.MatchString(strings.ToLower(name)) {
		return ControlPlane
	}
	return Worker
}

var uuidForm = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)

// placeholders are UUIDs that many boards have which nobody gave one of their own. Talos' test lets them pass.
var placeholders = map[string]bool{
	"03000200-0400-0500-0006-000700080009": true, // the BIOS maker's default, in both orders of its bytes
	"00020003-0004-0005-0006-000700080009": true,
	"12345678-1234-5678-90ab-cddeefaabbcc": true,
	"01234567-89ab-cdef-0123-456789abcdef": true,
	"00112233-4455-6677-8899-aabbccddeeff": true,
	"fefefefe-fefe-fefe-fefe-fefefefefefe": true,
}

// CheckUUID refuses an SMBIOS UUID that cannot tell machines apart or seed Talos' nodeID disk keys: what Talos' own
// test refuses, and placeholders that its test lets pass, such as those whose last part was never filled in.
func CheckUUID(server, uuid string) error {
	why := uuidProblem(uuid)
	if why == "" {
		return nil
	}
	return Errorf(Refused, "server %s: its SMBIOS UUID %q %s", server, strings.ToLower(strings.TrimSpace(uuid)), why).
		Because(Cause{Code: CodeUUID}).
		WithHint("some rented servers come without a proper UUID, and disk encryption needs one. Ask the provider's support to set it: `%s` has the mail to send. Or `%s`: META then gives Talos a random one, for good",
			Do("server show", server), Do("server install", server, "--override-uuid"))
}

// uuidProblem says what is wrong with a UUID, as in "it …"; "" if nothing is.
func uuidProblem(uuid string) string {
	uuid = strings.ToLower(strings.TrimSpace(uuid))
	switch {
	case uuid == "":
		return "is missing"
	case !uuidForm.MatchString(uuid):
		return "is not a UUID"
	case placeholders[uuid]:
		return "is the board maker's placeholder"
	case strings.HasSuffix(uuid, "-000000000000"):
		return "ends in zeroes: its maker did not fill it in"
	case lowEntropy(uuid):
		return "is mostly one character"
	}
	return ""
}

// lowEntropy is Talos' test of a UUID that is to be a key: one character may not be more than half of it. Source: talos
// internal/pkg/encryption/keys/nodeid.go, the same from 1.10 to 1.14.
func lowEntropy(uuid string) bool {
	count := map[rune]int{}
	for _, r := range uuid {
		count[r]++
		if count[r] > len(uuid)/2 {
			return true
		}
	}
	return false
}

// UUIDMail is the mail to Hetzner for a server whose UUID CheckUUID refuses.
func UUIDMail(f Facts) string {
	problem := ""
	if why := uuidProblem(f.UUID); why != "" {
		problem = "\nNote the UUID: it " + why + ".\n"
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
