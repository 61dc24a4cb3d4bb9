package firewalls

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ProviderFirewall is the firewall that a member should have at its provider. It has no rules for a server that was added by
// address, and with TalosOnly.
type ProviderFirewall struct {
	firewall.ProviderRules
	Member   Member
	Phase    firewall.Phase
	InEffect bool // the provider was last seen to have these rules

	Wanted provider.Firewall // the rules as the driver takes them
	Hash   string            // of Wanted
	Record store.ProviderFirewall
}

// ProviderFirewalls returns the provider's firewall of each member, in the order of plan.Members. It calls no provider.
func (o *Operations) ProviderFirewalls(ctx context.Context, plan Plan) ([]ProviderFirewall, error) {
	all, _, err := o.compareProviderFirewalls(ctx, plan)
	return all, err
}

// compareProviderFirewalls is like ProviderFirewalls. It also returns the records of the servers that must get their original
// firewall back.
func (o *Operations) compareProviderFirewalls(ctx context.Context, plan Plan) (all []ProviderFirewall, obsolete []store.ProviderFirewall, err error) {
	records, err := o.Store.ProviderFirewalls(ctx, plan.Cluster.ID)
	if err != nil {
		return nil, nil, err
	}
	stopped, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: plan.Cluster.ID, Latest: true, StillRelevant: true})
	if err != nil {
		return nil, nil, err
	}
	recordOf, latest := map[string]store.ProviderFirewall{}, map[string]fleet.Operation{}
	for _, record := range records {
		recordOf[record.ServerID] = record
	}
	for _, op := range stopped {
		latest[op.ServerID] = op
	}

	compiled, kept := map[providerSituation]ProviderFirewall{}, map[string]bool{}
	for _, m := range plan.Members {
		situation := situationOf(m.Server, m.phase(latest[m.ID]))
		if situation.Phase == firewall.Installing && plan.LimitsMaintenanceMode(m.Server) {
			// The server of a stopped install may still wait in maintenance mode.
			if situation.PushFrom, err = o.pushSourceOf(ctx, cmp.Or(m.Operation.ID, latest[m.ID].ID)); err != nil {
				return nil, nil, err
			}
		}
		f, ok := compiled[situation]
		if !ok {
			if f, err = plan.compileFor(situation); err != nil {
				return nil, nil, err
			}
			compiled[situation] = f
		}
		f.Member, f.Record = m, recordOf[m.ID]
		kept[m.ID] = f.IsOn() && f.Record.ClusterID == plan.Cluster.ID
		f.InEffect = !f.IsOn() && f.Record.Revision == 0 || kept[m.ID] && f.Record.Change == nil && f.Record.Hash == f.Hash
		if kept[m.ID] && len(f.Record.Others) > 0 {
			f.Notes = append(slices.Clip(f.Notes), "Cloud firewalls are additive. These may open more ports, unless Talos closes them: "+fleet.JoinTruncated(f.Record.Others, 4)+".")
		}
		all = append(all, f)
	}
	return all, slices.DeleteFunc(records, func(record store.ProviderFirewall) bool { return kept[record.ServerID] }), nil
}

// providerSituation holds all that a server's rules depend on, besides the plan.
type providerSituation struct {
	firewall.Situation
	provider fleet.Provider // "" if the server has no firewall
}

func situationOf(s fleet.Server, phase firewall.Phase) providerSituation {
	situation := providerSituation{Situation: firewall.Situation{Role: s.Assignment.Role, Phase: phase, IPv6Only: s.IPv4 == ""}}
	if s.MissingAt.IsZero() && s.Address() != "" {
		situation.provider = s.Provider
	}
	return situation
}

func (p *Plan) compileFor(s providerSituation) (f ProviderFirewall, err error) {
	if !p.Record.Settings.TalosOnly {
		f.ProviderRules, err = p.ForProvider(s.provider, s.Situation)
	}
	f.Phase, f.Wanted = s.Phase, driverFirewall(s.provider, f.ProviderRules)
	f.Hash = f.Wanted.Hash()
	return f, err
}

// maxDetectionDelay is how long it may take until a node is found to be down.
const maxDetectionDelay = 10 * time.Minute

// phase decides who needs SSH. A rescue for people opens it to them at once, so that they can log in when it is over.
func (m *Member) phase(latest fleet.Operation) firewall.Phase {
	sinceRescue := m.StateSince.Sub(latest.FinishedAt)
	isBack := m.State == fleet.Ready && sinceRescue > 0 || m.State == fleet.Unhealthy && sinceRescue > maxDetectionDelay
	switch kind := m.Operation.Kind; {
	case kind == verb.Rescue.Kind, verb.LeftInRescue(latest) && !isBack:
		return firewall.InRescue
	case kind == verb.RecoverUUID.Kind, kind == verb.Boot.Kind && m.State != fleet.Ready:
		return firewall.Installing
	case m.IsNode(), m.IsUnadopted() && kind != verb.Install.Kind:
		return firewall.Running
	}
	return firewall.Installing
}

// robotRulePrefix marks the manager's rules at Robot, which has no labels.
const robotRulePrefix = "tm-"

// isPeoplesFirewall reports whether a firewall at Robot is switched on and has rules that no manager wrote.
func isPeoplesFirewall(f provider.Firewall) bool {
	isPeoples := func(r provider.FirewallRule) bool { return !strings.HasPrefix(r.Name, robotRulePrefix) }
	return f.On && (len(f.In) == 0 || slices.ContainsFunc(f.In, isPeoples))
}

// driverFirewall returns rules as a driver takes them.
func driverFirewall(p fleet.Provider, rules firewall.ProviderRules) provider.Firewall {
	f := provider.Firewall{On: rules.IsOn(), OpenIPv6: rules.OpenIPv6}
	for _, r := range rules.Rules {
		rule := provider.FirewallRule{Name: r.Name, Protocol: string(r.Protocol)}
		if r.Ports.Last > 0 {
			rule.Ports = r.Ports.String()
		}
		for _, n := range r.From {
			rule.From = append(rule.From, n.String())
		}
		if p == fleet.HetznerRobot {
			rule = robotRule(rule, r)
		}
		f.In = append(f.In, rule)
	}
	return f
}

// robotRule adapts a rule to Robot. It names "all" by the IP version alone, and takes no protocol in a rule for both versions.
func robotRule(rule provider.FirewallRule, r firewall.ProviderRule) provider.FirewallRule {
	rule.Name = fmt.Sprintf("%s%.24s", robotRulePrefix, r.Name)
	if r.Ack {
		rule.TCPFlags = "ack"
	}
	switch from := r.From[0]; {
	case firewall.IsEverywhere(r.From):
		rule.Protocol, rule.From = "", nil
	case from.Addr().Is6():
		rule.IPVersion, rule.From = "ipv6", nil
	case from.Bits() == 0:
		rule.IPVersion, rule.From = "ipv4", nil
	default:
		rule.IPVersion = "ipv4"
	}
	return rule
}

// areProviderFirewallsCurrent reports, from the records, whether the providers have the plan's rules for all servers. A server that
// has left the cluster does not count: KeepProviderFirewalls gives it its firewall back.
func (o *Operations) areProviderFirewallsCurrent(ctx context.Context, plan Plan) (bool, error) {
	all, err := o.ProviderFirewalls(ctx, plan)
	if fleet.KindOf(err) == fleet.Refused {
		return false, nil
	}
	return !slices.ContainsFunc(all, func(f ProviderFirewall) bool { return !f.InEffect }), err
}

// checkProviderFirewalls refuses a plan that a provider's firewall cannot hold. For a cluster without members, it looks at the
// servers that will be the first.
func (o *Operations) checkProviderFirewalls(ctx context.Context, plan Plan) error {
	if len(plan.Members) == 0 {
		servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: plan.Cluster.ID, WithoutFacts: true})
		if err != nil {
			return err
		}
		for _, s := range servers {
			plan.Members = append(plan.Members, Member{Server: s})
		}
	}

	checked := map[providerSituation]bool{}
	for _, m := range plan.Members {
		if s := situationOf(m.Server, firewall.Running); !checked[s] {
			if _, err := plan.compileFor(s); err != nil {
				return err
			}
			checked[s] = true
		}
	}
	return nil
}
