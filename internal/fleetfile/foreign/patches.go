package foreign

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
)

// parsedPatch is a patch of Omni or Terraform that has no layer yet.
type parsedPatch struct {
	name, text string
	at         fleetfile.Position
	docs       []*node
	sealed     bool // it comes from an encrypted file
	perNode    bool // Terraform computed it for one node
}

// parsePatch parses a patch, and reports the settings that the manager treats differently. ok is false if the patch is empty or
// no patch at all.
func (im *importer) parsePatch(at fleetfile.Position, text string) (p parsedPatch, ok bool) {
	docs, err := im.parse(at.File, text)
	if err != nil || slices.ContainsFunc(docs, func(doc *node) bool { return doc.is(yaml.ScalarNode) }) {
		im.skip(at, "patch: it is not a YAML mapping or list")
		return p, false
	}

	p = parsedPatch{text: text, at: at, docs: docs}
	if p.field("", "machine", "install", "disk") != nil || p.field("", "machine", "install", "diskSelector") != nil ||
		p.field("UnattendedInstallConfig", "provisioning", "diskSelector") != nil {
		im.skip(at, "the install disk in this patch: the manager does not install by it. Set installDisk of servers that have several disks")
	}
	return p, len(docs) > 0
}

// field returns a field of the patch's document of a kind. The document with machine and cluster has the kind "".
func (p parsedPatch) field(kind string, path ...string) *node {
	for _, doc := range p.docs {
		if found := doc.lookup(path...); found != nil && doc.value("kind") == kind {
			return found
		}
	}
	return nil
}

func (p parsedPatch) hostname() string {
	return p.field("", "machine", "network", "hostname").value() + p.field("HostnameConfig", "hostname").value()
}

// liftHostname sets the hostname of a server to the last one in its patches. It returns own without the patch that this replaces.
func liftHostname(s *fleetfile.Server, inherited, own []parsedPatch) []parsedPatch {
	naming := slices.DeleteFunc(slices.Concat(inherited, own), func(p parsedPatch) bool { return p.hostname() == "" })
	if len(naming) == 0 {
		return own
	}
	var hasDomain bool
	s.Hostname, _, hasDomain = strings.Cut(naming[len(naming)-1].hostname(), ".")
	if hasDomain || len(naming) > 1 {
		return own
	}
	return slices.DeleteFunc(slices.Clone(own), func(p parsedPatch) bool { return p.hostname() != "" && len(touchedPaths(p.text)) == 1 })
}

func addParsed(layer *fleetfile.Layer, patches []parsedPatch) {
	for _, p := range patches {
		if added := addPatch(layer, p.name, escape(p.text)); p.sealed {
			added.Secret = sealedPatch
		}
	}
}

// addConfig adds a Config document with the patches, and returns its name. The patches of an unused one are off, because the
// manager would try them on the newest Talos instead of the cluster's, and refuse the whole apply.
func (im *importer) addConfig(name string, patches []parsedPatch, used bool) string {
	var c fleetfile.Config
	c.Name = uniqueName(name, func(name string) bool {
		return slices.ContainsFunc(im.Fleet.Configs, func(c fleetfile.Config) bool { return c.Name == name })
	})
	addParsed(&c.Layer, patches)
	if !used {
		for i := range c.Patches {
			c.Patches[i].Off = true
		}
		im.skip(patches[0].at, "the patches of the Config %s are off, because no server uses it. Remove off: true when you add one", c.Name)
	}
	im.Fleet.Configs = append(im.Fleet.Configs, c)
	return c.Name
}

// lookup returns a nested field without marking anything as read. It returns nil if the field is absent or null.
func (n *node) lookup(path ...string) *node {
	for _, key := range path {
		n = n.find(key)
	}
	if n == nil || n.yaml.Tag == "!!null" {
		return nil
	}
	return n
}

// value returns the scalar that lookup finds, or "".
func (n *node) value(path ...string) string {
	if n = n.lookup(path...); n == nil {
		return ""
	}
	return n.yaml.Value
}

// clusterName returns the name in n as a DNS label, and reports if that changes it.
func (im *importer) clusterName(n *node) string {
	if fleet.CheckName("cluster", n.text()) == nil {
		return n.text()
	}
	n.skip("the name %q: it is no DNS label, so the cluster is called %s", n.text(), label(n.text()))
	return label(n.text())
}

func (im *importer) hasServer(name string) bool {
	return slices.ContainsFunc(im.Fleet.Servers, func(s fleetfile.Server) bool { return s.Name == name })
}

// describeFields returns the fields that put a server into the same group as s.
func describeFields(s fleetfile.Server) string {
	fields := "cluster: " + s.Cluster + ", role: " + s.Role
	if s.Config != "" {
		fields += ", config: " + s.Config
	}
	if s.Schematic != "" {
		fields += ", schematic: " + s.Schematic
	}
	return fields
}
