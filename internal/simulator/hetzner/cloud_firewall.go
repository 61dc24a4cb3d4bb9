package hetzner

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// The time until a change of firewalls holds on a server, as measured.
const (
	setRulesTime      = 5 * time.Second
	applyFirewallTime = 3 * time.Second
	selectorTime      = 9 * time.Second // for a server that comes to match a selector
)

// cloudFirewall is a firewall as the API shows it. The rules in force are in cloudServer.firewalls.
type cloudFirewall struct {
	resourceMeta
	rules     *ruleSet
	selectors []string
}

func selects(text string, v *cloudServer) bool {
	selector, _ := parseSelector(text)
	return selector.match(v.labels)
}

func (f *cloudFirewall) appliesByID(v *cloudServer) bool { return slices.Contains(v.firewallIDs, f.ID) }

func (f *cloudFirewall) appliesByLabel(v *cloudServer) bool {
	return slices.ContainsFunc(f.selectors, func(s string) bool { return selects(s, v) })
}

// rulesFor returns the rules that should hold on a server, or nil if the firewall does not apply to it.
func (f *cloudFirewall) rulesFor(v *cloudServer) *ruleSet {
	if f.appliesByID(v) || f.appliesByLabel(v) {
		return f.rules
	}
	return nil
}

// isHeldBy reports whether a server keeps the firewall from being deleted. One that only matches a selector does not.
func (f *cloudFirewall) isHeldBy(v *cloudServer) bool {
	return f.appliesByID(v) || v.firewalls[f] != nil && !f.appliesByLabel(v)
}

func (f *cloudFirewall) view(servers []*cloudServer) any {
	list := func(matches func(*cloudServer) bool) []schema.FirewallResource {
		all := []schema.FirewallResource{}
		for _, id := range serverIDs(servers, matches) {
			all = append(all, schema.FirewallResource{Type: "server", Server: &schema.FirewallResourceServer{ID: id}})
		}
		return all
	}
	appliedTo := list(f.appliesByID)
	for _, s := range f.selectors {
		appliedTo = append(appliedTo, schema.FirewallResource{
			Type: "label_selector", LabelSelector: &schema.FirewallResourceLabelSelector{Selector: s},
			AppliedToResources: list(func(v *cloudServer) bool { return selects(s, v) }),
		})
	}
	return schema.Firewall{ID: f.ID, Name: f.Name, Labels: f.Labels, Created: f.Created, Rules: f.rules.shown, AppliedTo: appliedTo}
}

func (f *cloudFirewall) actionResource() schema.ActionResourceReference {
	return schema.ActionResourceReference{ID: f.ID, Type: "firewall"}
}

// firewallsOf returns the firewalls that apply to a server, or still hold on it.
func (p *project) firewallsOf(v *cloudServer) (all []*cloudFirewall) {
	for _, res := range p.resources["firewalls"] {
		if f := res.(*cloudFirewall); f.rulesFor(v) != nil || v.firewalls[f] != nil {
			all = append(all, f)
		}
	}
	return all
}

func (p *project) viewFirewalls(v *cloudServer) []schema.ServerFirewall {
	all := []schema.ServerFirewall{}
	for _, f := range p.firewallsOf(v) {
		status := "pending"
		if v.firewalls[f] == f.rulesFor(v) {
			status = "applied"
		}
		all = append(all, schema.ServerFirewall{ID: f.ID, Status: status})
	}
	return all
}

// enforce makes a firewall hold on a server as the API shows it. The caller does not hold the lock.
func (cl *Cloud) enforce(f *cloudFirewall, v *cloudServer) {
	cl.WithLock(func() {
		if v.firewalls == nil {
			v.firewalls = map[*cloudFirewall]*ruleSet{}
		}
		if v.firewalls[f] = f.rulesFor(v); v.firewalls[f] == nil {
			delete(v.firewalls, f)
		}
		if len(v.firewalls) == 0 {
			v.SetPerimeter(nil)
			return
		}
		p := cloudPerimeter{machine: v.Machine}
		for _, set := range v.firewalls {
			p.rules = append(p.rules, set.effective...)
		}
		v.SetPerimeter(p)
	})
	cl.world.Net.RulesChanged(v.Machine)
}

// enforceLater catches up with a change that has no firewall action: a new server, other labels, a deleted firewall.
func (cl *Cloud) enforceLater(v *cloudServer, firewalls ...*cloudFirewall) {
	for _, f := range firewalls {
		delay := selectorTime
		if f.appliesByID(v) {
			delay = applyFirewallTime
		}
		cl.world.Go(func(ctx context.Context) {
			if cl.world.Sleep(ctx, delay) {
				cl.enforce(f, v)
			}
		})
	}
}

func (cl *Cloud) startFirewallAction(c *cloudCall, command string, duration time.Duration, f *cloudFirewall, v *cloudServer) *action {
	targets := []schema.ActionResourceReference{f.actionResource(), v.actionResource()}
	return cl.startAction(c, command, duration, targets, func() { cl.enforce(f, v) }, func() {})
}

func newCloudFirewall(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.FirewallCreateRequest](c)
	if !ok {
		return nil, errResp
	}
	rules, errResp := parseRuleSet(in.Rules)
	if rules == nil {
		return nil, errResp
	}
	return &cloudFirewall{resourceMeta: meta, rules: rules}, response{}
}

func (cl *Cloud) firewallRoutes() []cloudRoute {
	const act = "/firewalls/{id}/actions/"
	return []cloudRoute{
		{"GET", "/firewalls/actions", cl.listActionsByType("firewall")},
		{"GET", act + "{action}", cl.getAction},
		{"POST", act + "set_rules", withFirewall(cl.setRules)},
		{"POST", act + "apply_to_resources", withFirewall(cl.applyFirewall)},
		{"POST", act + "remove_from_resources", withFirewall(cl.removeFirewall)},
	}
}

// withFirewall wraps a handler that returns its actions, or nil and an error response.
func withFirewall(handle func(*cloudCall, *cloudFirewall) ([]schema.Action, response)) func(*cloudCall) response {
	return func(c *cloudCall) response {
		f, ok := c.findResource("firewalls", parseID(c.args[0])).(*cloudFirewall)
		if !ok {
			return notFound("firewall")
		}
		actions, errResp := handle(c, f)
		if actions == nil {
			return errResp
		}
		return response{status: http.StatusCreated, body: map[string]any{"actions": actions}}
	}
}

// setRules replaces all rules. Its first action only stores them; one more for each server makes them hold.
func (cl *Cloud) setRules(c *cloudCall, f *cloudFirewall) ([]schema.Action, response) {
	in, errResp, ok := decodeBody[schema.FirewallActionSetRulesRequest](c)
	if !ok {
		return nil, errResp
	}
	rules, errResp := parseRuleSet(in.Rules)
	if rules == nil {
		return nil, errResp
	}
	stored := cl.startAction(c, "set_firewall_rules", time.Second, []schema.ActionResourceReference{f.actionResource()}, func() {}, func() {})
	actions := []schema.Action{stored.view()}
	if stored.errorCode != "" {
		return actions, response{}
	}
	f.rules = rules
	for _, v := range cl.projectServers(c) {
		if f.rulesFor(v) != nil {
			actions = append(actions, cl.startFirewallAction(c, "apply_firewall", setRulesTime, f, v).view())
		}
	}
	return actions, response{}
}

// applyFirewall handles apply_to, which creating a firewall takes too.
func (cl *Cloud) applyFirewall(c *cloudCall, f *cloudFirewall) ([]schema.Action, response) {
	in, errResp, ok := decodeBody[schema.FirewallActionApplyToResourcesRequest](c)
	if !ok {
		return nil, errResp
	}
	return cl.changeTargets(c, f, in.ApplyTo, true)
}

func (cl *Cloud) removeFirewall(c *cloudCall, f *cloudFirewall) ([]schema.Action, response) {
	in, errResp, ok := decodeBody[schema.FirewallActionRemoveFromResourcesRequest](c)
	if !ok {
		return nil, errResp
	}
	return cl.changeTargets(c, f, in.RemoveFrom, false)
}

// changeTargets applies a firewall to servers and selectors, or removes it from them. One bad target refuses all.
func (cl *Cloud) changeTargets(c *cloudCall, f *cloudFirewall, targets []schema.FirewallResource, apply bool) ([]schema.Action, response) {
	all, matched := cl.projectServers(c), make([][]*cloudServer, len(targets))
	for i, t := range targets {
		var errResp response
		if matched[i], errResp = c.resolveTarget(f, t, all, apply); errResp.status != 0 {
			return nil, errResp
		}
	}

	actions, command := []schema.Action{}, "remove_firewall"
	if apply {
		command = "apply_firewall"
	}
	for i, t := range targets {
		if t.Type == "label_selector" {
			f.selectors = withElement(f.selectors, t.LabelSelector.Selector, apply)
		}
		for _, v := range matched[i] {
			a := cl.startFirewallAction(c, command, applyFirewallTime, f, v)
			if actions = append(actions, a.view()); t.Type == "server" && a.errorCode == "" {
				v.firewallIDs = withElement(v.firewallIDs, f.ID, apply)
			}
		}
	}
	return actions, response{}
}

// resolveTarget returns the servers that a target names, or an error response if the change is refused.
func (p *project) resolveTarget(f *cloudFirewall, t schema.FirewallResource, all []*cloudServer, apply bool) (matched []*cloudServer, errResp response) {
	refuse := func(code, message string) ([]*cloudServer, response) {
		return nil, cloudError(http.StatusUnprocessableEntity, code, message)
	}
	var applied bool
	switch {
	case t.Type == "server" && t.Server != nil:
		i := slices.IndexFunc(all, func(v *cloudServer) bool { return v.Number == t.Server.ID })
		if i < 0 {
			return refuse("firewall_resource_not_found", "the resource was not found")
		}
		if f.appliesByLabel(all[i]) {
			return refuse("firewall_managed_by_label_selector", "the firewall was applied by a label selector")
		}
		matched, applied = all[i:i+1], f.appliesByID(all[i])
	case t.Type == "label_selector" && t.LabelSelector != nil:
		text := t.LabelSelector.Selector
		if _, problem := parseSelector(text); problem != "" || text == "" {
			return nil, invalidField("label_selector", "is not a label selector")
		}
		matched = slices.DeleteFunc(slices.Clone(all), func(v *cloudServer) bool { return !selects(text, v) })
		applied = slices.Contains(f.selectors, text)
	default:
		return nil, invalidField("type", "must be server or label_selector, with the field of that name")
	}

	isFull := func(v *cloudServer) bool {
		return f.rulesFor(v) == nil && len(p.firewallsOf(v)) >= maxFirewallsPerServer
	}
	switch {
	case apply && applied:
		return refuse("firewall_already_applied", "firewall is already applied to the resource")
	case !apply && !applied:
		return refuse("firewall_already_removed", "firewall is already removed from the resource")
	case apply && slices.ContainsFunc(matched, isFull):
		return nil, limitExceeded("firewalls per server")
	}
	return matched, response{}
}

// withElement returns the list with or without an element.
func withElement[T comparable](list []T, element T, present bool) []T {
	list = slices.DeleteFunc(list, func(e T) bool { return e == element })
	if present {
		return append(list, element)
	}
	return list
}

// releaseFirewall prepares the deletion of a firewall. It reports false if the firewall is in use.
func (cl *Cloud) releaseFirewall(c *cloudCall, f *cloudFirewall) bool {
	servers := cl.projectServers(c)
	if slices.ContainsFunc(servers, f.isHeldBy) {
		return false
	}
	f.selectors = nil
	for _, v := range servers {
		if v.firewalls[f] != nil {
			cl.enforceLater(v, f)
		}
	}
	return true
}
