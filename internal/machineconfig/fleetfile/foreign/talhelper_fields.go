package foreign

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// shorthand is a field of talhelper that stands for a part of the machine config.
type shorthand struct {
	field    string
	target   string     // a path in the config, or the kind of the document that each item becomes
	role     fleet.Role // of the nodes that get it; "" for all
	override string     // see talhelper.sources
}

var clusterShorthands = []shorthand{
	{field: "domain", target: "cluster.network.dnsDomain"},
	{field: "clusterPodNets", target: "cluster.network.podSubnets"},
	{field: "clusterSvcNets", target: "cluster.network.serviceSubnets"},
	{field: "cniConfig", target: "cluster.network.cni"},
	{field: "inlineManifests", target: "cluster.inlineManifests"},
	{field: "additionalMachineCertSans", target: "machine.certSANs"},
	{field: "additionalApiServerCertSans", target: "cluster.apiServer.certSANs", role: fleet.ControlPlane},
	{field: "allowSchedulingOnControlPlanes", target: "cluster.allowSchedulingOnControlPlanes", role: fleet.ControlPlane},
	{field: "allowSchedulingOnMasters", target: "cluster.allowSchedulingOnControlPlanes", role: fleet.ControlPlane},
}

var nodeShorthands = []shorthand{
	{field: "networkInterfaces", target: "machine.network.interfaces"},
	{field: "nameservers", target: "machine.network.nameservers"},
	{field: "disableSearchDomain", target: "machine.network.disableSearchDomain"},
	{field: "nodeLabels", target: "machine.nodeLabels"},
	{field: "nodeAnnotations", target: "machine.nodeAnnotations"},
	{field: "nodeTaints", target: "machine.nodeTaints"},
	{field: "kernelModules", target: "machine.kernel.modules"},
	{field: "machineDisks", target: "machine.disks"},
	{field: "machineFiles", target: "machine.files"},
	{field: "certSANs", target: "machine.certSANs", override: "overrideMachineCertSANs"},
	{field: "ingressFirewall", target: "NetworkRuleConfig"},
	{field: "extensionServices", target: "ExtensionServiceConfig"},
	{field: "volumes", target: "VolumeConfig"},
	{field: "userVolumes", target: "UserVolumeConfig"},
}

var unsupportedNodeFields = map[string]string{
	"talosImageURL":       "images are built from schematics: set this image's schematic on the cluster or server",
	"imageSchematic":      "a server has one schematic, for its first image and its upgrades",
	"machineSpec":         chosenImage,
	"noSchematicValidate": "the Image Factory validates every schematic",
	"filenameTmpl":        "machine configs are not written to files",
}

// readFields adds a patch for each shorthand.
func (t *talhelper) readFields() error {
	for _, f := range clusterShorthands {
		s := source{t.root.get(f.field), clusterLevel, t.withRole(f.role)}
		if f.role != "" {
			s.level = roleLevel
		}
		if isSet(s.node) {
			if err := t.readField(f, s); err != nil {
				return err
			}
		}
	}
	for _, f := range nodeShorthands {
		for _, s := range t.sources(f.field, f.override) {
			if err := t.readField(f, s); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *talhelper) readField(f shorthand, s source) error {
	p := &listedPatch{name: words(f.field), at: s.at, level: s.level, members: s.members}
	return t.add(p, func(m *member) (_ string, err error) {
		var value any = s.node
		switch f.field {
		case "ingressFirewall":
			action := "ingress: " + cmp.Or(s.get("defaultAction").text(), "accept") + "\n"
			return t.withVariables(document("NetworkDefaultActionConfig", action) + documents(f.target, s.get("rules"))), nil
		case "extensionServices", "volumes", "userVolumes":
			return t.withVariables(strings.TrimPrefix(documents(f.target, s.node), "---\n")), nil
		case "nodeLabels", "nodeAnnotations":
			labels := t.labels(s, m)
			if len(labels) == 0 {
				return "", nil
			}
			value = labels
		case "machineFiles", "inlineManifests":
			value, err = t.withContents(p, s.node)
		}
		for _, key := range slices.Backward(strings.Split(f.target, ".")) {
			value = map[string]any{key: value}
		}
		return t.inForm(p, t.withVariables(encode(value)), f, m), err
	})
}

func document(kind, fields string) string {
	return "apiVersion: v1alpha1\nkind: " + kind + "\n" + fields
}

func documents(kind string, list *node) (text string) {
	for _, item := range list.items() {
		text += "---\n" + document(kind, encode(item))
	}
	return text
}

// labels returns labels or annotations, whose values may be templates.
func (t *talhelper) labels(s source, m *member) map[string]any {
	const noBalancer = "node.kubernetes.io/exclude-from-external-load-balancers"
	labels := map[string]any{}
	if s.key == "nodeLabels" && m.Role == string(fleet.ControlPlane) && fleet.IsNewerMinor(configForm(&t.cluster), "v1.7") {
		labels[noBalancer] = map[string]string{"$patch": "delete"} // talhelper replaces Talos' labels
	}
	for _, field := range s.children {
		if value := t.execute(&listedPatch{name: field.key, at: field.at, members: s.members}, field.text(), m); value != "" || field.text() == "" {
			labels[field.key] = value
		}
	}
	return labels
}

// withContents returns machine files or inline manifests, with the text of each @file in its place.
func (t *talhelper) withContents(p *listedPatch, list *node) (items []map[string]any, err error) {
	for _, entry := range list.items() {
		item := map[string]any{}
		for _, field := range entry.children {
			item[field.key] = field
			name, isFile := strings.CutPrefix(field.yaml.Value, "@")
			if !isFile || !strings.HasPrefix(field.key, "content") {
				continue
			}
			path := t.resolve(strings.TrimSpace(name))
			f, err := t.read(path)
			if err == nil && !entry.find("skipEnvsubst").isTrue() {
				f.text, err = t.expandFile(path, f.text)
			}
			if err != nil {
				return nil, atNode(field, err)
			}
			item[field.key], p.sealed = f.text, p.sealed || f.sealed
		}
		delete(item, "skipEnvsubst")
		items = append(items, item)
	}
	return items, nil
}

// inForm rewrites the patch of a shorthand for the cluster's config form. Like talhelper, it writes the network as documents
// wherever Talos has them, because the user's patches may refer to these.
func (t *talhelper) inForm(p *listedPatch, text string, f shorthand, m *member) string {
	o := modernise.Options{Role: fleet.Role(m.Role), IncludeDeprecated: strings.HasPrefix(f.target, "machine.network.")}
	if needed, _ := modernise.NeedsRewrite(text, configForm(&t.cluster), o); !needed {
		return text
	}
	rewritten, err := modernise.Rewrite(text, configForm(&t.cluster), o)
	if err != nil {
		return text // a plan names the mistake
	}
	for _, note := range rewritten.Notes {
		if note.Kind == modernise.ByHand {
			t.skip(p.at, "%s: %s", f.field, note.Text)
		}
	}
	if f.field != "networkInterfaces" {
		return rewritten.Text
	}
	if !linkAlias.MatchString(text) && !strings.Contains(text, "deviceSelectors") { // members of bonds would shift the numbers
		rewritten.Text = linkAlias.ReplaceAllString(rewritten.Text, "ethSel$1") // talhelper's names
	}
	return strings.ReplaceAll(rewritten.Text, "clientIdentifier: none\n", "") // talhelper leaves the default
}

var linkAlias = regexp.MustCompile(`\bnet(\d+)\b`)
