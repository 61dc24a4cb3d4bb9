package client

import (
	"context"
	"net/http"
)

// FirewallSettings say who may reach the nodes of a cluster. What the nodes need among each other is always open.
type FirewallSettings struct {
	On         bool     `json:"on,omitempty" flag:"-" doc:"block all ports that are not required. While disabled, the other settings are kept but have no effect"`
	Kubernetes []string `json:"kubernetes,omitempty" flag:"kubernetes-cidr" label:"Kubernetes API sources" placeholder:"203.0.113.0/24" empty:"everywhere" doc:"CIDRs allowed to reach the Kubernetes API besides the manager, nodes and pods; or everywhere, or nobody"`
	Talos      []string `json:"talos,omitempty" flag:"talos-cidr" label:"Talos API sources" placeholder:"203.0.113.0/24" empty:"nobody" doc:"CIDRs allowed to reach the Talos API besides the manager and control planes; or everywhere, or nobody"`
	Ports      []string `json:"ports,omitempty" flag:"port" form:"-" doc:"custom rules that open ports on workers: 'web: tcp 80,443', optionally with 'from CIDRS' or 'from cluster', and 'on controlplanes' or 'on all'; or http, https, web or nodeports"`
	Manager    []string `json:"manager,omitempty" flag:"manager-cidr" label:"manager CIDRs" placeholder:"198.51.100.7" empty:"measured" doc:"CIDRs that all manager replicas connect from; or everywhere, or measured"`
	CNI        string   `json:"cni,omitempty" label:"planned CNI" values:"flannel,cilium,calico" doc:"CNI to open ports for before it is installed; the running CNI is always allowed"`
	TalosOnly  bool     `json:"talosOnly,omitempty" label:"Talos firewall only" doc:"use only the Talos firewall, not the Robot and Cloud firewalls"`
}

// The states of a firewall.
const (
	FirewallOff      = "off"
	FirewallOn       = "on"
	FirewallUpdating = "updating" // an update runs
	FirewallPending  = "pending"  // some nodes lack their rules; an update starts when they answer
	FirewallStopped  = "stopped"  // the last update has failed or was cancelled
	FirewallRefused  = "refused"  // the settings cannot be put into effect
)

// Firewall is the firewall of a cluster, for its saved settings or for those of a preview.
type Firewall struct {
	Cluster   string           `json:"cluster"`
	Settings  FirewallSettings `json:"settings"`
	State     string           `json:"state" enum:"off,on,updating,pending,stopped,refused" doc:"on and off: the settings are in effect, or would be after the previewed change"`
	Summary   string           `json:"summary" doc:"the state as text"`
	Operation string           `json:"operation,omitempty" doc:"id of the running or failed update"`
	Problem   *Problem         `json:"problem,omitempty" doc:"why the settings were rejected or the update failed"`

	Services  []FirewallService  `json:"services,omitempty" doc:"open ports, and a final row for all others; absent while disabled"`
	Manager   []string           `json:"manager,omitempty" doc:"CIDRs allowed for the manager; absent if the Talos API stays open to all, which a note explains"`
	Notes     []string           `json:"notes,omitempty" doc:"exposure that you might not expect"`
	Nodes     []FirewallNodes    `json:"nodes,omitempty" doc:"nodes whose Talos firewall lacks these rules, grouped by reason"`
	Providers []ProviderFirewall `json:"providers,omitempty"`
	Warnings  []FirewallWarning  `json:"warnings,omitempty" doc:"what will or may stop working"`
}

// FirewallService is a row of a firewall's table.
type FirewallService struct {
	Name  string `json:"name" doc:"Kubernetes API, etcd, or the name of a custom rule"`
	On    string `json:"on" enum:"control planes,workers,all nodes"`
	Ports string `json:"ports,omitempty" doc:"tcp 80,443; absent in the last row"`
	From  string `json:"from" doc:"allowed sources, as text; closed in the last row"`
	Own   bool   `json:"own,omitempty" doc:"it comes from a custom rule"`
}

// FirewallNodes are nodes that lack a firewall's rules for the same reason.
type FirewallNodes struct {
	Servers    []string `json:"servers"`
	Unfiltered bool     `json:"unfiltered,omitempty" doc:"Talos cannot apply the rules and filters nothing; otherwise the nodes are out of date"`
	Reason     string   `json:"reason,omitempty"`
	Says       string   `json:"says" doc:"summary with the first few servers and the reason"`
}

// ProviderFirewall holds the rules that a provider has for some servers.
type ProviderFirewall struct {
	Title   string   `json:"title" doc:"the provider firewall and the nodes that it covers"`
	Servers []string `json:"servers"`
	Rules   []string `json:"rules,omitempty" doc:"inbound rules, in order"`
	Notes   []string `json:"notes,omitempty" doc:"what these rules cannot express and only Talos enforces"`
}

// FirewallWarning is something that a firewall cuts off.
type FirewallWarning struct {
	Text  string   `json:"text"`
	Ports []string `json:"ports,omitempty" doc:"custom rules that would keep it open"`
}

// Firewall returns a cluster's firewall. It queries no node.
func (c *Client) Firewall(ctx context.Context, cluster string) (Firewall, error) {
	return call[Firewall](ctx, c, http.MethodGet, apiPath("/clusters/%s/firewall", cluster), nil, nil)
}

// PreviewFirewall returns the firewall that a cluster would have with the settings. If they are refused, its Problem says why.
func (c *Client) PreviewFirewall(ctx context.Context, cluster string, s FirewallSettings) (Firewall, error) {
	return call[Firewall](ctx, c, http.MethodPost, apiPath("/clusters/%s/firewall/preview", cluster), nil, s)
}

// SetFirewall replaces the settings of a cluster's firewall, and returns the operation that puts them into effect.
func (c *Client) SetFirewall(ctx context.Context, cluster string, s FirewallSettings) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPut, apiPath("/clusters/%s/firewall", cluster), nil, s)
}

// CheckFirewall tries the ports of a cluster's nodes from the manager, and the paths between the nodes.
func (c *Client) CheckFirewall(ctx context.Context, cluster string) (FirewallCheck, error) {
	return call[FirewallCheck](ctx, c, http.MethodPost, apiPath("/clusters/%s/firewall/check", cluster), nil, nil)
}
