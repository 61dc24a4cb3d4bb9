// Package fleetfile reads and writes the fleet as YAML: one document for each account, schematic, config, cluster, rule, server,
// group of workers and alert channel.
//
// It knows the format and nothing else: package manage looks up names and validates values. It does no I/O, and its errors never
// quote a value that may be secret.
package fleetfile

import (
	"fmt"
	"regexp"

	"github.com/talos-manager/talos-manager/client"
)

// Fleet holds the documents of any number of files. Schema reads the tags of these types, and takes missing ones from package client.
type Fleet struct {
	Accounts     []Account     `doc:"A login at a provider, or a group of servers that are added by address."`
	Schematics   []Schematic   `doc:"The extensions and kernel arguments of an image, in the format of the image factory."`
	Configs      []Config      `doc:"Named patches and variables that several clusters and servers can use."`
	Clusters     []Cluster     `doc:"A cluster with its versions, patches, policy, gates, backups and firewall."`
	Rules        []Rule        `doc:"Labels and taints for the nodes that match."`
	Servers      []Server      `doc:"A server's cluster, role, disk and own patches."`
	WorkerGroups []WorkerGroup `doc:"A number of like Cloud workers that the manager keeps. Ordering and deleting servers needs a yes of its own."`
	Notifiers    []Notifier    `doc:"A channel for alerts."`
	Secrets      []Secrets     `doc:"The values that other documents refer to with {secret: NAME}; encrypt this document with SOPS."`
}

// Header is what every document has, beside its kind.
type Header struct {
	Name   string `json:"name" doc:"1 to 63 of a-z, 0-9 and '-'"`
	Source Source `json:"-"`
}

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
	Provider string `json:"provider" enum:"hetzner_cloud,hetzner_robot,manual" doc:"where its servers are; manual is for servers that are added by address"`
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
	Secret       string `json:"secret,omitempty" doc:"the secret that holds this patch with the values that are redacted here"`
	Patch        YAML   `json:"patch" doc:"strategic merge or RFC 6902, as YAML; as a string if it is several documents"`
}

// Config is a named layer.
type Config struct {
	Header
	Was               string `json:"was,omitempty" doc:"its former name, to rename it"`
	InstallImage      string `json:"installImage,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" numeric:"true"`
	KubeSpan          bool   `json:"kubeSpan,omitempty"`
	Layer
}

// Cluster is a cluster with its layers, policy, gates, backup plan and firewall.
type Cluster struct {
	Header
	Endpoint          string `json:"endpoint" doc:"https://HOST:6443 of the Kubernetes API"`
	Issuer            string `json:"issuer,omitempty" doc:"issuer of service account tokens, if the endpoint has changed since the cluster was created"`
	TalosVersion      string `json:"talosVersion,omitempty" doc:"Talos version, like v1.14.1; v1.14 is met by any of its releases. With a policy that upgrades, it is the least version" numeric:"true"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" doc:"Kubernetes version, like v1.36.3; v1.36 is met by any of its releases" numeric:"true"`
	ConfigForm        string `json:"configForm,omitempty" numeric:"true"`
	Config            string `json:"config,omitempty" doc:"config of its servers"`
	Schematic         string `json:"schematic,omitempty" doc:"schematic of its servers"`
	VSwitch           string `json:"vSwitch,omitempty" doc:"vSwitch that joins its dedicated servers: its name or VLAN, or ACCOUNT/NAME" numeric:"true"`
	PrivateNetwork    string `json:"privateNetwork,omitempty" doc:"network that contains the private addresses of its servers, like 10.0.0.0/16"`
	PrivateMTU        int    `json:"privateMTU,omitempty"`
	LoadBalancer      string `json:"loadBalancer,omitempty" numeric:"true" doc:"existing load balancer of Hetzner Cloud whose targets are kept to the healthy control planes"`
	CloudNetwork      string `json:"cloudNetwork,omitempty" numeric:"true" doc:"existing private network of Hetzner Cloud that new Cloud servers join"`
	DiskPolicy        string `json:"diskPolicy,omitempty" doc:"what installs of its servers may overwrite without a question"`
	Secrets           Value  `json:"secrets,omitempty" doc:"its Talos secrets bundle. Without this field, a new cluster gets new secrets"`
	Layer
	ControlPlanes Layer                     `json:"controlPlanes,omitempty" doc:"patches and variables of its control planes"`
	Workers       Layer                     `json:"workers,omitempty" doc:"patches and variables of its workers"`
	Policy        *client.Policy            `json:"policy,omitempty" doc:"what it does by itself in maintenance windows"`
	Gates         map[string]client.NewGate `json:"gates,omitempty" doc:"conditions that a roll-out waits for before each node, by name"`
	Backups       *Backups                  `json:"backups,omitempty" doc:"where and how often it is backed up"`
	Firewall      *client.FirewallSettings  `json:"firewall,omitempty" doc:"who may reach its nodes; a change reaches them at once"`
}

// Backups is the backup plan of a cluster.
type Backups struct {
	To        string `json:"to" doc:"a folder on the manager's machine, or https://HOST/BUCKET/FOLDER of S3-compatible storage"`
	Region    string `json:"region,omitempty"`
	KeyID     string `json:"keyId,omitempty"`
	Secret    Value  `json:"secret,omitempty" doc:"secret of the access key"`
	Recipient string `json:"recipient,omitempty"`
	Every     string `json:"every,omitempty"`
	Keep      int    `json:"keep,omitempty"`
	KeepFor   string `json:"keepFor,omitempty"`
}

// Rule puts labels and taints on nodes.
type Rule struct {
	Header
	Cluster string            `json:"cluster,omitempty" doc:"the cluster whose nodes it is for; absent: every cluster"`
	Match   string            `json:"match"`
	Labels  map[string]string `json:"labels,omitempty" doc:"labels for the nodes that match"`
	Taints  []string          `json:"taints,omitempty" doc:"taints for the nodes that match, like dedicated=db:NoSchedule"`
	After   []string          `json:"after,omitempty" doc:"rules that this one overrides, where both set the same label or taint"`
	Off     bool              `json:"off,omitempty"`
}

// Server is the assignment of a server. A server that no account lists also has its address.
type Server struct {
	Header        `doc:"its name at the provider, ACCOUNT/NAME, ACCOUNT/NUMBER or its SMBIOS UUID"`
	Account       string `json:"account,omitempty" doc:"account of a server that is added by address"`
	Address       string `json:"address,omitempty" doc:"its IP address, with the port of SSH unless it is 22. If no account lists a server with it, one is added"`
	HostKey       string `json:"hostKey,omitempty"`
	Architecture  string `json:"architecture,omitempty" doc:"architecture of a server that is added by address"`
	Cluster       string `json:"cluster,omitempty" doc:"its cluster; absent: none"`
	Role          string `json:"role,omitempty"`
	Hostname      string `json:"hostname,omitempty"`
	Config        string `json:"config,omitempty" doc:"config of this server; absent: the cluster's"`
	Schematic     string `json:"schematic,omitempty" doc:"schematic of this server; absent: the cluster's"`
	PrivateIP     string `json:"privateIP,omitempty" doc:"address in the private network of the cluster, without prefix length"`
	InstallDisk   string `json:"installDisk,omitempty"`
	EphemeralDisk string `json:"ephemeralDisk,omitempty"`
	DiskPolicy    string `json:"diskPolicy,omitempty"`
	Draft         bool   `json:"draft,omitempty" doc:"the assignment is a draft: it is saved even if its machine config is invalid, and has no effect yet"`
	Layer
}

// WorkerGroup is a group of Cloud workers. The servers that it orders need no documents.
type WorkerGroup struct {
	Header       `doc:"CLUSTER/GROUP, like prod/worker"`
	Account      string   `json:"account" doc:"the Cloud project that pays for it"`
	Type         string   `json:"type" doc:"type of new servers, like cpx32"`
	Locations    []string `json:"locations" doc:"locations of new servers, which are spread over them"`
	Count        int      `json:"count" doc:"the number of workers to keep"`
	ReplaceAfter string   `json:"replaceAfter,omitempty" doc:"how long a node may be dead before it is replaced, or never; absent: 30m"`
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
	Header `doc:"tells it from other documents of this kind"`
	Values map[string]string `json:"values" doc:"the secrets by name"`
}

// SealedKeys matches the keys of a Secrets document that SOPS encrypts. Kind and name stay readable.
var SealedKeys = regexp.MustCompile("^values$")
