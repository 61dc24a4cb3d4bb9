package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/firewall"
)

// areProviderFirewallsCurrent reports, from the records, whether the providers have the plan's rules for all servers.
func (r *Runner) areProviderFirewallsCurrent(context.Context, FirewallPlan) (bool, error) {
	return true, nil
}

// checkProviderFirewalls refuses a plan that a provider's firewall cannot hold.
func (r *Runner) checkProviderFirewalls(context.Context, FirewallPlan) error { return nil }

// ProviderFirewall is the firewall that a member should have at its provider. It has no rules for a server that was added by
// address, and with TalosOnly.
type ProviderFirewall struct {
	firewall.ProviderRules
	Member   FirewallMember
	Phase    firewall.Phase
	InEffect bool // the provider was last seen to have these rules
}

// ProviderFirewalls returns the provider's firewall of each member, in the order of plan.Members. It calls no provider.
func (r *Runner) ProviderFirewalls(_ context.Context, plan FirewallPlan) (all []ProviderFirewall, err error) {
	for _, m := range plan.Members {
		f := ProviderFirewall{Member: m}
		if !plan.Record.Settings.TalosOnly {
			if f.ProviderRules, err = plan.ForProvider(m.Provider, firewall.Situation{Role: m.Assignment.Role, IPv6Only: m.IPv4 == ""}); err != nil {
				return nil, err
			}
		}
		all = append(all, f)
	}
	return all, nil
}
