package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// The roles of a node.
const (
	ControlPlane = "controlplane"
	Worker       = "worker"
)

// Values for ServerFilter.Problem.
const (
	ProblemUUID  = "uuid"  // the UUID is missing, a placeholder or a duplicate
	ProblemGone  = "gone"  // missing or cancelled, and in a cluster
	ProblemDraft = "draft" // its assignment is a draft
	// ProblemConfig means that the node's running config differs from its settings.
	ProblemConfig = "config"
	// ProblemReboot means that the node has settings that take effect at its next boot.
	ProblemReboot = "reboot"
)

// Server is a rented machine.
type Server struct {
	ID                 string          `json:"id"`
	Name               string          `json:"name" doc:"name at the provider"`
	UseID              bool            `json:"useID,omitempty" doc:"the name is ambiguous: use the id in commands and routes"`
	Account            Ref             `json:"account"`
	Provider           string          `json:"provider" enum:"hetzner_cloud,hetzner_robot,manual"`
	ProviderID         string          `json:"providerID" doc:"Robot server number or Cloud server id; SSH ADDRESS:PORT if it was added manually"`
	Product            string          `json:"product,omitempty" doc:"AX41-NVMe, cx23, …"`
	Location           string          `json:"location,omitempty" doc:"FSN1-DC8, fsn1, …"`
	Architecture       string          `json:"architecture,omitempty" enum:"amd64,arm64"`
	State              string          `json:"state" enum:"known,installing,configured,ready,unhealthy,broken" doc:"state of the server in this manager"`
	Condition          *Condition      `json:"condition,omitempty" doc:"summary of its health"`
	Status             string          `json:"status,omitempty" doc:"status reported by the provider: ready, running, …"`
	Power              string          `json:"power" enum:"on,off,unknown"`
	Locked             bool            `json:"locked,omitempty" doc:"locked by a provider action"`
	IPv4               string          `json:"ipv4,omitempty"`
	IPv6               string          `json:"ipv6,omitempty" doc:"host address"`
	IPv6Network        string          `json:"ipv6Network,omitempty" doc:"2001:db8:10:20::/64"`
	VSwitch            *Ref            `json:"vSwitch,omitempty"`
	Cancelled          bool            `json:"cancelled,omitempty" doc:"the contract is cancelled"`
	MonthlyPrice       string          `json:"monthlyPrice,omitempty" doc:"net price that a user has entered"`
	Assignment         *Assignment     `json:"assignment,omitempty" doc:"cluster, role, disk and config; absent: none"`
	Operation          *Active         `json:"operation,omitempty" doc:"its active operation"`
	Facts              *Facts          `json:"facts,omitempty" doc:"its hardware, read in the rescue system; not in lists"`
	Changes            []Change        `json:"changes,omitempty" doc:"hardware changes, newest first; not in lists"`
	Installed          *Installed      `json:"installed,omitempty" doc:"details of the last install; not in lists"`
	Lost               *Lost           `json:"lost,omitempty" doc:"set if it was marked as lost and has not been reinstalled; not in lists"`
	UUIDOverride       string          `json:"uuidOverride,omitempty" doc:"UUID in META that overrides the board's"`
	RanAs              string          `json:"ranAs,omitempty" doc:"UUID last reported by Talos"`
	TalosVersion       string          `json:"talosVersion,omitempty" doc:"version last reported by its node"`
	WantedTalosVersion string          `json:"wantedTalosVersion,omitempty" doc:"target version of its node, if it differs from the running one; not in lists"`
	KubernetesVersion  string          `json:"kubernetesVersion,omitempty" doc:"version last reported by its node"`
	HostKeys           []string        `json:"hostKeys,omitempty" doc:"host keys of its rescue system, as a user entered them: SHA256:…"`
	UUIDProblem        string          `json:"uuidProblem,omitempty" doc:"why its SMBIOS UUID cannot be used"`
	UUIDMail           string          `json:"uuidMail,omitempty" doc:"email to send to Hetzner about it"`
	Differs            int             `json:"differs,omitempty" doc:"config drift: number of fields that differ between the running and saved machine config"`
	DiffersSince       time.Time       `json:"differsSince,omitzero"`
	Upgrade            *PendingUpgrade `json:"upgrade,omitempty" doc:"the upgrade that its node needs to run the configured image"`
	Trial              *Trial          `json:"trial,omitempty" doc:"the machine config applied in try mode; not in lists"`
	AtReboot           *AtReboot       `json:"atReboot,omitempty" doc:"changes that take effect at its node's next boot"`
	CreatedAt          time.Time       `json:"createdAt,omitzero" doc:"when it was created at the provider"`
	SeenAt             time.Time       `json:"seenAt,omitzero" doc:"last listing that contained it"`
	MissingSince       time.Time       `json:"missingSince,omitzero" doc:"when its account stopped listing it"`
	ConfigRequest      *ConfigRequest  `json:"configRequest,omitempty" doc:"it requests a machine config, but no install is pending; not in lists"`
}

// ConfigRequest records that a server asks for a machine config and gets none.
type ConfigRequest struct {
	At   time.Time `json:"at" doc:"time of the latest event; one is recorded per hour"`
	Hint string    `json:"hint" doc:"how to install it"`
}

// Address returns the server's IPv4 address, or its IPv6 address if it has none.
func (s *Server) Address() string {
	if s.IPv4 != "" {
		return s.IPv4
	}
	return s.IPv6
}

// Lost records a server's former role in the cluster that gave it up. Its disks were not wiped.
type Lost struct {
	At       time.Time `json:"at"`
	Cluster  string    `json:"cluster,omitempty" doc:"name of the cluster; absent: deleted or unknown"`
	Role     string    `json:"role" enum:"controlplane,worker"`
	Hostname string    `json:"hostname" doc:"name of its node"`
}

// AtReboot lists the settings that take effect at a node's next boot.
type AtReboot struct {
	Settings []string  `json:"settings" nullable:"false"`
	Since    time.Time `json:"since"`
}

// Assignment is the cluster, role, disk and config of a server.
type Assignment struct {
	Cluster       Ref    `json:"cluster"`
	Role          string `json:"role" enum:"controlplane,worker"`
	Hostname      string `json:"hostname" doc:"name of its node"`
	HostnameNote  string `json:"hostnameNote,omitempty" doc:"consequences of a node name that differs from the server's name at Hetzner"`
	Config        *Ref   `json:"config,omitempty" doc:"absent: the cluster's"`
	Schematic     *Ref   `json:"schematic,omitempty" doc:"absent: the cluster's"`
	SchematicNote string `json:"schematicNote,omitempty" doc:"why its node might not run the configured schematic, if not covered by upgrade; not in lists"`
	PrivateIP     string `json:"privateIP,omitempty"`
	InstallDisk   string `json:"installDisk,omitempty" doc:"WWID (eui.…, naa.…), serial:… or rule:…; absent: the only disk of 10 GB or more"`
	DiskPolicy    string `json:"diskPolicy,omitempty" enum:"clean-only,wipe-ours,wipe-all" doc:"what an install may overwrite without confirmation; absent: the cluster's policy"`
	EphemeralDisk string `json:"ephemeralDisk,omitempty" doc:"wwid:… of a disk or uuid:… of an md array"`
	Patch         string `json:"patch,omitempty" doc:"the server's own patch, YAML, with [secret] in place of secrets; not in lists"`
	Draft         bool   `json:"draft,omitempty" doc:"a draft: publish it before you install the server"`
}

// Active summarises an unfinished operation.
type Active struct {
	ID    string `json:"id"`
	Kind  string `json:"kind"`
	State string `json:"state" enum:"pending,running,waiting,asking"`
	Step  string `json:"step,omitempty"`
}

// ServerFilter selects servers. The zero filter matches all servers that their accounts still list.
type ServerFilter struct {
	Account    string   `query:"account" doc:"name or id"`
	Cluster    string   `query:"cluster" doc:"name or id"`
	Unassigned bool     `query:"unassigned" doc:"only servers without a cluster"`
	States     []string `query:"state" doc:"any of these, comma-separated" enum:"known,installing,configured,ready,unhealthy,broken"`
	Conditions []string `query:"condition" doc:"any of these, comma-separated" enum:"free,not-installed,runs-already,busy,joining,ready,not-ready,stopped,asks,in-rescue,missing"`
	Role       string   `query:"role" enum:"controlplane,worker"`
	Location   string   `query:"location" doc:"FSN1-DC8, fsn1, …"`
	Problem    string   `query:"problem" enum:"uuid,gone,draft,config,reboot" doc:"uuid: missing, a placeholder or a duplicate; gone: missing or cancelled, but in a cluster; draft: its assignment is a draft; config: its node has config drift; reboot: its node has changes pending a reboot"`
	Search     string   `query:"search" doc:"part of name, hostname, address, product, location or provider id; case-insensitive"`
	Missing    bool     `query:"missing" doc:"also include servers that their accounts no longer list"`
	Sort       string   `query:"sort" doc:"name (default), hostname, product, location, state, power, role, private, cores, memory, disks, seen or created; a leading - reverses the order"`
	Limit      int      `query:"limit" minimum:"0" doc:"0: all"`
	Offset     int      `query:"offset" minimum:"0"`
}

// NewServer is the request for AddServer. The server must run a rescue system with root SSH, or Talos in maintenance mode.
type NewServer struct {
	Name         string `json:"name" flag:"-" doc:"a DNS label, unique among servers"`
	Address      string `json:"address" flag:"-" doc:"IP address of its rescue system or Talos, with the SSH port if not 22"`
	HostKey      string `json:"hostKey,omitempty" label:"host key" placeholder:"SHA256:…" doc:"SSH host key fingerprints of its rescue system, SHA256:…; if omitted, the first key presented is trusted for one operation"`
	Architecture string `json:"architecture,omitempty" label:"architecture" enum:"amd64,arm64" empty:"amd64" doc:"CPU architecture"`
	Account      string `json:"account,omitempty" label:"account" placeholder:"manual" empty:"manual" doc:"account for manually added servers, by name or id; created if it does not exist"`
}

// Probed is the result of ProbeServer.
type Probed struct {
	Found       string `json:"found" enum:"nothing,rescue,installed,stranger,maintenance,talos"`
	Text        string `json:"text" doc:"the result as text"`
	Hint        string `json:"hint,omitempty" doc:"what to do next"`
	HostKey     string `json:"hostKey,omitempty" doc:"fingerprint of the presented SSH host key"`
	Certificate string `json:"certificate,omitempty" doc:"fingerprint of the presented Talos certificate"`
	Facts       *Facts `json:"facts,omitempty" doc:"its hardware"`
}

// ServerChange is a partial update of a server. Nil fields stay unchanged.
type ServerChange struct {
	Name    *string `json:"name,omitempty" flag:"-" doc:"new name, a DNS label"`
	VSwitch *string `json:"vSwitch,omitempty" flag:"-" doc:"id of the vSwitch to attach a dedicated server to; empty detaches it"`
	Address *string `json:"address,omitempty" doc:"for a manually added server: IP address, with the SSH port if not 22"`
	UUID    *string `json:"uuidOverride,omitempty" flag:"-" doc:"UUID that the next install writes to META, to override the board's; empty: the board's"`
	HostKey *string `json:"hostKey,omitempty" doc:"for a manually added server: host key fingerprints of its rescue system, SHA256:…; empty: unknown"`

	MonthlyPrice *string `json:"monthlyPrice,omitempty" flag:"-" doc:"net price, like 39.90 EUR; not for Cloud servers; empty: unknown"`
}

// AssignmentChange is a partial update of an assignment. A nil field stays unchanged, and an empty one is cleared. An empty
// Cluster removes the server from its cluster.
type AssignmentChange struct {
	Cluster       *string `json:"cluster,omitempty" doc:"cluster of the server, by name or id; empty: none"`
	Role          *string `json:"role,omitempty" enum:"controlplane,worker" doc:"role of its node"`
	Config        *string `json:"config,omitempty" doc:"config of this server, by name or id; empty: the cluster's"`
	Schematic     *string `json:"schematic,omitempty" doc:"schematic of this server, by name or id; empty: the cluster's"`
	Hostname      *string `json:"hostname,omitempty" doc:"name of the node; empty: the server's name, without its domain"`
	PrivateIP     *string `json:"privateIP,omitempty" label:"private address" placeholder:"10.0.1.1" doc:"address in the private network of the cluster, without prefix length; may be empty"`
	InstallDisk   *string `json:"installDisk,omitempty" flag:"disk" doc:"disk to install on: WWID (eui.…, naa.…), serial:…, or rule:smallest,transport=nvme, also with size>=400GB or model=SAMSUNG*; empty: the only one of 10 GB or more"`
	DiskPolicy    *string `json:"diskPolicy,omitempty" values:"clean-only,wipe-ours,wipe-all" doc:"what an install may overwrite without confirmation; empty: the cluster's policy"`
	EphemeralDisk *string `json:"ephemeralDisk,omitempty" doc:"disk (wwid:…) or md array (uuid:…) for the EPHEMERAL volume"`
	Patch         *string `json:"patch,omitempty" doc:"patch for this server, YAML; empty removes it"`
	Modernise     bool    `json:"modernise,omitempty" flag:"migrate" doc:"migrate the patch to the cluster's Talos version; parts that belong in the schematic are kept as a comment"`
	Draft         bool    `json:"draft,omitempty" doc:"save as a draft, even if the config is invalid; publish it before you install"`
	NextInstall   bool    `json:"nextInstall,omitempty" form:"-" doc:"if the change would break its running node, save it for the node's next install"`
	Force         bool    `json:"force,omitempty" form:"-" doc:"remove a control plane even if it is still an etcd member"`
}

// MachineConfig is a server's machine config, rendered from the current records.
type MachineConfig struct {
	Server            Ref    `json:"server"`
	Cluster           Ref    `json:"cluster"`
	Config            *Ref   `json:"config,omitempty"`
	Revision          string `json:"revision,omitempty" doc:"revision of the config: sha256 of its contents, hex"`
	TalosVersion      string `json:"talosVersion"`
	KubernetesVersion string `json:"kubernetesVersion"`
	Secrets           bool   `json:"secrets" doc:"whether secrets are included, rather than shown as [secret]"`
	YAML              string `json:"yaml"`
}

// Servers lists servers, without their facts.
func (c *Client) Servers(ctx context.Context, f ServerFilter) (List[Server], error) {
	q := queryParams{}.add("account", f.Account).add("cluster", f.Cluster).addBool("unassigned", f.Unassigned).
		add("state", strings.Join(f.States, ",")).add("condition", strings.Join(f.Conditions, ",")).add("role", f.Role).add("location", f.Location).add("problem", f.Problem).add("search", f.Search).
		addBool("missing", f.Missing).add("sort", f.Sort).addInt("limit", f.Limit).addInt("offset", f.Offset)
	return call[List[Server]](ctx, c, http.MethodGet, apiPath("/servers"), url.Values(q), nil)
}

// Server returns a server by its name, the name of its node, an address, its ID or a short ID. All methods that take a server
// accept these. If ref means several servers, the error is a Conflict with Ambiguous set.
func (c *Client) Server(ctx context.Context, ref string) (Server, error) {
	return call[Server](ctx, c, http.MethodGet, apiPath("/servers/%s", ref), nil, nil)
}

// ChangeServer changes a server's name or vSwitch at its provider, its UUID override, or the address and host keys of a manually
// added server.
func (c *Client) ChangeServer(ctx context.Context, ref string, change ServerChange) (Server, error) {
	return call[Server](ctx, c, http.MethodPatch, apiPath("/servers/%s", ref), nil, change)
}

// AddServer adds a server that no account lists. It does not contact the machine; see ProbeServer.
func (c *Client) AddServer(ctx context.Context, n NewServer) (Server, error) {
	return call[Server](ctx, c, http.MethodPost, apiPath("/servers"), nil, n)
}

// RemoveServer deletes a server that was added manually or is no longer listed by its account. The machine is not touched.
func (c *Client) RemoveServer(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/servers/%s", ref), nil, nil)
}

// ProbeServer checks what is running at the address of a manually added server. It stores the facts that a rescue system or
// Talos in maintenance mode reports.
func (c *Client) ProbeServer(ctx context.Context, ref string) (Probed, error) {
	return call[Probed](ctx, c, http.MethodPost, apiPath("/servers/%s/probe", ref), nil, nil)
}

// AssignServer changes the assignment of a server.
func (c *Client) AssignServer(ctx context.Context, ref string, change AssignmentChange) (Server, error) {
	return call[Server](ctx, c, http.MethodPatch, apiPath("/servers/%s/assignment", ref), nil, change)
}

// UUIDRecovery is the request for RecoverUUID.
type UUIDRecovery struct {
	UUID string `json:"uuid,omitempty" doc:"absent: the UUID last reported by Talos"`
}

// RecoverUUID starts an operation that restores a node's former UUID through META, after its mainboard was replaced.
func (c *Client) RecoverUUID(ctx context.Context, ref string, r UUIDRecovery) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/servers/%s/recover-uuid", ref), nil, r)
}

// BootServer restarts a server from the rescue system into the system on its disks.
func (c *Client) BootServer(ctx context.Context, ref string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/servers/%s/boot", ref), nil, nil)
}

// PublicKey is a user's public SSH key.
type PublicKey struct {
	Key string `json:"key" minLength:"1" doc:"the contents of a file such as ~/.ssh/id_ed25519.pub"`
}

// SSHAccess holds the details for logging in to a rescue system as root.
type SSHAccess struct {
	User    string `json:"user"`
	Address string `json:"address"`
	Port    int    `json:"port"`
	HostKey string `json:"hostKey" doc:"type and key, as in a known_hosts line after the name"`
}

// LetIn authorizes an SSH key in a server's running rescue system, until the next boot.
func (c *Client) LetIn(ctx context.Context, ref, publicKey string) (SSHAccess, error) {
	return call[SSHAccess](ctx, c, http.MethodPost, apiPath("/servers/%s/ssh", ref), nil, PublicKey{publicKey})
}

// RescueServer boots a server into the rescue system and reads its facts.
func (c *Client) RescueServer(ctx context.Context, ref string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/servers/%s/rescue", ref), nil, nil)
}

// MachineConfig returns the machine config of an assigned server. Showing secrets is recorded in the audit log.
func (c *Client) MachineConfig(ctx context.Context, ref string, secrets bool) (MachineConfig, error) {
	q := queryParams{}.addBool("secrets", secrets)
	return call[MachineConfig](ctx, c, http.MethodGet, apiPath("/servers/%s/machine-config", ref), url.Values(q), nil)
}

// RunningMachineConfig fetches the running machine config from a node.
func (c *Client) RunningMachineConfig(ctx context.Context, ref string, secrets bool) (MachineConfig, error) {
	q := queryParams{}.addBool("secrets", secrets).addBool("running", true)
	return call[MachineConfig](ctx, c, http.MethodGet, apiPath("/servers/%s/machine-config", ref), url.Values(q), nil)
}
