package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ICMP is a protocol that only providers' rules name.
const ICMP fleet.Protocol = "icmp"

// Phase is what a server does, as far as it matters to its provider's firewall.
type Phase int

const (
	Running    Phase = iota // Talos runs, and SSH is closed
	Installing              // the manager needs the rescue system, and Talos may come up in maintenance mode
	InRescue                // the rescue system waits for people, whose addresses are unknown
)

// Situation describes the server that rules are compiled for.
type Situation struct {
	Role     fleet.Role
	Phase    Phase
	IPv6Only bool
	// PushFrom is the address from which the manager is about to push the machine config. If it is valid, a Cloud firewall opens the
	// Talos API only to it.
	PushFrom netip.Addr
}

// ProviderRules are the rules for incoming packets at a server's provider, which drops all others. It filters nothing that the
// server sends. The zero value filters nothing at all.
type ProviderRules struct {
	Rules    []ProviderRule `json:"rules,omitempty"`
	OpenIPv6 bool           `json:"openIPv6,omitempty"` // IPv6 is not filtered
	Notes    []string       `json:"-"`                  // sentences about what the provider cannot express
}

// ProviderRule lets packets in.
type ProviderRule struct {
	Name     string          `json:"name"`
	Protocol fleet.Protocol  `json:"protocol,omitempty"` // "": any
	Ports    fleet.PortRange `json:"ports,omitzero"`     // zero: any
	From     []netip.Prefix  `json:"from"`
	Ack      bool            `json:"ack,omitempty"` // only TCP packets of connections that exist
}

// ForProvider compiles the plan for the firewall of a server's provider. The result is zero if the plan is off, or the provider has
// no firewall. It refuses own ports that do not fit.
func (p Plan) ForProvider(provider fleet.Provider, s Situation) (ProviderRules, error) {
	switch {
	case !p.IsOn():
	case provider == fleet.HetznerRobot:
		return p.forRobot(s)
	case provider == fleet.HetznerCloud:
		return p.forCloud(s)
	}
	return ProviderRules{}, nil
}

// IsOn reports whether the rules close anything.
func (r ProviderRules) IsOn() bool { return len(r.Rules) > 0 }

// Allows reports whether a new connection to a server's public address passes.
func (r ProviderRules) Allows(protocol fleet.Protocol, port uint16, from netip.Addr) bool {
	return !r.IsOn() || r.OpenIPv6 && from.Unmap().Is6() || slices.ContainsFunc(r.Rules, func(rule ProviderRule) bool {
		return !rule.Ack && cmp.Or(rule.Protocol, protocol) == protocol && (rule.Ports.Last == 0 || rule.Ports.Contains(port)) && Contains(rule.From, from)
	})
}

// String returns the rule without its name: "tcp 50000 from 192.0.2.9".
func (r ProviderRule) String() string { return r.PortsText() + " from " + FormatNetworks(r.From) }

// PortsText returns what the rule lets in: "tcp 2379-2380", "icmp" or "everything".
func (r ProviderRule) PortsText() string {
	switch {
	case r.Ack:
		return "tcp " + r.Ports.String() + " ack"
	case r.Ports.Last == 0:
		return cmp.Or(string(r.Protocol), "everything")
	}
	return string(r.Protocol) + " " + r.Ports.String()
}

// FormatNetworks returns merged networks in words. It shortens a long list.
func FormatNetworks(networks []netip.Prefix) string {
	if IsEverywhere(networks) {
		return WordEverywhere
	}
	texts := make([]string, len(networks))
	for i, p := range networks {
		switch texts[i] = FormatNetwork(p); p {
		case allIPv4():
			texts[i] = "all IPv4"
		case allIPv6():
			texts[i] = "all IPv6"
		}
	}
	return fleet.JoinTruncated(texts, 4)
}

func allIPv4() netip.Prefix { return Everywhere()[0] }
func allIPv6() netip.Prefix { return Everywhere()[1] }

// sshSources returns who may reach SSH in a phase.
func (p Plan) sshSources(phase Phase) []netip.Prefix {
	switch phase {
	case Installing:
		return p.Workers[slices.IndexFunc(p.Workers, isTalosAPI)].Other
	case InRescue:
		return Everywhere()
	}
	return nil
}

// IsTalosAPIPublic reports whether the plan is on and opens the Talos API to everyone.
func (p Plan) IsTalosAPIPublic() bool {
	return slices.ContainsFunc(p.Workers, func(s Service) bool { return isTalosAPI(s) && IsEverywhere(s.Other) })
}

func isTalosAPI(s Service) bool { return !s.Own && s.HasPort(fleet.TCP, TalosPort) }

func sshRule(from ...netip.Prefix) ProviderRule {
	return ProviderRule{Name: "ssh", Protocol: fleet.TCP, Ports: fleet.Port(SSHPort), From: from}
}

// tooManyPortsError returns the refusal of own ports.
func tooManyPortsError(role fleet.Role, format string, args ...any) *fleet.Error {
	nodes := "workers"
	if role == fleet.ControlPlane {
		nodes = "control planes"
	}
	return fleet.Errorf(fleet.Refused, "the custom rules for %s do not fit into %s", nodes, fmt.Sprintf(format, args...)).
		WithHint("open fewer ports, merge them into ranges, or skip the provider firewall with --talos-only")
}

// listPorts returns the ports of rules for a sentence.
func listPorts(rules []ProviderRule) string {
	texts := lists.Map(rules, ProviderRule.PortsText)
	return strings.Join(texts, ", ")
}
