package client

import (
	"context"
	"net/http"
)

// FirewallSettings say who may reach the nodes of a cluster. What the nodes need among each other is always open.
type FirewallSettings struct {
	On         bool     `json:"on,omitempty" flag:"-" doc:"close all ports that are not needed. While it is off, the other settings are kept and have no effect"`
	Kubernetes []string `json:"kubernetes,omitempty" flag:"kubernetes-cidr" label:"Kubernetes API from" placeholder:"203.0.113.0/24" empty:"everywhere" doc:"networks that may reach the Kubernetes API besides the manager, nodes and pods; or everywhere, or nobody"`
	Talos      []string `json:"talos,omitempty" flag:"talos-cidr" label:"Talos' API from" placeholder:"203.0.113.0/24" empty:"nobody" doc:"networks that may reach Talos' API besides the manager and control planes; or everywhere, or nobody"`
	Ports      []string `json:"ports,omitempty" flag:"port" form:"-" doc:"own ports, open on workers: 'web: tcp 80,443', optionally with 'from NETWORKS' or 'from cluster', and 'on controlplanes' or 'on all'; or just http, https, web or nodeports"`
	Manager    []string `json:"manager,omitempty" flag:"manager-cidr" label:"the manager connects from" placeholder:"198.51.100.7" empty:"measured" doc:"networks that all replicas of the manager connect from; or everywhere, or measured"`
	CNI        string   `json:"cni,omitempty" label:"CNI to come" values:"flannel,cilium,calico" doc:"a CNI whose ports are open before it runs; the one that runs is always let in"`
	TalosOnly  bool     `json:"talosOnly,omitempty" label:"leave the provider's firewall alone" doc:"use only Talos' rules, and not the firewalls of Robot and the Cloud"`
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
	State     string           `json:"state" enum:"off,on,updating,pending,stopped,refused" doc:"on and off: the settings are in effect, or would be after the change of a preview"`
	Summary   string           `json:"summary" doc:"the state in words"`
	Operation string           `json:"operation,omitempty" doc:"id of the update that runs or has stopped"`
	Problem   *Problem         `json:"problem,omitempty" doc:"why the settings are refused, or why the update has stopped"`

	Services  []FirewallService  `json:"services,omitempty" doc:"the open ports, and a last row for all others; absent while it is off"`
	Manager   []string           `json:"manager,omitempty" doc:"the networks that are let in as the manager; absent if Talos' API stays open to all, and a note says why"`
	Notes     []string           `json:"notes,omitempty" doc:"what is more open than one may expect"`
	Nodes     []FirewallNodes    `json:"nodes,omitempty" doc:"nodes that do not have these rules in Talos, grouped by the reason"`
	Providers []ProviderFirewall `json:"providers,omitempty"`
	Warnings  []FirewallWarning  `json:"warnings,omitempty" doc:"what stops working, or may"`
}

// FirewallService is a row of a firewall's table.
type FirewallService struct {
	Name  string `json:"name" doc:"Kubernetes API, etcd, or the name of an own port"`
	On    string `json:"on" enum:"control planes,workers,all nodes"`
	Ports string `json:"ports,omitempty" doc:"tcp 80,443; absent in the last row"`
	From  string `json:"from" doc:"who is let in, in words; closed in the last row"`
	Own   bool   `json:"own,omitempty" doc:"it comes from the own ports of the settings"`
}

// FirewallNodes are nodes that lack a firewall's rules for the same reason.
type FirewallNodes struct {
	Servers    []string `json:"servers"`
	Unfiltered bool     `json:"unfiltered,omitempty" doc:"Talos cannot take the rules, and filters nothing; otherwise the nodes are behind"`
	Reason     string   `json:"reason,omitempty"`
	Says       string   `json:"says" doc:"a sentence that names the first few servers, and the reason"`
}

// ProviderFirewall holds the rules that a provider has for some servers.
type ProviderFirewall struct {
	Title   string   `json:"title" doc:"Robot's firewall on workers"`
	Servers []string `json:"servers"`
	Rules   []string `json:"rules,omitempty" doc:"the rules for incoming packets, in their order"`
	Notes   []string `json:"notes,omitempty" doc:"what these rules cannot express, and stays with Talos"`
}

// FirewallWarning is something that a firewall cuts off.
type FirewallWarning struct {
	Text  string   `json:"text"`
	Ports []string `json:"ports,omitempty" doc:"the own ports that would keep it open"`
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
