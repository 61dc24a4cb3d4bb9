package machineconfig

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ingressPrefix starts the names of the documents that hold the rules of a cluster's firewall.
const ingressPrefix = "talos-manager-"

// Before ingressLimitFixedIn, Talos hangs in its boot if its rules do not fit into one netlink message.
// Eight documents with IPv4 and IPv6 sources fit, and so do four of 500 addresses each. KubeSpan's own chains take room too.
const (
	ingressLimitFixedIn  = "v1.13.9"
	maxRuleDocuments     = 8
	kubeSpanDocuments    = 2
	addressesPerDocument = 500
)

// IngressMisfit returns why a node cannot have the firewall's rules beside the rest of its config, or "".
func IngressMisfit(ingress fleet.Ingress, node fleet.NodeNetwork, talosVersion string) string {
	version, _ := fleet.ParseVersion(talosVersion) // an unknown one counts as old
	fixed, _ := fleet.ParseVersion(ingressLimitFixedIn)
	if len(ingress.Rules) == 0 || !version.Before(fixed) {
		return ""
	}
	if fleet.IsNewerMinor("v1.6.0", talosVersion) {
		return fmt.Sprintf("Talos %s has no firewall", talosVersion)
	}

	limit, addresses := maxRuleDocuments, 0
	if node.KubeSpan {
		limit -= kubeSpanDocuments
	}
	for _, r := range ingress.Rules {
		addresses += len(r.From)
	}
	if limit -= (addresses + addressesPerDocument*4/5) / addressesPerDocument; len(ingress.Rules)+node.OtherRules <= limit {
		return ""
	}
	return fmt.Sprintf("Talos %s would hang at boot with more than %d rule documents; the firewall needs %d, and patches have %d. Talos %s has no such limit",
		talosVersion, max(limit, 0), len(ingress.Rules), node.OtherRules, ingressLimitFixedIn)
}

func ingressDocuments(ingress fleet.Ingress) (all []talos.Document) {
	for _, r := range ingress.Rules {
		doc := network.NewRuleConfigV1Alpha1()
		doc.MetaName, doc.PortSelector.Protocol = ingressPrefix+r.Name, nethelpers.ProtocolTCP
		if r.Protocol == fleet.UDP {
			doc.PortSelector.Protocol = nethelpers.ProtocolUDP
		}
		for _, p := range r.Ports {
			doc.PortSelector.Ports = append(doc.PortSelector.Ports, network.PortRange{Lo: p.First, Hi: p.Last})
		}
		for _, from := range r.From {
			doc.Ingress = append(doc.Ingress, network.IngressRule{Subnet: from})
		}
		all = append(all, doc)
	}
	return all
}

// newBlockDocument returns the default action. With "accept" and rules, Talos drops the answers of DNS and NTP.
func newBlockDocument() talos.Document {
	doc := network.NewDefaultActionConfigV1Alpha1()
	doc.Ingress = nethelpers.DefaultActionBlock
	return doc
}

// readIngress returns the firewall's rules in a config, and the number of other rule documents.
func readIngress(c config.Provider) (ingress fleet.Ingress, others int) {
	var rules []fleet.IngressRule
	for _, d := range c.Documents() {
		doc, ok := d.(*network.RuleConfigV1Alpha1)
		if !ok {
			continue
		}
		if !IsFirewallDocument(kindAndName(doc)) {
			others++
			continue
		}
		r := fleet.IngressRule{Name: strings.TrimPrefix(doc.MetaName, ingressPrefix), Protocol: fleet.Protocol(doc.Protocol().String()), From: doc.Subnets()}
		for _, p := range doc.PortSelector.Ports {
			r.Ports = append(r.Ports, fleet.PortRange{First: p.Lo, Last: p.Hi})
		}
		rules = append(rules, r)
	}

	if ingress = fleet.NewIngress(rules); len(rules) > 0 && c.NetworkRules().DefaultAction() != nethelpers.DefaultActionBlock {
		ingress.Hash = "not blocking"
	}
	return ingress, others
}

// addIngress is the last step of a rendering, so that no patch changes the firewall's rules. The nodes of a role share the documents.
func (r *rendering) addIngress(d *documents) error {
	c, err := d.toProvider()
	if err != nil || IngressMisfit(r.in.Ingress, networkOf(c), r.in.TalosVersion) != "" {
		return err
	}
	shared, ok := r.ingress.get(r.in.Ingress.Hash)
	if !ok {
		for _, doc := range append(ingressDocuments(r.in.Ingress), newBlockDocument()) {
			shared = append(shared, &sharedDocument{
				document: doc,
				text:     sync.OnceValues(func() ([]byte, error) { return encodeDocument(doc) }),
				valid:    sync.OnceValue(func() bool { return isValidDocument(doc) }),
			})
		}
		r.ingress.put(r.in.Ingress.Hash, shared, 1)
	}

	d.list = slices.DeleteFunc(d.list, func(have document) bool { return belongsToFirewall(have.kindAndName()) })
	for _, doc := range shared {
		d.list = append(d.list, document{Document: doc.document, shared: doc})
	}
	return nil
}

// WithIngress returns a node's machine config with only the firewall's rules changed. It has none then if they do not fit.
// patchesBlock says whether the node's patches close all other ports without the firewall too.
func WithIngress(text []byte, ingress fleet.Ingress, talosVersion string, patchesBlock bool) ([]byte, error) {
	c, err := loadConfig(text)
	if err != nil {
		return nil, err
	}
	node := networkOf(c)
	if IngressMisfit(ingress, node, talosVersion) != "" {
		ingress = fleet.Ingress{}
	}
	if node.Ingress == ingress.Hash {
		return text, nil
	}

	docs := slices.DeleteFunc(slices.Clone(c.Documents()), func(doc talos.Document) bool { return belongsToFirewall(kindAndName(doc)) })
	if docs = append(docs, ingressDocuments(ingress)...); len(ingress.Rules) > 0 || patchesBlock && node.OtherRules > 0 {
		docs = append(docs, newBlockDocument())
	}
	changed, err := container.New(docs...)
	if err != nil {
		return nil, err
	}
	return encodeConfig(changed)
}

// TrimIngress returns a rendered config without the firewall's documents, which are its last. They change by themselves, so a hash
// of people's settings must not cover them.
func TrimIngress(rendered []byte, ingress fleet.Ingress) []byte {
	if len(ingress.Rules) == 0 {
		return rendered
	}
	first := "\n---\napiVersion: v1alpha1\nkind: " + network.RuleConfigKind + "\nname: " + ingressPrefix + ingress.Rules[0].Name + "\n"
	if i := bytes.LastIndex(rendered, []byte(first)); i >= 0 {
		return rendered[:i+1]
	}
	return rendered
}
