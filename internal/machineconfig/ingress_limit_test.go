package machineconfig

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// privateIngress returns rules that open Talos' API and some more ports, only to a private network.
func privateIngress(count int) fleet.Ingress {
	var rules []fleet.IngressRule
	for i := range count {
		from := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
		rules = append(rules, fleet.IngressRule{Name: fmt.Sprint("rule-", i), Protocol: fleet.TCP, Ports: []fleet.PortRange{fleet.Port(uint16(50000 + i))}, From: from})
	}
	return fleet.NewIngress(rules)
}

func inputWithRules(t *testing.T, talos string, firewall int, patch string) Input {
	t.Helper()
	in := newInput(t, talos, DefaultKubernetesFor(talos), fleet.Worker, Patch{"mine", "machine: {sysctls: {vm.swappiness: '1'}}\n" + patch})
	in.Ingress = privateIngress(firewall)
	return in
}

func ownRules(count int) (text string) {
	for i := range count {
		text += ingressRule(fmt.Sprint("own-", i), fmt.Sprint(8000+i), "{subnet: 0.0.0.0/0}")
	}
	return text
}

func TestPatchesThatMeetTheFirewallAreWarnedOf(t *testing.T) {
	const old, mended, pushedOut = "v1.13.8", "v1.13.9", "no rules from the cluster's firewall"
	for _, c := range []struct {
		talos       string
		firewall    int
		patch, want string
	}{
		{old, 7, "", ""}, // from a patch, these rules would seem to shut the manager out
		{old, 7, ownRules(1), ""},
		{old, 7, ownRules(2), pushedOut},
		{old, 7, "---\napiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n", pushedOut},
		{mended, 7, ownRules(9), ""},
		{old, 0, ownRules(8), ""},
		{old, 0, ownRules(9), "can hang at boot"},
		{mended, 0, ingressRule("talos-manager-web", "80", "{subnet: 0.0.0.0/0}"), "a static copy of firewall rules"},
	} {
		result, err := NewCache(1<<20).CheckForNode(t.Context(), inputWithRules(t, c.talos, c.firewall, c.patch), Node{Address: "203.0.113.11"})
		got := fmt.Sprint(slices.Concat(result.Refusals, result.Warnings))
		if err != nil || !strings.Contains(got, c.want) || strings.HasPrefix(got, "[mine") != (c.want != "") || c.want == "" && got != "[]" {
			t.Errorf("%d rules on %s, beside %q: %s, %v; want %q", c.firewall, c.talos, c.patch, got, err, c.want)
		}
	}
}

func TestNoOlderTalosGetsRulesThatHangItsBoot(t *testing.T) {
	for _, c := range []struct {
		firewall, own int
		to            string
		hangs         bool
	}{{8, 0, "v1.13.8", false}, {9, 0, "v1.13.8", true}, {7, 2, "v1.13.0", true}, {0, 9, "v1.13.8", true}, {9, 9, "v1.13.9", false}} {
		config, err := Render(inputWithRules(t, "v1.13.10", c.firewall, ownRules(c.own)))
		if why := IncompatibilityReason(config, "v1.13.10", c.to); err != nil || strings.Contains(why, "hang at boot") != c.hangs {
			t.Errorf("%+v: %q, %v", c, why, err)
		}
	}
}

func TestTheFirewallsRulesAreToldFromSettings(t *testing.T) {
	plain, err := Render(inputWithRules(t, newerTalos, 0, ownRules(1)))
	if err != nil {
		t.Fatal(err)
	}
	in := inputWithRules(t, newerTalos, 3, ownRules(1))
	explained, err := Explain(in)
	if err != nil || !bytes.Equal(TrimIngress(explained.YAML, in.Ingress), plain) {
		t.Fatalf("without its rules, it is not the config of the settings: %v", err)
	}
	if !slices.ContainsFunc(explained.Values, func(o Origin) bool { return IsFirewallDocument(o.Kind, o.Name) && o.SetBy == "talos-manager: firewall" }) {
		t.Error("no value is attributed to the firewall")
	}
}
