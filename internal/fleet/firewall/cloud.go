package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Limits of a Cloud firewall. Each source of each rule counts as one effective rule.
const (
	cloudMaxSources        = 100
	cloudMaxEffectiveRules = 500
)

// forCloud names the exact sources of each port. A Cloud firewall is stateful, and never sees private networks.
func (p Plan) forCloud(s Situation) (ProviderRules, error) {
	rules := []ProviderRule{{Name: "icmp", Protocol: ICMP, From: Everywhere()}}
	for _, service := range p.Services(s.Role) {
		from := slices.Clone(service.Other)
		if !service.Internal {
			from = append(from, service.Nodes...)
		}
		from = slices.DeleteFunc(Merge(from), p.isPrivate)
		if isTalosAPI(service) && s.PushFrom.IsValid() {
			from = []netip.Prefix{Single(s.PushFrom)}
		}
		for _, ports := range service.Ports {
			rules = addCloudRule(rules, ProviderRule{Name: service.Name, Protocol: service.Protocol, Ports: ports, From: from})
		}
	}
	if room := cloudMaxEffectiveRules/len(Everywhere()) - 1; len(rules) > room { // one is kept for SSH
		return ProviderRules{}, tooManyPortsError(s.Role, "a Cloud firewall: it would have %d ports and ranges; the limit is %d", len(rules), room)
	}
	rules = addCloudRule(rules, sshRule(p.sshSources(s.Phase)...))

	var opened []ProviderRule
	for {
		largest, effective := &rules[0], 0
		for i := range rules {
			if effective += len(rules[i].From); len(rules[i].From) > len(largest.From) {
				largest = &rules[i]
			}
		}
		if len(largest.From) <= cloudMaxSources && effective <= cloudMaxEffectiveRules {
			break
		}
		largest.From, opened = Everywhere(), append(opened, *largest)
	}

	result := ProviderRules{Rules: rules}
	if len(opened) > 0 {
		result.Notes = []string{fmt.Sprintf("A Cloud firewall allows %d CIDRs per rule and %d in total. It opens %s to any source; only Talos restricts access.",
			cloudMaxSources, cloudMaxEffectiveRules, listPorts(opened))}
	}
	return result, nil
}

// addCloudRule adds a rule that has sources. The Cloud refuses two equal rules, so those for the same ports become one.
func addCloudRule(rules []ProviderRule, rule ProviderRule) []ProviderRule {
	if len(rule.From) == 0 {
		return rules
	}
	i := slices.IndexFunc(rules, func(r ProviderRule) bool { return r.Protocol == rule.Protocol && r.Ports == rule.Ports })
	if i < 0 {
		return append(rules, rule)
	}
	rules[i].From = Merge(slices.Concat(rules[i].From, rule.From))
	return rules
}

// isPrivate reports whether a network is part of the cluster's private network.
func (p Plan) isPrivate(n netip.Prefix) bool { return p.Private.IsValid() && covers(p.Private, n) }

func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

func coversPorts(outer, inner fleet.PortRange) bool {
	return outer.Contains(inner.First) && outer.Contains(inner.Last)
}
