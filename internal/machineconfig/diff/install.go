package diff

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

const installKind = "UnattendedInstallConfig"

// PreserveInstall returns the new config with the old config's install disk and installer image. Talos reads them only before it
// is installed; upgrades name their own image. After an upgrade by other tools, the installer in the config is therefore
// outdated and often has other extensions than the node.
//
// If both configs give the node this host name, the old way of setting it is preserved too.
func PreserveInstall(old, new []byte, hostName string) ([]byte, error) {
	from, err := parseNodes(old)
	if err != nil {
		return nil, err
	}
	docs, err := parseNodes(new)
	if err != nil {
		return nil, err
	}

	docs, changed := preserveHostname(from, docs, hostName)
	for _, d := range docs {
		changed = preserveMachineInstall(from, d) || changed
	}
	oldIndex, newIndex := slices.IndexFunc(from, isInstallDocument), slices.IndexFunc(docs, isInstallDocument)
	switch {
	case oldIndex < 0 && newIndex < 0:
	case newIndex < 0:
		docs, changed = append(docs, from[oldIndex]), true
	case oldIndex < 0:
		docs, changed = slices.Delete(docs, newIndex, newIndex+1), true
	default:
		docs[newIndex], changed = from[oldIndex], true
	}
	if !changed {
		return new, nil
	}
	return yamlnode.Encode(docs)
}

func isInstallDocument(d *yaml.Node) bool { return documentKind(d) == installKind }

func documentKind(d *yaml.Node) string { return yamlnode.Text(d, "kind") }

const hostnameKind = "HostnameConfig"

// preserveHostname makes docs set the node's name the way from does, which may mean leaving it to Talos. It reports whether it
// changed docs.
func preserveHostname(from, docs []*yaml.Node, name string) ([]*yaml.Node, bool) {
	field, doc := findHostname(from)
	newField, newDoc := findHostname(docs)
	oldName, newName := cmp.Or(yamlnode.Text(field), yamlnode.Text(doc, "hostname")), cmp.Or(yamlnode.Text(newField), yamlnode.Text(newDoc, "hostname"))
	sameForm := yamlnode.Text(field) == yamlnode.Text(newField) && (doc == nil) == (newDoc == nil)
	if newName != name || oldName != "" && oldName != name || oldName != "" && sameForm {
		return docs, false
	}
	if registersFQDN(docs) && !registersFQDN(from) { // a name from DHCP may have a domain, which would rename the node
		return docs, false
	}

	docs = slices.DeleteFunc(docs, func(d *yaml.Node) bool { return d == newDoc })
	if doc != nil {
		docs = append(docs, doc)
	}
	for _, d := range docs {
		switch {
		case documentKind(d) != "" || yamlnode.Get(d, "machine") == nil:
		case field != nil:
			yamlnode.Set(ensureMapping(ensureMapping(d, "machine"), "network"), "hostname", field)
		case newField != nil:
			yamlnode.Delete(yamlnode.Get(d, "machine", "network"), "hostname")
		}
	}
	return docs, true
}

// registersFQDN reports whether the kubelet registers with the fully qualified hostname.
func registersFQDN(docs []*yaml.Node) bool {
	return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return yamlnode.Text(cmp.Or(yamlnode.Get(d, "registerWithFQDN"), yamlnode.Get(d, "machine", "kubelet", "registerWithFQDN"))) == "true"
	})
}

// findHostname returns the v1alpha1 field and the document that set the hostname; either may be nil.
func findHostname(docs []*yaml.Node) (field, doc *yaml.Node) {
	for _, d := range docs {
		if documentKind(d) == hostnameKind {
			doc = d
		}
		if documentKind(d) == "" && field == nil {
			field = yamlnode.Get(d, "machine", "network", "hostname")
		}
	}
	return field, doc
}

// preserveMachineInstall copies the disk, wipe and image settings of machine.install from the node's config into d.
func preserveMachineInstall(from []*yaml.Node, d *yaml.Node) (changed bool) {
	i := slices.IndexFunc(from, func(f *yaml.Node) bool { return documentKind(f) == "" })
	if i < 0 || documentKind(d) != "" || yamlnode.Get(d, "machine") == nil {
		return false
	}
	oldInstall, newInstall := yamlnode.Get(from[i], "machine", "install"), yamlnode.Get(d, "machine", "install")
	if oldInstall == nil && newInstall == nil {
		return false
	}

	newInstall = ensureMapping(ensureMapping(d, "machine"), "install")
	for _, key := range []string{"disk", "diskSelector", "wipe", "image"} {
		a, b := yamlnode.Get(oldInstall, key), yamlnode.Get(newInstall, key)
		switch {
		case a == nil && b == nil:
			continue
		case a == nil:
			yamlnode.Delete(newInstall, key)
		default:
			yamlnode.Set(newInstall, key, a)
		}
		changed = true
	}
	if len(newInstall.Content) == 0 {
		yamlnode.Delete(yamlnode.Get(d, "machine"), "install")
	}
	return changed
}
