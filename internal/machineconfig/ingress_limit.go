package machineconfig

import (
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// LastTalosWithRuleLimit stands for a Talos whose version is not known, and that may hang with too many rule documents.
const LastTalosWithRuleLimit = "v1.13.8"

// RuleLimitReason returns why a Talos version would hang in its boot with the rule documents of a config, or "".
func RuleLimitReason(text []byte, talosVersion string) string {
	c, err := loadConfig(text)
	if err != nil {
		return ""
	}
	return ruleLimitReason(c, talosVersion)
}

func ruleLimitReason(c config.Provider, talosVersion string) string {
	ingress, others := readIngress(c)
	if len(ingress.Rules) > 0 {
		return IngressMisfit(ingress, networkOf(c), talosVersion)
	}
	if others <= maxRuleDocuments || !fleet.IsOlder(talosVersion, ingressLimitFixedIn) {
		return ""
	}
	return fmt.Sprintf("Talos %s can hang at boot with more than %d rule documents, and patches have more", talosVersion, maxRuleDocuments)
}

// ruleDocumentWarnings reports patches that leave no room for the firewall's rules, hold a copy of them, or have too many rules.
func ruleDocumentWarnings(c config.Provider, in *Input) (all []problem) {
	const hint = "merge rules that have the same protocol and sources, or upgrade Talos to " + ingressLimitFixedIn + " first"
	switch has, _ := readIngress(c); {
	case has.Hash == in.Ingress.Hash:
	case has.Hash != "":
		all = append(all, problem{
			"the documents named " + ingressPrefix + "… are a static copy of firewall rules: they do not allow new nodes or new manager addresses",
			"enable or disable the cluster's firewall; these documents are then ignored",
		})
	case IngressMisfit(in.Ingress, fleet.NodeNetwork{}, in.TalosVersion) == "":
		all = append(all, problem{
			fleet.Messagef("the node gets no rules from the cluster's firewall: Talos %s cannot fit them alongside KubeSpan or other rule documents",
				in.TalosVersion), hint,
		})
	}
	if why := ruleLimitReason(c, in.TalosVersion); why != "" {
		all = append(all, problem{fleet.Verbatim(why), hint})
	}
	return all
}
