package robot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

var _ provider.FirewallDriver = (*Driver)(nil)

type firewallResponse struct {
	Firewall struct {
		Status       string          `json:"status"` // active, disabled or "in process"
		FilterIPv6   bool            `json:"filter_ipv6"`
		WhitelistHOS bool            `json:"whitelist_hos"`
		Rules        firewallRuleSet `json:"rules"`
	} `json:"firewall"`
}

type firewallRuleSet struct {
	Input  []firewallRule `json:"input"`
	Output []firewallRule `json:"output"`
}

// UnmarshalJSON also takes an empty list, which is how PHP writes an empty object.
func (s *firewallRuleSet) UnmarshalJSON(data []byte) error {
	if bytes.Equal(data, []byte("[]")) {
		return nil
	}
	type plain firewallRuleSet
	return json.Unmarshal(data, (*plain)(s))
}

// firewallRule has null in the fields that match everything.
type firewallRule struct {
	Name      string `json:"name"`
	IPVersion string `json:"ip_version"`
	Protocol  string `json:"protocol"`
	SrcIP     string `json:"src_ip"`
	DstIP     string `json:"dst_ip"`
	SrcPort   string `json:"src_port"`
	DstPort   string `json:"dst_port"`
	TCPFlags  string `json:"tcp_flags"`
	Action    string `json:"action"`
}

// Firewalls implements provider.FirewallDriver. It takes one call for each server.
func (d *Driver) Firewalls(ctx context.Context, _ string, ids []string) (map[string]provider.FirewallState, error) {
	all := map[string]provider.FirewallState{}
	for _, id := range ids {
		state, err := d.readFirewall(ctx, id)
		if hasCode(err, "SERVER_NOT_FOUND") {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the firewall of server %s: %w", id, err)
		}
		all[id] = state
	}
	return all, nil
}

func (d *Driver) readFirewall(ctx context.Context, id string) (provider.FirewallState, error) {
	if _, err := parseServerNumber(id); err != nil {
		return provider.FirewallState{}, err
	}
	var resp firewallResponse
	if err := d.api.get(ctx, "/firewall/"+id, &resp); err != nil {
		return provider.FirewallState{}, err
	}
	f := resp.Firewall
	if f.Status == "" {
		return provider.FirewallState{}, malformedResponseError("/firewall/"+id, errors.New("it has no status"))
	}

	state := provider.FirewallState{Pending: f.Status == "in process", Firewall: provider.Firewall{
		On: f.Status != "disabled", In: convertRules(f.Rules.Input), Out: convertRules(f.Rules.Output), OpenIPv6: !f.FilterIPv6, NoServices: !f.WhitelistHOS,
	}}
	if len(f.Rules.Output) == 1 && f.Rules.Output[0] == (firewallRule{Name: f.Rules.Output[0].Name, Action: "accept"}) {
		state.Out = nil
	}
	return state, nil
}

func convertRules(rules []firewallRule) (all []provider.FirewallRule) {
	networks := func(text string) []string {
		if a, err := netip.ParseAddr(text); err == nil {
			return []string{netip.PrefixFrom(a, a.BitLen()).String()}
		}
		if text == "" {
			return nil
		}
		return []string{text}
	}
	for _, r := range rules {
		all = append(all, provider.FirewallRule{
			Name: r.Name, Protocol: r.Protocol, Ports: r.DstPort, From: networks(r.SrcIP), To: networks(r.DstIP),
			IPVersion: r.IPVersion, FromPorts: r.SrcPort, TCPFlags: r.TCPFlags, Discards: r.Action != "accept",
		})
	}
	return all
}

// SetFirewall implements provider.FirewallDriver.
func (d *Driver) SetFirewall(ctx context.Context, owner string, ids []string, f provider.Firewall) error {
	states, err := d.Firewalls(ctx, owner, ids)
	if err != nil {
		return err
	}

	var pending error
	for id, state := range states {
		if !state.Pending && state.Hash() == f.Hash() {
			continue
		}
		if pending = provider.ErrFirewallPending; state.Pending {
			continue
		}
		if err := d.api.post(ctx, "/firewall/"+id, firewallForm(f), nil); err != nil && !hasCode(err, "FIREWALL_IN_PROCESS") {
			return fmt.Errorf("change the firewall of server %s: %w", id, err)
		}
	}
	return pending
}

// firewallForm returns the form that replaces a whole firewall. Robot drops all that no rule accepts, outgoing packets too.
func firewallForm(f provider.Firewall) url.Values {
	form := url.Values{"status": {"disabled"}, "filter_ipv6": {strconv.FormatBool(!f.OpenIPv6)}, "whitelist_hos": {strconv.FormatBool(!f.NoServices)}}
	if f.On {
		form.Set("status", "active")
	}
	if len(f.Out) == 0 {
		f.Out = []provider.FirewallRule{{Name: "Allow all"}}
	}

	for direction, rules := range map[string][]provider.FirewallRule{"input": f.In, "output": f.Out} {
		for i, r := range rules {
			action := "accept"
			if r.Discards {
				action = "discard"
			}
			for field, values := range map[string][]string{
				"name": {r.Name}, "ip_version": {r.IPVersion}, "protocol": {r.Protocol}, "src_ip": r.From, "dst_ip": r.To,
				"src_port": {r.FromPorts}, "dst_port": {r.Ports}, "tcp_flags": {r.TCPFlags}, "action": {action},
			} {
				if len(values) > 0 && values[0] != "" {
					form[fmt.Sprintf("rules[%s][%d][%s]", direction, i, field)] = values
				}
			}
		}
	}
	return form
}
