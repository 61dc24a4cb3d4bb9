package modernise

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// moveInterfaces converts machine.network.interfaces to link documents. The meaning of both forms comes from Talos' network
// controllers (link_config.go, address_config.go, route_config.go, operator_config.go, operator_vip_config.go).
func moveInterfaces(w *rewriter, f legacyField) {
	rest := yamlnode.List()
	for _, n := range yamlnode.Items(f.val) {
		if !w.moveInterface(f, n) {
			rest.Content = append(rest.Content, n)
		}
	}
	if isDelete(f.val) {
		rest = f.val
	}
	if len(rest.Content) > 0 {
		w.putBack(f.path, f.key, rest)
	}
	if len(w.writtenDocs) > 0 {
		w.addNote(Hint, f, "with link documents, DHCP runs only on interfaces with a DHCPv4Config; previously, unconfigured interfaces used it too")
	}
}

// convertCIDRFields converts an interface's cidr field, which strict validation rejects, to an addresses list.
func (w *rewriter) convertCIDRFields() {
	for _, n := range yamlnode.Items(w.current.root, "machine", "network", "interfaces") {
		for _, link := range append([]*yaml.Node{n}, yamlnode.Items(n, "vlans")...) {
			i := yamlnode.KeyIndex(link, "cidr")
			if i < 0 || yamlnode.Get(link, "addresses") != nil {
				continue
			}
			line := link.Content[i].Line
			link.Content[i], link.Content[i+1] = renamedKey(link.Content[i], "addresses"), yamlnode.List(link.Content[i+1])
			w.writtenDocs = nil
			w.recordChange(legacyField{path: "machine.network.interfaces.cidr", line: line}, "deprecated; addresses is a list", oldestMinor)
		}
	}
}

// interfaceConverter converts one legacy interface to documents.
type interfaceConverter struct {
	w    *rewriter
	f    legacyField
	n    *yaml.Node
	name string
}

// moveInterface converts one interface, and reports whether it could. Otherwise it must stay in the legacy form.
func (w *rewriter) moveInterface(f legacyField, n *yaml.Node) bool {
	if isDelete(n) || n.Kind != yaml.MappingNode || w.needsLegacyForm(f, n) {
		return false
	}
	f.line = n.Line
	conv := &interfaceConverter{w: w, f: f, n: n, name: yamlnode.Text(n, "interface")}
	before := len(w.newDocs)

	if selector := yamlnode.Get(n, "deviceSelector"); selector != nil && conv.name == "" {
		alias, ok := w.ensureLinkAlias(f, selector)
		if !ok {
			return false
		}
		conv.name = alias
	}

	conv.writeLink()
	conv.writeDHCP(conv.name, n)
	conv.writeVIP(conv.name, n)
	for _, v := range yamlnode.Items(n, "vlans") {
		conv.writeVLAN(v)
	}

	if port := yamlnode.Text(n, "bridgePort", "master"); port != "" {
		w.ensureDocument("BridgeConfig", port, allNodes).set(nil, yamlnode.List(yamlnode.String(conv.name)), "links")
	}
	if len(w.newDocs) > before {
		w.newDocs[before].adoptComments(n, f)
	}
	return true
}

// needsLegacyForm reports whether an interface has a setting that no document can express, and leaves a note if so.
func (w *rewriter) needsLegacyForm(f legacyField, n *yaml.Node) bool {
	f.line = n.Line
	if ignored, _ := parseBool(yamlnode.Get(n, "ignore")); ignored {
		w.addNote(Hint, f, "an ignored interface has no document; it is unchanged")
		return true
	}

	if yamlnode.Text(n, "bond", "primary") != "" {
		w.addNote(ByHand, f, "a bond's primary has no equivalent; the interface is unchanged")
		return true
	}
	for _, link := range append([]*yaml.Node{n}, yamlnode.Items(n, "vlans")...) {
		if yamlnode.Get(link, "vip", "equinixMetal") != nil {
			w.addNote(ByHand, f, "an Equinix Metal address has no equivalent; the interface is unchanged")
			return true
		}
	}

	for _, link := range append([]*yaml.Node{n}, yamlnode.Items(n, "vlans")...) {
		if slices.ContainsFunc(yamlnode.Items(link, "routes"), isInexpressibleRoute) {
			w.addNote(ByHand, f, "a route has a destination that a document cannot express; the interface is unchanged")
			return true
		}
	}

	if l := yamlnode.Items(yamlnode.Get(n, "bond", "deviceSelectors")); len(l) > 1 {
		w.addNote(ByHand, f, "the bond has several selectors: create a LinkAliasConfig for each; the interface is unchanged")
		return true
	}
	return false
}

// isInexpressibleRoute reports whether a document cannot express the route's destination. Documents omit the destination of a
// default route, and reject any other destination with an all-zero address.
func isInexpressibleRoute(r *yaml.Node) bool {
	p, err := netip.ParsePrefix(yamlnode.Text(r, "network"))
	if err != nil || !p.Addr().IsUnspecified() {
		return false
	}
	return p.Bits() > 0 || p.Addr().Is6() && yamlnode.Text(r, "gateway") == ""
}

func (c *interfaceConverter) writeLink() {
	kind := "LinkConfig"
	isDummy, _ := parseBool(yamlnode.Get(c.n, "dummy"))
	switch {
	case yamlnode.Get(c.n, "bond") != nil:
		kind = "BondConfig"
	case yamlnode.Get(c.n, "bridge") != nil:
		kind = "BridgeConfig"
	case yamlnode.Get(c.n, "wireguard") != nil:
		kind = "WireguardConfig"
	case isDummy:
		kind = "DummyLinkConfig"
	}

	dhcp, _ := parseBool(yamlnode.Get(c.n, "dhcp"))
	settings := []string{"mtu", "addresses", "routes"}
	plain := !slices.ContainsFunc(settings, func(s string) bool { return yamlnode.Get(c.n, s) != nil })
	if kind == "LinkConfig" && plain && dhcp && c.wantsDHCPv4(c.n) {
		return // the DHCP document brings the link up
	}

	doc := c.w.ensureDocument(kind, c.name, allNodes)
	switch kind {
	case "BondConfig":
		c.writeBond(doc, yamlnode.Get(c.n, "bond"))
	case "BridgeConfig":
		c.writeBridge(doc, yamlnode.Get(c.n, "bridge"))
	case "WireguardConfig":
		c.writeWireguard(doc, yamlnode.Get(c.n, "wireguard"))
	}
	c.writeCommonFields(doc, c.n)
}

// writeCommonFields writes the MTU, addresses and routes.
func (c *interfaceConverter) writeCommonFields(doc *document, n *yaml.Node) {
	for _, p := range keyValuePairs(n) {
		switch p[0].Value {
		case "mtu":
			if p[1].Value != "0" {
				doc.set(p[0], p[1], "mtu")
			}
		case "addresses":
			list := yamlnode.List()
			for _, a := range yamlnode.Items(p[1]) {
				entry := yamlnode.Mapping(yamlnode.String("address"), c.withPrefixLength(a))
				entry.HeadComment, entry.Content[1].HeadComment = a.HeadComment, ""
				list.Content = append(list.Content, entry)
			}
			if len(list.Content) > 0 {
				doc.set(p[0], list, "addresses")
			}
		case "routes":
			c.writeRoutes(doc, p)
		}
	}
}

// withPrefixLength appends the implied /32 or /128 to a bare address.
func (c *interfaceConverter) withPrefixLength(n *yaml.Node) *yaml.Node {
	if strings.Contains(n.Value, "/") {
		return n
	}
	text := n.Value
	if c.w.vars.hasVariable(text) {
		text = c.w.vars.unmask(text)
		vars, _ := machineconfig.SampleValues(text, c.w.opts.Variables, defaultKubernetes)
		text = machineconfig.SubstituteText(text, vars)
		if strings.Contains(text, "/") {
			return n
		}
	}
	bits := "/32"
	if a, err := netip.ParseAddr(text); err == nil && a.Is6() {
		bits = "/128"
	}
	return withLineComment(withText(n, n.Value+bits), n)
}

func (c *interfaceConverter) writeRoutes(doc *document, pair [2]*yaml.Node) {
	list := yamlnode.List()
	for _, r := range yamlnode.Items(pair[1]) {
		route := yamlnode.Mapping()
		route.HeadComment = r.HeadComment
		for _, f := range keyValuePairs(r) {
			name := f[0].Value
			if name == "network" {
				name = "destination"
				if strings.HasSuffix(f[1].Value, "/0") {
					continue // documents omit the destination of a default route
				}
			}
			if f[1].Value != "" {
				mergeKey(route, renamedKey(f[0], name), f[1])
			}
		}
		list.Content = append(list.Content, route)
	}
	if len(list.Content) > 0 {
		doc.set(pair[0], list, "routes")
	}
}

// wantsDHCPv4 reports whether dhcpOptions leave DHCP for IPv4 enabled.
func (c *interfaceConverter) wantsDHCPv4(n *yaml.Node) bool {
	enabled, known := parseBool(yamlnode.Get(n, "dhcpOptions", "ipv4"))
	return enabled || !known
}

func (c *interfaceConverter) writeDHCP(link string, n *yaml.Node) {
	key, dhcp := yamlnode.String("dhcp"), yamlnode.Get(n, "dhcp")
	if i := yamlnode.KeyIndex(n, "dhcp"); i >= 0 {
		key = n.Content[i]
	}
	enabled, known := parseBool(dhcp)
	if dhcp != nil && !known {
		c.w.addNote(ByHand, c.f, "DHCP on %s is set by a variable: DHCP runs whenever a DHCPv4Config exists", link)
	}

	if !enabled {
		return
	}
	options := yamlnode.Get(n, "dhcpOptions")
	metric := yamlnode.Get(options, "routeMetric")
	if metric != nil && metric.Value == "0" {
		metric = nil
	}

	if c.wantsDHCPv4(n) {
		doc := c.w.ensureDocument("DHCPv4Config", link, allNodes)
		doc.root.Content[0].HeadComment = joinComments(doc.root.Content[0].HeadComment, joinComments(key.HeadComment, dhcp.LineComment))
		doc.set(nil, yamlnode.String("none"), "clientIdentifier") // as in the legacy form; the document defaults to the MAC address
		if metric != nil {
			doc.set(nil, metric, "routeMetric")
		}
	}

	if ipv6, _ := parseBool(yamlnode.Get(options, "ipv6")); ipv6 {
		c.writeDHCPv6(link, options, metric)
	}
}

func (c *interfaceConverter) writeDHCPv6(link string, options, metric *yaml.Node) {
	doc := c.w.ensureDocument("DHCPv6Config", link, allNodes)
	if metric != nil {
		doc.set(nil, yamlnode.Clone(metric), "routeMetric")
	}
	duid := yamlnode.Text(options, "duidv6")
	if duid == "" {
		doc.set(nil, yamlnode.String("none"), "clientIdentifier")
		return
	}
	if raw, err := hex.DecodeString(duid); err == nil { // the document needs colons
		parts := lists.Map(raw, func(b byte) string { return fmt.Sprintf("%02x", b) })
		duid = strings.Join(parts, ":")
	}
	doc.set(nil, yamlnode.String("duid"), "clientIdentifier")
	doc.set(nil, yamlnode.String(duid), "duidRaw")
}

// writeVIP converts a shared address, which only control planes may have.
func (c *interfaceConverter) writeVIP(link string, n *yaml.Node) {
	v := yamlnode.Get(n, "vip")
	ip := yamlnode.Text(v, "ip")
	if ip == "" {
		return
	}
	kind := "Layer2VIPConfig"
	token := yamlnode.Get(v, "hcloud", "apiToken")
	if token != nil {
		kind = "HCloudVIPConfig"
	}
	doc := c.w.ensureDocument(kind, ip, controlPlanes)
	doc.set(nil, yamlnode.String(link), "link")
	if token != nil {
		doc.set(nil, token, "apiToken")
	}
}

func (c *interfaceConverter) writeVLAN(v *yaml.Node) {
	id := yamlnode.Text(v, "vlanId")
	name := c.vlanName(id)
	doc := c.w.ensureDocument("VLANConfig", name, allNodes)
	doc.adoptComments(v, legacyField{key: yamlnode.String(""), val: yamlnode.Get(c.n, "vlans")})
	if i := yamlnode.KeyIndex(v, "vlanId"); i >= 0 {
		doc.set(v.Content[i], v.Content[i+1], "vlanID")
	}
	doc.set(nil, yamlnode.String(c.name), "parent")
	c.writeCommonFields(doc, v)
	c.writeDHCP(name, v)
	c.writeVIP(name, v)
}

// vlanName returns the link name that Talos gave the VLAN, so that the name does not change.
func (c *interfaceConverter) vlanName(id string) string {
	if n, err := strconv.ParseUint(id, 10, 16); err == nil && !c.w.vars.hasVariable(c.name) {
		return nethelpers.VLANLinkName(c.name, uint16(n))
	}
	if len(c.name) <= 10 || c.w.vars.hasVariable(c.name) {
		return c.name + "." + id
	}
	name := nethelpers.VLANLinkName(c.name, 0)
	return strings.TrimSuffix(name, "0") + id
}

func (c *interfaceConverter) writeBridge(doc *document, n *yaml.Node) {
	for _, p := range keyValuePairs(n) {
		switch p[0].Value {
		case "interfaces":
			doc.set(p[0], p[1], "links")
		case "stp":
			doc.set(p[0], p[1], "stp")
		case "vlan":
			if i := yamlnode.KeyIndex(p[1], "vlanFiltering"); i >= 0 {
				doc.set(p[1].Content[i], p[1].Content[i+1], "vlan", "filtering")
			}
		}
	}
}

// writeBond copies the bond's fields and renames a few. useCarrier never had an effect.
func (c *interfaceConverter) writeBond(doc *document, n *yaml.Node) {
	names := map[string]string{
		"interfaces": "links", "mode": "bondMode", "resendIgmp": "resendIGMP", "tlbDynamicLb": "tlbLogicalLb",
		"peerNotifyDelay": "peerNotifDelay",
	}
	for _, p := range keyValuePairs(n) {
		name := p[0].Value
		switch {
		case name == "arpIPTarget" || name == "adActorSystem":
			continue // Talos rejects these
		case name == "deviceSelectors":
			c.writeBondSelectors(doc, p)
			continue
		case names[name] != "":
			name = names[name]
		}
		doc.set(p[0], p[1], name)
	}
}

// writeBondSelectors creates a link alias for each device selector of a bond.
func (c *interfaceConverter) writeBondSelectors(doc *document, pair [2]*yaml.Node) {
	for _, s := range yamlnode.Items(pair[1]) {
		match, ok := c.w.linkSelectorCEL(c.f, s)
		if !ok {
			continue
		}
		name := c.w.nextAliasName()
		alias := c.w.ensureDocument("LinkAliasConfig", name, allNodes)
		alias.set(nil, yamlnode.String(match), "selector", "match")
		doc.set(pair[0], yamlnode.List(yamlnode.String(name)), "links")
		c.w.addNote(ByHand, c.f, "a LinkAliasConfig matches one interface: if the selector of bond %s matched several, alias each and list them in links", c.name)
	}
}

func (c *interfaceConverter) writeWireguard(doc *document, n *yaml.Node) {
	for _, p := range keyValuePairs(n) {
		if p[0].Value == "peers" || p[1].Value != "0" {
			doc.set(p[0], p[1], p[0].Value)
		}
	}
}
