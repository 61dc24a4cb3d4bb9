// Package fleet defines the records: accounts, servers, clusters, configs, rules, schematics, operations and events, with their
// states, their validation and the kinds of error. It is pure: it does no I/O and reads no clock.
package fleet

import (
	"regexp"
	"time"

	"github.com/rs/xid"
)

// NewID returns a new record ID: 20 characters of [0-9a-v], ordered by time. A provider's IDs are never used as record IDs.
func NewID() string { return xid.New().String() }

// IsID reports whether text has the format of NewID.
func IsID(text string) bool {
	_, err := xid.FromString(text)
	return err == nil
}

// Provider is the company or source that a server comes from.
type Provider string

const (
	HetznerCloud Provider = "hetzner_cloud" // names as in the reference application
	HetznerRobot Provider = "hetzner_robot"
	Manual       Provider = "manual" // added by address; the manager never orders or resets it, or enables its rescue system
)

// Architecture is a CPU architecture, named as in Go and Talos.
type Architecture string

// The architectures Talos runs on.
const (
	AMD64 Architecture = "amd64"
	ARM64 Architecture = "arm64"
)

// Role is the role of a node in its cluster. It is stored explicitly; a server's name only suggests a default.
type Role string

const (
	ControlPlane Role = "controlplane"
	Worker       Role = "worker"
)

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// CheckName returns an Invalid error unless name is a DNS label (RFC 1123). kind is used in the message: "server", "cluster" and so on.
func CheckName(kind, name string) error {
	if dnsLabel.MatchString(name) {
		return nil
	}
	return Errorf(Invalid, "%s name %q is not a DNS label", kind, name).
		WithHint("use 1 to 63 characters (a-z, 0-9, '-'), starting and ending with a letter or digit")
}

// Account is one Robot login or one Cloud project, or a group of manually added servers.
type Account struct {
	ID       string
	Name     string
	Provider Provider
	// Credentials: Cloud has a token; Robot a webservice user ("#ws+…") and a password. Sealed in the store.
	Token     string
	User      string
	Password  string
	Address   string // provider API where the credentials were first used; "" if unused
	CreatedAt time.Time
	CheckedAt time.Time // zero: never
	Problem   string    // error of the last check or sync; "" if it succeeded
	SyncedAt  time.Time // zero: never
	// ProblemKind and ProblemSince describe Problem. They are zero if an earlier release recorded it.
	ProblemKind  Kind
	ProblemSince time.Time
}

// Validate checks the account without contacting the provider.
func (a *Account) Validate() error {
	if err := CheckName("account", a.Name); err != nil {
		return err
	}
	switch a.Provider {
	case HetznerCloud:
		if a.Token == "" {
			return Errorf(Invalid, "account %s has no token", a.Name).
				WithHint("create one at https://console.hetzner.cloud: project, Security, API tokens, Read & Write")
		}
	case HetznerRobot:
		if a.User == "" || a.Password == "" {
			return Errorf(Invalid, "account %s requires a webservice user and password", a.Name).
				WithHint("create them at https://robot.hetzner.com/preferences/index: Webservice and app settings")
		}
	case Manual: // there is no API, so no credentials are needed
	default:
		return Errorf(Invalid, "account %s: unknown provider %q", a.Name, a.Provider).
			WithHint("use %s, %s or %s", HetznerCloud, HetznerRobot, Manual)
	}
	return nil
}

// VSwitch is a layer-2 network of dedicated servers.
type VSwitch struct {
	ID         string
	AccountID  string
	ProviderID string
	Name       string
	VLAN       int // 4000 to 4091
	MissingAt  time.Time
}

// Cluster is a Talos and Kubernetes cluster.
type Cluster struct {
	ID                string
	Name              string
	Endpoint          string            // https://host:port of the Kubernetes API
	Issuer            string            // of service account tokens; empty: the endpoint. Kept when the endpoint changes
	TalosVersion      string            // v1.14.1; in a running cluster, the version that the nodes run
	KubernetesVersion string            // v1.36.3; likewise
	WantedTalos       string            // target version; empty: TalosVersion. Installs already use it: see NextTalos
	WantedKubernetes  string            // target version; new nodes still join with KubernetesVersion
	KubernetesUpgrade KubernetesUpgrade // components that are already newer than KubernetesVersion
	ConfigForm        string            // see ConfigFormVersion; empty: TalosVersion. An upgrade keeps it
	ConfigID          string            // default config of its servers; may be empty
	SchematicID       string            // default schematic; may be empty: the plain one
	VSwitchID         string            // may be empty
	PrivateNetwork    string            // "10.0.0.0/16"; empty if unknown
	PrivateMTU        int               // 0: the provider's MTU
	LoadBalancer      string            // name of Cloud.Balancer; may be empty
	CloudNetwork      string            // name of Cloud.Network, which new Cloud servers join; may be empty
	Cloud             CloudLinks        // what the two names stand for
	DiskPolicy        DiskPolicy        // for installs of its servers; empty: CleanOnly
	Secrets           []byte            // Talos secrets bundle, YAML; sealed in the store
	// AcceptedSecrets is a second bundle whose CAs the nodes also trust during a CA rotation. It holds the new CAs until all
	// nodes know them, and then the old ones. It is sealed in the store.
	AcceptedSecrets []byte
	FormerCAs       string // certificates of the cluster's previous CAs, in PEM
	CreatedAt       time.Time
	// BootstrapServerID is the control plane chosen to bootstrap etcd. It is written before the call is made, and only a
	// person's answer can change it, because a second bootstrap splits etcd.
	BootstrapServerID string
	BootstrappedAt    time.Time // zero until the call is seen to succeed
	Health            ClusterHealth
	Balancer          BalancerStatus // as stored; see the method BalancerStatus
}

// Config is a named layer of patches that servers and clusters may share; each save makes a new revision.
type Config struct {
	ID   string
	Name string
	Contents
	Revision  string // sha256 of the contents, hex
	Draft     string // see Layer
	DraftBase string
	CreatedAt time.Time
	UpdatedAt time.Time
}

func (c *Config) Layer() Layer {
	return Layer{Scope: ScopeConfig, OwnerID: c.ID, Contents: c.Contents, Revision: c.Revision, Draft: c.Draft, DraftBase: c.DraftBase, SavedAt: c.UpdatedAt}
}

// Rule puts labels and taints on the nodes of matching servers.
type Rule struct {
	ID        string
	ClusterID string            // empty: every cluster
	Match     string            // substring of the server's name, or a selector; see parseMatch
	Labels    map[string]string // key -> value
	Taints    []Taint
	CreatedAt time.Time // orders the rules; later ones win
	Name      string    // a unique DNS label; the store derives a missing one, see NameRules
	Off       bool      // saved, but not applied: for nodes it is as if it were deleted
}

// Taint is a taint of a Kubernetes node.
type Taint struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Effect string `json:"effect"` // NoSchedule, PreferNoSchedule or NoExecute
}

// Schematic describes an image for the image factory to build.
type Schematic struct {
	ID        string
	Name      string
	YAML      string // the customization as the user wrote it, without talos.config
	CreatedAt time.Time
}

// EventSubjects lists the values of Event.Subject.
var EventSubjects = []string{"server", "cluster", "account", "config", "schematic", "rule", "operation", "notifier", "token", "login", "settings"}

// HasSecretOf reports whether a has the same token and password as b.
func (a Account) HasSecretOf(b Account) bool { return a.Token == b.Token && a.Password == b.Password }
