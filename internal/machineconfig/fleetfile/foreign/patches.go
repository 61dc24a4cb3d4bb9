package foreign

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// patch is a patch that has no layer yet.
type patch struct {
	name    string
	text    string // escaped
	at      fleetfile.Position
	docs    []*node
	paths   []string // that it sets or deletes
	sealed  bool     // it has text from an encrypted file
	perNode bool     // Terraform computed it for one node
}

// escape keeps the renderer from taking a ${ in text for a variable.
func escape(text string) string { return strings.ReplaceAll(text, "${", "$${") }

// parsePatch parses a foreign patch, and reports the settings that the manager treats differently. ok is false if the patch is
// empty or no patch at all.
func (im *importer) parsePatch(at fleetfile.Position, text string) (p patch, ok bool) {
	text = im.withoutGeneratedRules(at, text)
	if !im.withinLimits(at, machineconfig.CheckLimits(escape(text))) {
		return p, false
	}
	docs, err := im.parse(at.File, text)
	if problems, ok := errors.AsType[fleetfile.Problems](err); ok {
		im.skip(at, "patch: line %d: %v", problems[0].At.Line, problems[0].Err)
		return p, false
	}
	if slices.ContainsFunc(docs, func(doc *node) bool { return doc.is(yaml.ScalarNode) }) {
		im.skip(at, "patch: not a YAML mapping or list")
		return p, false
	}

	p = patch{text: escape(text), at: at, docs: docs, paths: touchedPaths(docs)}
	if p.field("", "machine", "install", "disk") != nil || p.field("", "machine", "install", "diskSelector") != nil ||
		p.field("UnattendedInstallConfig", "provisioning", "diskSelector") != nil {
		im.skip(at, "the install disk in this patch: the manager ignores it. Set installDisk on servers with several disks")
	}
	return p, len(p.paths) > 0
}

// touchedPaths returns the paths of the values that a patch sets or deletes.
func touchedPaths(docs []*node) (paths []string) {
	var walk func(path string, n *node)
	walk = func(path string, n *node) {
		if !n.is(yaml.MappingNode) || n.find("$patch") != nil || len(n.children) == 0 && n.key != "" {
			paths = append(paths, path)
			return
		}
		for _, field := range n.children {
			walk(path+field.key+"/", field)
		}
	}
	for _, doc := range docs {
		switch {
		case doc.is(yaml.SequenceNode): // RFC 6902; an operation may fail if another patch has not made its parent yet
			for _, op := range doc.children {
				parts := strings.Split(op.value("path"), "/")
				paths = append(paths, strings.Join(parts[:min(len(parts), 3)], "/"))
			}
		case doc.find("kind") != nil:
			paths = append(paths, doc.value("kind")+" "+doc.value("name")+"/")
		default:
			walk("/", doc)
		}
	}
	return paths
}

// overlaps reports whether the order of two patches may matter.
func (p patch) overlaps(other patch) bool {
	return slices.ContainsFunc(p.paths, func(a string) bool {
		return slices.ContainsFunc(other.paths, func(b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) })
	})
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// words turns nodeLabels into node-labels.
func words(name string) string { return fleet.DNSLabel(wordStart.ReplaceAllString(name, "$1-$2")) }

// subject returns a name for a patch that has none, like machine-kubelet.
func (p patch) subject() string {
	parts := strings.Split(strings.Trim(p.paths[0], "/"), "/")
	return words(strings.Join(parts[:min(len(parts), 2)], "-"))
}

// field returns a field of the patch's document of a kind. The document with machine and cluster has the kind "".
func (p patch) field(kind string, path ...string) *node {
	for _, doc := range p.docs {
		if found := doc.lookup(path...); found != nil && doc.value("kind") == kind {
			return found
		}
	}
	return nil
}

// configForm returns the form of a cluster's machine configs.
func configForm(c *fleetfile.Cluster) string {
	return cmp.Or(c.ConfigForm, c.TalosVersion, machineconfig.NewestTalos())
}

// fitConfigForm gives a cluster the form of Talos 1.13 if a newer one refuses p. Neither talhelper nor Omni names the form.
func fitConfigForm(c *fleetfile.Cluster, p patch) {
	if !fleet.IsNewerMinor(configForm(c), "v1.13") {
		return
	}
	if old, _ := modernise.NeedsRewrite(p.text, configForm(c), modernise.Options{}); old {
		c.ConfigForm = "v1.13"
	}
}

// addPatches appends patches under names that are unique in the layer.
func addPatches(layer *fleetfile.Layer, patches ...patch) {
	for _, p := range patches {
		added := fleetfile.Patch{Patch: fleetfile.YAML(strings.TrimSuffix(p.text, "\n") + "\n")}
		added.Name = uniqueName(p.name, func(name string) bool {
			return slices.ContainsFunc(layer.Patches, func(p fleetfile.Patch) bool { return p.Name == name })
		})
		if p.sealed {
			added.Secret = sealedPatch
		}
		layer.Patches = append(layer.Patches, added)
	}
}

// addConfig adds a Config document with the patches, and returns its name.
func (im *importer) addConfig(name string, patches []patch) string {
	var c fleetfile.Config
	c.Name = uniqueName(name, func(name string) bool {
		return slices.ContainsFunc(im.Fleet.Configs, func(c fleetfile.Config) bool { return c.Name == name })
	})
	addPatches(&c.Layer, patches...)
	im.Fleet.Configs = append(im.Fleet.Configs, c)
	return c.Name
}
