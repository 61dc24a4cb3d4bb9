// Package fleetfile reads and writes the fleet as YAML: one document for each account, schematic, config, cluster, rule, server,
// node pool and alert channel.
//
// It knows the format and nothing else: package gitops looks up names and validates values. It does no I/O, and its errors never
// quote a value that may be secret.
package fleetfile

import (
	"fmt"
	"regexp"

	"github.com/talos-manager/talos-manager/client"
)

// Fleet holds the documents of any number of files. Schema reads the tags of these types, and takes missing ones from package client.
type Fleet struct {
	Accounts     []Account     `doc:"A provider account, or a group of servers added by address."`
	Schematics   []Schematic   `doc:"An image's extensions and kernel arguments, in Image Factory format."`
	Configs      []Config      `doc:"Named patches and variables that several clusters and servers can use."`
	Clusters     []Cluster     `doc:"A cluster with its versions, patches, policy, gates, backups, firewall and add-ons."`
	Rules        []Rule        `doc:"Labels and taints for matching nodes."`
	Servers      []Server      `doc:"A server's cluster, role, disk and patches."`
	WorkerGroups []WorkerGroup `doc:"A node pool of identical Cloud workers. Ordering and deleting its servers needs separate confirmation."`
	Notifiers    []Notifier    `doc:"An alert channel."`
	Secrets      []Secrets     `doc:"The values that other documents refer to with {secret: NAME}; encrypt this document with SOPS."`
}

// Header is what every document has, beside its kind.
type Header struct {
	Name   string `json:"name" doc:"1 to 63 characters: a-z, 0-9 and '-'"`
	Source Source `json:"-"`
	// Kind, if set, is written in place of the document's released kind. Read leaves it empty.
	Kind string `json:"-"`
}

// NodePool is the kind of a WorkerGroup in the terms of the CLI.
const NodePool = "NodePool"

// kindAliases maps the CLI's terms to the released kinds. A field has its alias in the tag "alias".
var kindAliases = map[string]string{NodePool: "WorkerGroup", "AlertChannel": "Notifier"}

// Origin returns where the document was read.
func (h Header) Origin() Source { return h.Source }

// Source tells where a document was read.
type Source struct {
	File string
	Line int
	// Lines holds the line of each field, by path: "endpoint", "policy.channel", "gates.shop", "workers.patches.sysctls". The path
	// of a patch with ".patch" appended gives the first line of its text.
	Lines map[string]int
}

// At returns the position of a field, or that of the document if the field was left out.
func (s Source) At(path string) Position {
	if line, ok := s.Lines[path]; ok {
		return Position{s.File, line}
	}
	return Position{s.File, s.Line}
}

// Has reports whether the document has a field, even an empty one.
func (s Source) Has(path string) bool {
	_, ok := s.Lines[path]
	return ok
}

// Position is a line of a file.
type Position struct {
	File string
	Line int
}

// String returns FILE:LINE, or only the file if the line is unknown.
func (p Position) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Value is a text that may be secret. A file has either the text, or {secret: NAME}.
type Value struct {
	Text   string
	Secret string // a key of Secrets.Values
}

// YAML is the text of a patch or schematic. A file has it inline, or as a string if it is several documents or invalid.
type YAML string

// Account is a login at a provider.
type Account struct {
	Header
	Provider string `json:"provider" enum:"hetzner_cloud,hetzner_robot,manual" doc:"server provider; manual is for servers added by address"`
	Token    Value  `json:"token,omitempty"`
	User     string `json:"user,omitempty"`
	Password Value  `json:"password,omitempty"`
}

// Schematic describes an image.
type Schematic struct {
	Header
	// YAML is the image factory's schematic. Its fields, such as customization and overlay, stand beside kind and name.
	YAML YAML `json:"-"`
}

// Layer holds patches and variables.
type Layer struct {
	Variables map[string]Value `json:"variables,omitempty"`
	Patches   []Patch          `json:"patches,omitempty"`
}

// Patch is a named patch of a layer.
type Patch struct {
	Name         string `json:"name"`
	Role         string `json:"role,omitempty"`
	Architecture string `json:"architecture,omitempty"`
	Provider     string `json:"provider,omitempty" enum:"hetzner_cloud,hetzner_robot,manual"`
	Off          bool   `json:"off,omitempty"`
	Secret       string `json:"secret,omitempty" doc:"secret that holds the unredacted patch"`
	Patch        YAML   `json:"patch" doc:"strategic merge or RFC 6902 patch, as YAML; use a string for multiple documents"`
}

// Config is a named layer.
type Config struct {
	Header
	Was               string `json:"was,omitempty" doc:"previous name, for renaming"`
	InstallImage      string `json:"installImage,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" numeric:"true"`
	KubeSpan          bool   `json:"kubeSpan,omitempty"`
	Layer
}

// Cluster is a cluster with its layers, policy, gates, backup plan, firewall and add-ons.
type Cluster struct {
	Header
	Cloud             *client.ClusterSpec `json:"cloud,omitempty" doc:"what the manager orders at Hetzner Cloud; omitting it deletes nothing"`
	Endpoint          string              `json:"endpoint,omitempty" doc:"Kubernetes API endpoint, as https://HOST:6443. With cloud, the default is the load balancer or the first control plane"`
	Issuer            string              `json:"issuer,omitempty" doc:"issuer of service account tokens, if the endpoint has changed since the cluster was created"`
	TalosVersion      string              `json:"talosVersion,omitempty" doc:"Talos version, like v1.14.1; v1.14 matches any patch release. With an upgrade policy, this is the minimum version" numeric:"true"`
	KubernetesVersion string              `json:"kubernetesVersion,omitempty" doc:"Kubernetes version, like v1.36.3; v1.36 matches any patch release" numeric:"true"`
	ConfigForm        string              `json:"configForm,omitempty" alias:"configVersion" numeric:"true"`
	Config            string              `json:"config,omitempty" doc:"default config for its servers"`
	Schematic         string              `json:"schematic,omitempty" doc:"default schematic for its servers"`
	VSwitch           string              `json:"vSwitch,omitempty" doc:"vSwitch for its dedicated (bare metal) servers: name, VLAN or ACCOUNT/NAME" numeric:"true"`
	PrivateNetwork    string              `json:"privateNetwork,omitempty" doc:"CIDR of its servers' private addresses, like 10.0.0.0/16"`
	PrivateMTU        int                 `json:"privateMTU,omitempty"`
	LoadBalancer      string              `json:"loadBalancer,omitempty" numeric:"true" doc:"existing Hetzner Cloud load balancer whose targets track the healthy control planes"`
	CloudNetwork      string              `json:"cloudNetwork,omitempty" numeric:"true" doc:"existing Hetzner Cloud network that new Cloud servers join"`
	DiskPolicy        string              `json:"diskPolicy,omitempty" doc:"what installs may overwrite without confirmation"`
	Secrets           Value               `json:"secrets,omitempty" doc:"Talos secrets bundle. If omitted, a new cluster gets new secrets"`
	Layer
	ControlPlanes Layer                     `json:"controlPlanes,omitempty" doc:"patches and variables for control planes"`
	Workers       Layer                     `json:"workers,omitempty" doc:"patches and variables for workers"`
	Policy        *client.Policy            `json:"policy,omitempty" doc:"automatic actions in maintenance windows"`
	Gates         map[string]client.NewGate `json:"gates,omitempty" doc:"conditions that a rollout waits for before each node, by name"`
	Backups       *Backups                  `json:"backups,omitempty" doc:"backup destination and schedule"`
	Firewall      *client.FirewallSettings  `json:"firewall,omitempty" doc:"allowed access to its nodes; changes apply immediately"`
	Addons        []Addon                   `json:"addons,omitempty" doc:"Helm charts to install; changes apply immediately"`

	RequireApproval *bool `json:"requireApproval,omitempty" doc:"destructive operations need a second user; files cannot switch this off"`
}

// Addon is a Helm chart in a cluster. It has no field for sharing the Hetzner token: a file cannot give that consent.
type Addon struct {
	Name         string `json:"name" doc:"a built-in add-on, or the release name of another chart"`
	Repository   string `json:"repository,omitempty" doc:"URL of the Helm chart repository; default: the built-in one"`
	Chart        string `json:"chart,omitempty" doc:"chart name; default: the built-in one"`
	Version      string `json:"version,omitempty" doc:"chart version; default: the installed or recommended one"`
	Namespace    string `json:"namespace,omitempty" doc:"namespace to install into"`
	Values       YAML   `json:"values,omitempty" doc:"Helm values, merged over the built-in ones"`
	ValuesSecret string `json:"valuesSecret,omitempty" doc:"secret that holds the values, in place of values"`
}

// Backups is the backup plan of a cluster.
type Backups struct {
	To        string `json:"to" doc:"a directory on the manager's host, or https://HOST/BUCKET/FOLDER for S3-compatible storage"`
	Region    string `json:"region,omitempty"`
	KeyID     string `json:"keyId,omitempty"`
	Secret    Value  `json:"secret,omitempty" doc:"secret access key"`
	Recipient string `json:"recipient,omitempty"`
	Every     string `json:"every,omitempty"`
	Keep      int    `json:"keep,omitempty"`
	KeepFor   string `json:"keepFor,omitempty"`
}

// Rule puts labels and taints on nodes.
type Rule struct {
	Header
	Cluster string            `json:"cluster,omitempty" doc:"cluster that the rule applies to; default: all clusters"`
	Match   string            `json:"match"`
	Labels  map[string]string `json:"labels,omitempty" doc:"labels for matching nodes"`
	Taints  []string          `json:"taints,omitempty" doc:"taints for matching nodes, like dedicated=db:NoSchedule"`
	After   []string          `json:"after,omitempty" doc:"rules that this one overrides when both set the same label or taint"`
	Off     bool              `json:"off,omitempty"`
}

// Server is the assignment of a server. A server that no account lists also has its address.
type Server struct {
	Header        `doc:"name at the provider, ACCOUNT/NAME, ACCOUNT/NUMBER or SMBIOS UUID"`
	Account       string `json:"account,omitempty" doc:"account of a server added by address"`
	Address       string `json:"address,omitempty" doc:"IP address, with the SSH port if not 22. If no account lists a server at this address, one is added"`
	HostKey       string `json:"hostKey,omitempty"`
	Architecture  string `json:"architecture,omitempty" doc:"architecture of a server added by address"`
	MonthlyPrice  string `json:"monthlyPrice,omitempty" doc:"net price, like 39.90 EUR; not for Cloud servers"`
	Cluster       string `json:"cluster,omitempty" doc:"cluster; default: unassigned"`
	Role          string `json:"role,omitempty"`
	Hostname      string `json:"hostname,omitempty"`
	Config        string `json:"config,omitempty" doc:"config for this server; default: the cluster's"`
	Schematic     string `json:"schematic,omitempty" doc:"schematic for this server; default: the cluster's"`
	PrivateIP     string `json:"privateIP,omitempty" doc:"address in the cluster's private network, without prefix length"`
	InstallDisk   string `json:"installDisk,omitempty"`
	EphemeralDisk string `json:"ephemeralDisk,omitempty"`
	DiskPolicy    string `json:"diskPolicy,omitempty"`
	Draft         bool   `json:"draft,omitempty" doc:"the assignment is a draft: it is saved even if its machine config is invalid, and has no effect yet"`
	Layer
}

// WorkerGroup is a group of Cloud workers. The servers that it orders need no documents.
type WorkerGroup struct {
	Header       `doc:"CLUSTER/POOL, like prod/worker"`
	Account      string   `json:"account,omitempty" doc:"Cloud project that is billed; default: that of its cluster, or the only one"`
	Type         string   `json:"type" doc:"type of new servers, like cpx32"`
	Locations    []string `json:"locations" doc:"locations to spread new servers across"`
	Count        int      `json:"count" doc:"desired number of workers"`
	ReplaceAfter string   `json:"replaceAfter,omitempty" alias:"autoRepairAfter" doc:"how long a node may be down before auto-repair replaces it, or never; default: 30m"`

	Config    string            `json:"config,omitempty" doc:"config of its members, instead of the cluster's"`
	Schematic string            `json:"schematic,omitempty" doc:"schematic of its members, instead of the cluster's"`
	Labels    map[string]string `json:"labels,omitempty" doc:"labels for its nodes"`
	Taints    []string          `json:"taints,omitempty" doc:"taints for its nodes, like dedicated=db:NoSchedule"`
}

// Notifier is an alert channel.
type Notifier struct {
	Header
	Via        string   `json:"via" inherit:"kind"`
	Address    Value    `json:"address,omitempty"`
	Quiet      []string `json:"quiet,omitempty"`
	TimeZone   string   `json:"timeZone,omitempty"`
	UrgentOnly bool     `json:"urgentOnly,omitempty"`
}

// Secrets holds the values that other documents refer to. It is the document to encrypt.
type Secrets struct {
	Header `doc:"unique among documents of this kind"`
	Values map[string]string `json:"values" doc:"secret values by name"`
}

// SealedKeys matches the keys of a Secrets document that SOPS encrypts. Kind and name stay readable.
var SealedKeys = regexp.MustCompile("^values$")
