package hcloud

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Each set of rules is a firewall of its own, so that one server can get new rules before the others. Firewalls are attached by
// server ID: a label selector leaves a new server open for seconds, and blocks later changes by ID.

const (
	ownerLabel = "talos-manager/cluster"
	rulesLabel = "talos-manager/rules"

	maxSingleReads = 3 // more servers are read from a listing
)

var _ provider.FirewallDriver = (*Driver)(nil)

// firewallView is what one call knows of the project.
type firewallView struct {
	own, others []*hcloud.Firewall
	servers     []*hcloud.Server
}

func (d *Driver) viewFirewalls(ctx context.Context, owner string, ids []string) (v firewallView, err error) {
	firewalls, err := d.api.Firewall.All(ctx)
	if err != nil {
		return v, d.wrapError(ctx, err, "list firewalls")
	}
	for _, f := range firewalls {
		if f.Labels[ownerLabel] == owner {
			v.own = append(v.own, f)
		} else {
			v.others = append(v.others, f)
		}
	}

	listed := map[string]*hcloud.Server{}
	if len(ids) > maxSingleReads {
		all, err := d.api.Server.All(ctx)
		if err != nil {
			return v, d.wrapError(ctx, err, "list servers")
		}
		for _, s := range all {
			listed[strconv.FormatInt(s.ID, 10)] = s
		}
	}
	for _, id := range ids {
		s := listed[id]
		if s == nil { // pages shift, so a listing does not prove that a server is gone
			if s, err = d.getServer(ctx, id); fleet.KindOf(err) == fleet.NotFound {
				continue
			} else if err != nil {
				return v, err
			}
		}
		v.servers = append(v.servers, s)
	}
	return v, nil
}

// superseded returns the firewalls that the servers have from another cluster record, as after apply -f on a new manager.
// They would keep the old rules in effect. It includes unused ones, because deleting takes another call than detaching.
func (v firewallView) superseded() (all []*hcloud.Firewall) {
	for _, f := range v.others {
		isOnServers := slices.ContainsFunc(v.servers, func(s *hcloud.Server) bool { return isAttached(f, s) })
		if isManaged(f) && (isOnServers || len(f.AppliedTo) == 0) {
			all = append(all, f)
		}
	}
	return all
}

// isManaged reports whether any manager has created a firewall, and no user has renamed it since.
func isManaged(f *hcloud.Firewall) bool {
	return f.Name == firewallName(f.Labels[ownerLabel], f.Labels[rulesLabel])
}

func firewallName(owner, rulesHash string) string { return "talos-manager-" + owner + "-" + rulesHash }

// isAttached reports whether a firewall is meant for a server. It may not be in effect yet.
func isAttached(f *hcloud.Firewall, s *hcloud.Server) bool {
	return slices.ContainsFunc(f.AppliedTo, func(r hcloud.FirewallResource) bool { return r.Server != nil && r.Server.ID == s.ID })
}

// statusOn returns what a server says of a firewall: applied, pending, or "" if it does not have it.
func statusOn(f *hcloud.Firewall, s *hcloud.Server) hcloud.FirewallStatus {
	for _, status := range s.PublicNet.Firewalls {
		if status.Firewall.ID == f.ID {
			return status.Status
		}
	}
	return ""
}

// Firewalls implements provider.FirewallDriver.
func (d *Driver) Firewalls(ctx context.Context, owner string, ids []string) (map[string]provider.FirewallState, error) {
	v, err := d.viewFirewalls(ctx, owner, ids)
	if err != nil {
		return nil, err
	}

	all := map[string]provider.FirewallState{}
	for _, s := range v.servers {
		var state provider.FirewallState
		for _, f := range v.own {
			if isAttached(f, s) {
				rules := convertFirewall(f)
				state.On, state.In, state.Out = true, append(state.In, rules.In...), append(state.Out, rules.Out...)
			}
			state.Pending = state.Pending || statusOn(f, s) == hcloud.FirewallStatusPending
		}
		for _, f := range v.others {
			if statusOn(f, s) != "" && len(convertFirewall(f).In) > 0 && !isManaged(f) {
				state.Others = append(state.Others, f.Name)
			}
		}
		all[strconv.FormatInt(s.ID, 10)] = state
	}
	return all, nil
}

// SetFirewall implements provider.FirewallDriver. The new firewall is in effect before the old one goes, because a server without
// any is open. At last it deletes the owner's firewalls that nothing uses.
func (d *Driver) SetFirewall(ctx context.Context, owner string, ids []string, f provider.Firewall) error {
	v, err := d.viewFirewalls(ctx, owner, ids)
	if err != nil {
		return err
	}

	old := v.own
	if f.On && len(v.servers) > 0 {
		i := slices.IndexFunc(v.own, func(own *hcloud.Firewall) bool { return own.Labels[rulesLabel] == f.Hash() })
		if i < 0 {
			return d.createFirewall(ctx, owner, f, v.servers)
		}
		if err := d.attachFirewall(ctx, v.own[i], f, v.servers); err != nil {
			return err
		}
		old = append(slices.Delete(old, i, i+1), v.superseded()...)
	}
	for _, firewall := range old {
		if err := d.detachFirewall(ctx, firewall, v.servers); err != nil {
			return err
		}
	}
	return nil
}

func (d *Driver) createFirewall(ctx context.Context, owner string, f provider.Firewall, servers []*hcloud.Server) error {
	_, _, err := d.api.Firewall.Create(ctx, hcloud.FirewallCreateOpts{
		Name: firewallName(owner, f.Hash()), Labels: map[string]string{ownerLabel: owner, rulesLabel: f.Hash()},
		Rules: apiRules(f), ApplyTo: firewallTargets(servers, func(*hcloud.Server) bool { return true }),
	})
	return d.pendingUnless(ctx, err, "create a firewall")
}

// attachFirewall returns nil once the firewall has the rules, and is in effect on all servers.
func (d *Driver) attachFirewall(ctx context.Context, firewall *hcloud.Firewall, f provider.Firewall, servers []*hcloud.Server) error {
	if convertFirewall(firewall).Hash() != f.Hash() { // somebody has edited it
		_, _, err := d.api.Firewall.SetRules(ctx, firewall, hcloud.FirewallSetRulesOpts{Rules: apiRules(f)})
		return d.pendingUnless(ctx, err, "set the rules of firewall "+firewall.Name)
	}
	if targets := firewallTargets(servers, func(s *hcloud.Server) bool { return !isAttached(firewall, s) }); len(targets) > 0 {
		_, _, err := d.api.Firewall.ApplyResources(ctx, firewall, targets)
		return d.pendingUnless(ctx, err, "attach firewall "+firewall.Name)
	}
	if slices.ContainsFunc(servers, func(s *hcloud.Server) bool { return statusOn(firewall, s) != hcloud.FirewallStatusApplied }) {
		return provider.ErrFirewallPending
	}
	return nil
}

// detachFirewall returns nil once none of the servers has the firewall, and it is deleted unless others have it.
func (d *Driver) detachFirewall(ctx context.Context, firewall *hcloud.Firewall, servers []*hcloud.Server) error {
	if targets := firewallTargets(servers, func(s *hcloud.Server) bool { return isAttached(firewall, s) }); len(targets) > 0 {
		_, _, err := d.api.Firewall.RemoveResources(ctx, firewall, targets)
		return d.pendingUnless(ctx, err, "detach firewall "+firewall.Name)
	}
	if slices.ContainsFunc(servers, func(s *hcloud.Server) bool { return statusOn(firewall, s) == hcloud.FirewallStatusPending }) {
		return provider.ErrFirewallPending
	}
	if len(firewall.AppliedTo) > 0 {
		return nil
	}
	if _, err := d.api.Firewall.Delete(ctx, firewall); err != nil && !hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
		return d.pendingUnless(ctx, err, "delete firewall "+firewall.Name)
	}
	return nil
}

// pendingUnless returns the result of a call that starts a change. A refusal that the next look explains counts as pending too.
func (d *Driver) pendingUnless(ctx context.Context, err error, description string) error {
	if err == nil || isBusy(err) || hcloud.IsError(err, hcloud.ErrorCodeResourceInUse, hcloud.ErrorCodeFirewallAlreadyApplied,
		"firewall_already_removed", hcloud.ErrorCodeFirewallResourceNotFound) {
		return provider.ErrFirewallPending
	}
	return d.wrapError(ctx, err, "%s", description)
}

func firewallTargets(servers []*hcloud.Server, matches func(*hcloud.Server) bool) (all []hcloud.FirewallResource) {
	for _, s := range servers {
		if matches(s) {
			all = append(all, hcloud.FirewallResource{Type: hcloud.FirewallResourceTypeServer, Server: &hcloud.FirewallResourceServer{ID: s.ID}})
		}
	}
	return all
}

func convertFirewall(firewall *hcloud.Firewall) provider.Firewall {
	texts := func(networks []net.IPNet) (all []string) {
		for _, n := range networks {
			all = append(all, n.String())
		}
		return all
	}

	f := provider.Firewall{On: true}
	for _, r := range firewall.Rules {
		rule := provider.FirewallRule{Protocol: string(r.Protocol), From: texts(r.SourceIPs), To: texts(r.DestinationIPs)}
		if r.Port != nil {
			rule.Ports = *r.Port
		}
		if r.Description != nil {
			rule.Name = *r.Description
		}
		if r.Direction == hcloud.FirewallRuleDirectionIn {
			f.In = append(f.In, rule)
		} else {
			f.Out = append(f.Out, rule)
		}
	}
	return f
}

func apiRules(f provider.Firewall) (all []hcloud.FirewallRule) {
	networks := func(texts []string) (all []net.IPNet) {
		for _, text := range texts {
			if _, n, err := net.ParseCIDR(text); err == nil {
				all = append(all, *n)
			}
		}
		return all
	}

	for i, r := range slices.Concat(f.In, f.Out) {
		rule := hcloud.FirewallRule{
			Direction: hcloud.FirewallRuleDirectionIn, Protocol: hcloud.FirewallRuleProtocol(r.Protocol),
			SourceIPs: networks(r.From), DestinationIPs: networks(r.To), Description: &r.Name,
		}
		if i >= len(f.In) {
			rule.Direction = hcloud.FirewallRuleDirectionOut
		}
		if r.Ports != "" {
			rule.Port = &r.Ports
		}
		all = append(all, rule)
	}
	return all
}
