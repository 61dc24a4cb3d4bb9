package machineconfig

import (
	"slices"
	"strings"

	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
)

// IsFirewallDocument reports whether a document is one of the rules of a cluster's firewall.
func IsFirewallDocument(kind, name string) bool {
	return kind == network.RuleConfigKind && strings.HasPrefix(name, ingressPrefix)
}

// belongsToFirewall reports whether a cluster's firewall, if it is on, generates the document.
func belongsToFirewall(kind, name string) bool {
	return IsFirewallDocument(kind, name) || kind == network.DefaultActionConfig
}

// WithoutFirewall returns docs without the generated firewall rules and their default action. If there are no such rules, the
// default action is the user's own, and stays.
func WithoutFirewall[D any](docs []D, identify func(D) (kind, name string)) []D {
	if !slices.ContainsFunc(docs, func(d D) bool { return IsFirewallDocument(identify(d)) }) {
		return docs
	}
	return slices.DeleteFunc(slices.Clone(docs), func(d D) bool { return belongsToFirewall(identify(d)) })
}

// MayCopyRules reports whether a patch may hold generated firewall rules. Earlier releases stored them when adopting.
func MayCopyRules(p Patch) bool {
	return strings.Contains(p.Text, ingressPrefix) && strings.Contains(p.Text, network.RuleConfigKind)
}

func dropRuleCopies(d *documents) { d.list = WithoutFirewall(d.list, document.kindAndName) }

func (d document) kindAndName() (kind, name string) { return kindAndName(d.Document) }

func kindAndName(doc talos.Document) (kind, name string) {
	name, _ = documentName(doc)
	return doc.Kind(), name
}
