package modernise

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

func networkRules() []rule {
	const network = "the network's settings are separate documents"
	const resolver = "the resolver is a document in the generated config"
	return []rule{
		{"machine.network.hostname", minorMultiDocument, minorMultiDocument, "HostnameConfig", "the hostname is a document, and the generated config has one", moveHostname},
		{"machine.features.stableHostname", minorMultiDocument, minorMultiDocument, "HostnameConfig", "the hostname is a document, and the generated config has one", moveStableHostname},
		{"machine.network.nameservers", minorMultiDocument, minorKubernetesDocs, "ResolverConfig", resolver, moveNameservers},
		{"machine.network.searchDomains", minorMultiDocument, minorKubernetesDocs, "ResolverConfig", resolver, moveToPath("ResolverConfig", "searchDomains", "domains")},
		{"machine.network.disableSearchDomain", minorMultiDocument, minorKubernetesDocs, "ResolverConfig", resolver, moveToPath("ResolverConfig", "searchDomains", "disableDefault")},
		{"machine.features.hostDNS", minorKubernetesDocs, minorKubernetesDocs, "ResolverConfig", resolver, moveToPath("ResolverConfig", "hostDNS")},
		{"machine.network.extraHostEntries", minorMultiDocument, 0, "", network, moveHosts},
		{"machine.network.kubespan", minorKubeSpanDoc, 0, "", "KubeSpan is a separate document", moveToRoot("KubeSpanConfig")},
		{"machine.time", minorMultiDocument, 0, "", "time servers are a separate document", moveTime},
		{"machine.network.interfaces", minorMultiDocument, 0, "", network, moveInterfaces},
	}
}

// moveToPath returns a mover that copies a field unchanged to a path in an unnamed document for all nodes.
func moveToPath(kind string, path ...string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) { w.ensureDocument(kind, "", allNodes).set(f.key, f.val, path...) }
}

// moveToRoot returns a mover that copies a field's children to the top level of an unnamed document for all nodes.
func moveToRoot(kind string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) { w.copyToRoot(w.ensureDocument(kind, "", allNodes), f) }
}

// copyToRoot writes the keys of a field to the top level of a document. If the patch deletes the field, it deletes the document.
func (w *rewriter) copyToRoot(d *document, f legacyField) {
	if isDelete(f.val) {
		mergeKey(d.root, renamedKey(f.key, "$patch"), yamlnode.String("delete"))
		return
	}
	first := true
	for _, p := range keyValuePairs(f.val) {
		key := renamedKey(p[0], p[0].Value)
		if first {
			key.HeadComment = joinComments(f.key.HeadComment, key.HeadComment)
		}
		first = false
		d.set(key, p[1], p[0].Value)
	}
}

func moveHostname(w *rewriter, f legacyField) {
	d := w.ensureDocument("HostnameConfig", "", allNodes)
	if isDelete(f.val) {
		w.addNote(ByHand, f, "a deleted hostname has no equivalent: the generated HostnameConfig names the node automatically")
		return
	}
	d.set(nil, yamlnode.String("off"), "auto")
	d.set(f.key, f.val, "hostname")
}

// moveStableHostname drops the field, because generated hostnames are stable. The older address-based hostname has no document.
func moveStableHostname(w *rewriter, f legacyField) {
	if enabled, known := parseBool(f.val); !known || !enabled {
		w.addNote(ByHand, f, "address-based hostnames are no longer supported: name the node in a HostnameConfig")
	}
}

func moveNameservers(w *rewriter, f legacyField) {
	list := yamlnode.List()
	for _, n := range yamlnode.Items(f.val) {
		address := *n
		entry := yamlnode.Mapping(yamlnode.String("address"), &address)
		entry.HeadComment, address.HeadComment = n.HeadComment, ""
		list.Content = append(list.Content, entry)
	}
	if isDelete(f.val) {
		list = f.val
	}
	w.ensureDocument("ResolverConfig", "", allNodes).set(f.key, list, "nameservers")
}

func moveHosts(w *rewriter, f legacyField) {
	for _, n := range yamlnode.Items(f.val) {
		ip := yamlnode.Text(n, "ip")
		if isDelete(n) {
			w.deleteGenerated("StaticHostConfig", ip, allNodes, nil)
			continue
		}
		d := w.ensureDocument("StaticHostConfig", ip, allNodes)
		d.adoptComments(n, f)
		key, aliases := yamlnode.Delete(n, "aliases")
		if aliases != nil {
			d.set(key, aliases, "hostnames")
		}
	}
}

// adoptComments moves the comments above list element n to the document created from it. For the first element, it includes the
// comments above the list.
func (d *document) adoptComments(n *yaml.Node, f legacyField) {
	text := n.HeadComment
	if n.Kind == yaml.MappingNode && len(n.Content) > 0 {
		text = joinComments(text, n.Content[0].HeadComment)
		n.Content[0].HeadComment = ""
	}
	n.HeadComment = ""
	if l := yamlnode.Items(f.val); len(l) > 0 && l[0] == n {
		text = joinComments(f.key.HeadComment, text)
	}
	if len(d.root.Content) > 0 {
		d.root.Content[0].HeadComment = joinComments(d.root.Content[0].HeadComment, text)
	}
}

func moveTime(w *rewriter, f legacyField) {
	d := w.ensureDocument("TimeSyncConfig", "", allNodes)
	if isDelete(f.val) {
		w.copyToRoot(d, f)
		return
	}
	f.key.HeadComment, d.root.Content[0].HeadComment = "", joinComments(d.root.Content[0].HeadComment, f.key.HeadComment)
	for _, p := range keyValuePairs(f.val) {
		switch p[0].Value {
		case "disabled":
			w.writeInverted(d, f, p, "enabled")
		case "servers":
			path := []string{"ntp", "servers"}
			if l := yamlnode.Items(p[1]); len(l) > 0 && strings.HasPrefix(l[0].Value, "/dev/") {
				path = []string{"ptp", "devices"}
			}
			d.set(p[0], p[1], path...)
		default:
			d.set(p[0], p[1], p[0].Value)
		}
	}
}

// writeInverted writes the negation of a boolean under another name, such as `disabled` as `enabled`.
func (w *rewriter) writeInverted(d *document, f legacyField, pair [2]*yaml.Node, name string) {
	value, known := parseBool(pair[1])
	if !known {
		w.addNote(ByHand, f, "%s is now its inverse, %s; a variable cannot be inverted: set %s of %s", pair[0].Value, name, name, d.id())
		return
	}
	d.set(pair[0], withLineComment(boolNode(!value), pair[1]), name)
}

// withLineComment copies the trailing comment of old to n.
func withLineComment(n, old *yaml.Node) *yaml.Node {
	n.LineComment = old.LineComment
	return n
}
