package extension

import (
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ManifestFile is the name of an extension's manifest in its folder.
const ManifestFile = "manifest.yaml"

// ParseManifest parses and checks the text of a manifest.yaml.
func ParseManifest(text []byte) (extensions.Manifest, Problems) {
	m, d := parseManifest(text)
	return m, d.problems
}

func parseManifest(text []byte) (extensions.Manifest, *document) {
	d := &document{file: ManifestFile}
	var m extensions.Manifest
	root := d.parse(text)
	if root == nil {
		return m, d
	}
	fields := d.checkMapping(root, "", field{"version", d.enumCheck("v1alpha1")}, field{"metadata", d.checkMetadata})
	d.requireField(root, fields, "", "version", "set version: v1alpha1")
	d.requireField(root, fields, "", "metadata", "add metadata with name, version, author, description and compatibility")
	if err := root.Decode(&m); err != nil && d.problems.Err() == nil {
		d.addProblem(Problem{Line: errorLine(err), Text: strings.TrimSpace(err.Error())})
	}
	return m, d
}

func (d *document) checkMetadata(n *yaml.Node, fieldPath string) {
	fields := d.checkMapping(
		n, fieldPath,
		field{"name", d.stringCheck(d.checkExtensionName)},
		field{"version", d.stringCheck(d.checkExtensionVersion)},
		field{"author", d.stringCheck(acceptAnyString)},
		field{"description", d.stringCheck(acceptAnyString)},
		field{"compatibility", d.checkCompatibility},
		field{"extraInfo", d.stringCheck(acceptAnyString)},
	)
	d.requireField(n, fields, fieldPath, "name", "set name: NAME, which talosctl get extensions shows")
	d.requireField(n, fields, fieldPath, "version", "set version: v1.0.0")
	for _, name := range []string{"author", "description"} {
		if fields != nil && (fields[name] == nil || yamlnode.IsNull(fields[name])) {
			d.addWarning(n, fleet.JoinFieldPath(fieldPath, name), "set "+name+": …", "missing; it is shown in talosctl get extensions -o yaml")
		}
	}
}

var (
	extensionNamePattern = regexp.MustCompile(`^[a-z0-9]+([._-]+[a-z0-9]+)*$`)
	tagPattern           = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`)
)

// checkExtensionName checks that the name is a valid image name, because the image is named after it.
func (d *document) checkExtensionName(n *yaml.Node, fieldPath, text string) {
	if text != "" && !extensionNamePattern.MatchString(text) {
		d.addError(n, fieldPath, "use a-z and 0-9, and - between them", "%q is not a valid image name", text)
	}
}

// checkExtensionVersion checks that the version is a valid image tag, because the image is tagged with it.
func (d *document) checkExtensionVersion(n *yaml.Node, fieldPath, text string) {
	if text != "" && !tagPattern.MatchString(text) {
		d.addError(n, fieldPath, "use a version like v1.0.0", "%q is not a valid image tag", text)
	}
}

func (d *document) checkCompatibility(n *yaml.Node, fieldPath string) {
	d.checkMapping(n, fieldPath, field{"talos", func(n *yaml.Node, fieldPath string) {
		d.checkMapping(n, fieldPath, field{"version", d.stringCheck(func(n *yaml.Node, fieldPath, text string) {
			if _, err := fleet.ParseVersionRange(text); err != nil && text != "" {
				d.addError(n, fieldPath, `use a range like ">= v1.9.0" or ">= v1.9.0 < v1.14.0"`, "%q is not a version range", text)
			}
		})})
	}})
}

// allowedPaths returns the paths at which an extension may have files. Without an explicit version they are the paths of the newest Talos.
func (v targetVersions) allowedPaths() []string {
	var all []string
	for _, path := range extensions.AllowedPaths {
		for _, m := range pathChanges() {
			if v.explicit && strings.HasPrefix(path, m.path) && v.describeIfOlder(m.since) != "" {
				path = m.oldPath
			}
		}
		if path != "" {
			all = append(all, path)
		}
	}
	return all
}
