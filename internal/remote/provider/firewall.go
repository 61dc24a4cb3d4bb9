package provider

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// FirewallDriver is implemented by drivers whose provider filters a server's packets. The owner is the ID of a cluster. At Robot a
// server has one firewall, whoever wrote it; in the Cloud, the methods touch only the owner's.
type FirewallDriver interface {
	// Firewalls reads the firewalls of servers, by ID. It leaves out servers that the account no longer has.
	Firewalls(ctx context.Context, owner string, ids []string) (map[string]FirewallState, error)
	// SetFirewall gives servers a firewall. That takes up to a minute, so each call starts what it can, and fails with
	// ErrFirewallPending until the firewall is in effect on all servers that the account still has.
	SetFirewall(ctx context.Context, owner string, ids []string, f Firewall) error
}

// ErrFirewallPending means that the provider is still changing a firewall.
var ErrFirewallPending = &fleet.Error{Kind: fleet.Conflict, Text: "a firewall update is in progress"}

// Firewall holds everything that is needed to restore a server's firewall. The zero value filters nothing.
type Firewall struct {
	On  bool           `json:"on,omitempty"`
	In  []FirewallRule `json:"in,omitempty"`
	Out []FirewallRule `json:"out,omitempty"` // none: everything may leave
	// OpenIPv6 and NoServices are switches of Robot: IPv6 is not filtered, and Hetzner's own services need rules too.
	OpenIPv6   bool `json:"openIPv6,omitempty"`
	NoServices bool `json:"noServices,omitempty"`
}

// FirewallRule matches packets. An empty field matches all. Only Robot has the fields from IPVersion on.
type FirewallRule struct {
	Name     string   `json:"name,omitempty"`
	Protocol string   `json:"protocol,omitempty"`
	Ports    string   `json:"ports,omitempty"` // "80" or "80-85"
	From     []string `json:"from,omitempty"`  // CIDR; at most one at Robot
	To       []string `json:"to,omitempty"`

	IPVersion string `json:"ipVersion,omitempty"` // "ipv4" or "ipv6"
	FromPorts string `json:"fromPorts,omitempty"`
	TCPFlags  string `json:"tcpFlags,omitempty"`
	Discards  bool   `json:"discards,omitempty"`
}

// FirewallState is a server's firewall as its provider reports it.
type FirewallState struct {
	Firewall
	Pending bool     // a change is not in effect yet
	Others  []string // names of the Cloud firewalls of other owners that let something in
}

// Hash is the same for firewalls that differ only in the names of rules, the order of sources, or in rules that are switched off.
func (f Firewall) Hash() string {
	if !f.On {
		return "off"
	}
	var text strings.Builder
	for _, rules := range [][]FirewallRule{f.In, f.Out} {
		for _, r := range rules {
			fmt.Fprintf(&text, "%q %q %q %q %q %q %q %t\n", r.Protocol, r.Ports, slices.Sorted(slices.Values(r.From)), slices.Sorted(slices.Values(r.To)),
				r.IPVersion, r.FromPorts, r.TCPFlags, r.Discards)
		}
		fmt.Fprintln(&text, f.OpenIPv6, f.NoServices)
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text.String())))[:16]
}
