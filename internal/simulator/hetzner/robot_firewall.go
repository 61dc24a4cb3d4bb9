package hetzner

import (
	"context"
	"net/http"
	"time"
)

// firewall is a dedicated server's firewall.
type firewall struct {
	active       bool
	filterIPv6   bool
	whitelist    bool
	input        []firewallRule
	output       []firewallRule
	pendingUntil time.Time // "in process" until then
}

// firewallRule has null for fields that match anything.
type firewallRule struct {
	IPVersion *string `json:"ip_version"`
	Name      *string `json:"name"`
	DstIP     *string `json:"dst_ip"`
	SrcIP     *string `json:"src_ip"`
	DstPort   *string `json:"dst_port"`
	SrcPort   *string `json:"src_port"`
	Protocol  *string `json:"protocol"`
	TCPFlags  *string `json:"tcp_flags"`
	Action    *string `json:"action"`
}

// newFirewall returns the default firewall, which DELETE also restores. The duplicate input rule was observed in the real API.
func newFirewall() firewall {
	all := firewallRule{Name: new("Allow all"), Action: new("accept")}
	return firewall{whitelist: true, input: []firewallRule{all, all}, output: []firewallRule{all}}
}

func (s *dedicatedServer) viewFirewall(now time.Time) any {
	f := s.firewall
	status := "disabled"
	switch {
	case now.Before(f.pendingUntil):
		status = "in process"
	case f.active:
		status = "active"
	}
	return envelope("firewall", struct {
		ServerIP     *string                   `json:"server_ip"`
		ServerNumber int64                     `json:"server_number"`
		Status       string                    `json:"status"`
		FilterIPv6   bool                      `json:"filter_ipv6"`
		WhitelistHOS bool                      `json:"whitelist_hos"`
		Port         string                    `json:"port"`
		Rules        map[string][]firewallRule `json:"rules"`
	}{s.ref().ServerIP, s.Number, status, f.filterIPv6, f.whitelist, "main", map[string][]firewallRule{"input": f.input, "output": f.output}})
}

func (r *Robot) getFirewall(c *robotCall, s *dedicatedServer) response {
	return okResponse(s.viewFirewall(c.now))
}

func (r *Robot) setFirewall(c *robotCall, s *dedicatedServer) response {
	status := c.form.get("status")
	switch {
	case c.now.Before(s.firewall.pendingUntil):
		return robotErrorResponse(http.StatusConflict, "FIREWALL_IN_PROCESS", "the firewall is being changed")
	case c.form.has("template_id"):
		return robotErrorResponse(http.StatusNotFound, "FIREWALL_TEMPLATE_NOT_FOUND", "firewall template not found")
	case status == "":
		return invalidInput([]string{"status"}, nil)
	case status != "active" && status != "disabled":
		return invalidInput(nil, []string{"status"})
	}

	f := firewall{
		active: status == "active", filterIPv6: c.form.get("filter_ipv6") == "true",
		whitelist: c.form.get("whitelist_hos") != "false",
	}
	var ok bool
	if f.input, ok = parseFirewallRules(c.form.records("rules[input]")); ok {
		f.output, ok = parseFirewallRules(c.form.records("rules[output]"))
	}

	if !ok { // observed also for too many rules, though 409 FIREWALL_RULE_LIMIT_EXCEEDED is documented
		return invalidInput(nil, []string{"rules"})
	}
	r.changeFirewall(c, s, f)
	resp := r.getFirewall(c, s)
	resp.status = http.StatusAccepted
	return resp
}

func (r *Robot) clearFirewall(c *robotCall, s *dedicatedServer) response {
	if c.now.Before(s.firewall.pendingUntil) {
		return robotErrorResponse(http.StatusConflict, "FIREWALL_IN_PROCESS", "the firewall is being changed")
	}
	r.changeFirewall(c, s, newFirewall())
	resp := r.getFirewall(c, s)
	resp.status = http.StatusAccepted
	return resp
}

// changeFirewall shows f at once, and makes it hold after FirewallTime.
func (r *Robot) changeFirewall(c *robotCall, s *dedicatedServer, f firewall) {
	f.pendingUntil = c.now.Add(r.world.RealDuration(r.o.FirewallTime))
	s.SetPerimeter(&switchPort{old: s.firewall, next: f, now: r.o.Now})
	s.firewall = f
	r.world.Go(func(ctx context.Context) {
		if r.world.Sleep(ctx, r.o.FirewallTime) {
			r.world.Net.RulesChanged(s.Machine)
		}
	})
}

// parseFirewallRules parses the rules of one direction. It allows at most ten.
func parseFirewallRules(records []map[string]string) ([]firewallRule, bool) {
	all := []firewallRule{}
	for _, rec := range records {
		field := func(name string) *string {
			if v := rec[name]; v != "" {
				return &v
			}
			return nil
		}
		rule := firewallRule{field("ip_version"), field("name"), field("dst_ip"), field("src_ip"), field("dst_port"), field("src_port"), field("protocol"), field("tcp_flags"), field("action")}
		if !rule.isValid() {
			return nil, false
		}
		all = append(all, rule)
	}
	return all, len(all) <= 10
}
