package hetzner

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Limits of Cloud firewalls, as measured. The documented limit of 50 rules is not enforced.
const (
	maxNetworksPerRule    = 100
	maxEffectiveRules     = 500
	maxFirewallsPerServer = 5
)

// effectiveRule is a rule for one network.
type effectiveRule struct {
	inbound  bool
	protocol string
	ports    portRange
	peer     netip.Prefix
}

// ruleSet is one version of a firewall's rules. It is immutable.
type ruleSet struct {
	shown     []schema.FirewallRule
	effective []effectiveRule
}

// parseRuleSet returns the rules, or nil and an error response.
func parseRuleSet(rules []schema.FirewallRuleRequest) (*ruleSet, response) {
	set, seen := &ruleSet{shown: []schema.FirewallRule{}}, map[effectiveRule]bool{}
	for _, r := range rules {
		effective, problem := expandRule(r)
		if problem != "" {
			return nil, invalidField("rules", problem)
		}
		for _, e := range effective {
			if !seen[e] {
				seen[e], set.effective = true, append(set.effective, e)
			}
		}
		r.SourceIPs, r.DestinationIPs = append([]string{}, r.SourceIPs...), append([]string{}, r.DestinationIPs...)
		set.shown = append(set.shown, schema.FirewallRule(r))
	}
	if len(set.effective) > maxEffectiveRules {
		return nil, limitExceeded("effective firewall rules")
	}
	return set, response{}
}

func limitExceeded(what string) response {
	return cloudError(http.StatusForbidden, "resource_limit_exceeded", "limit of "+what+" exceeded")
}

// expandRule returns a rule's effective rules, or what is wrong with it.
func expandRule(r schema.FirewallRuleRequest) (all []effectiveRule, problem string) {
	peers, others := r.SourceIPs, r.DestinationIPs
	if r.Direction == "out" {
		peers, others = others, peers
	}
	ports := portRange{1, 65535}
	if r.Port != nil && *r.Port != "any" {
		ports = parsePorts(*r.Port)
	}
	switch {
	case r.Direction != "in" && r.Direction != "out":
		return nil, "direction must be in or out"
	case !slices.Contains([]string{"tcp", "udp", "icmp", "esp", "gre"}, r.Protocol):
		return nil, "unknown protocol"
	case (r.Port != nil) != (r.Protocol == "tcp" || r.Protocol == "udp"):
		return nil, "port is required for tcp and udp, and allowed for no other protocol"
	case !ports.isValid() || ports.first == 0:
		return nil, "invalid port or port range"
	case len(peers) == 0 || len(others) > 0:
		return nil, "direction in takes source_ips, and direction out takes destination_ips"
	case len(peers) > maxNetworksPerRule:
		return nil, "more than 100 networks in a rule"
	case r.Description != nil && len(*r.Description) > 255:
		return nil, "description is longer than 255 characters"
	}
	for _, text := range peers {
		p, err := netip.ParsePrefix(text)
		if err != nil || p != p.Masked() {
			return nil, "'" + text + "' is not the start of a CIDR block"
		}
		all = append(all, effectiveRule{r.Direction == "in", r.Protocol, ports, p})
	}
	return all, ""
}

// cloudPerimeter is the world.Perimeter of a server with firewalls: the sum of their rules. It is stateful, and filters only
// the public interface.
type cloudPerimeter struct {
	machine *world.Machine
	rules   []effectiveRule
}

// Passes implements world.Perimeter. Outgoing connections are open until a rule names that direction.
func (p cloudPerimeter) Passes(f world.Flow, inbound bool) bool {
	own, peer := f.From.Addr(), f.To.Addr()
	if inbound {
		own, peer = peer, own
	}
	if f.Established || own != p.machine.IPv4 && !p.machine.IPv6Net.Contains(own) {
		return true
	}
	closed := inbound
	for _, r := range p.rules {
		if r.inbound != inbound {
			continue
		}
		if r.protocol == string(f.Protocol) && r.ports.contains(f.To.Port()) && r.peer.Contains(peer) {
			return true
		}
		closed = true
	}
	return !closed
}
