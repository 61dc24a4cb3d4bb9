package foreign

import "testing"

func TestGeneratedFirewallRulesAreNotImported(t *testing.T) {
	const copied = `debug: true
---
{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: talos-manager-hidden}
---
{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block} # hidden
`
	talhelper := files{"talconfig.yaml": talconfig + `patches: ["@a.yaml"]`, "a.yaml": copied}
	omni := files{"template.yaml": omniSet + "--- {kind: Machine, name: a, patches: [{file: a.yaml}]}", "a.yaml": copied}
	checkCases(t, []importCase{
		{"the rest of the patch stays", Talhelper, talhelper, "debug: true"},
		{"they are reported", Omni, omni, "set firewall.on"},
	})
}
