package diff

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

const installKind = "UnattendedInstallConfig"

// Installed is the new config for a node that runs the old one, with what the old one says of the node's own install: the disk and the
// installer. Talos reads it before it is installed, and never again: upgrades are told their image. So after an upgrade by other tools, the
// installer in the config is one of another time, often with other extensions than the node has. Nor does it matter how a node got its
// name, if both give it this one.
func Installed(old, new []byte, name string) ([]byte, error) {
	from, err := nodesOf(old)
	if err != nil {
		return nil, err
	}
	docs, err := nodesOf(new)
	if err != nil {
		return nil, err
	}

	docs, changed := namedAs(from, docs, name)
	for _, d := range docs {
		changed = installedAs(from, d) || changed
	}
	was, is := slices.IndexFunc(from, isInstall), slices.IndexFunc(docs, isInstall)
	switch {
	case was < 0 && is < 0:
	case is < 0:
		docs, changed = append(docs, from[was]), true
	case was < 0:
		docs, changed = slices.Delete(docs, is, is+1), true
	default:
		docs[is], changed = from[was], true
	}
	if !changed {
		return new, nil
	}
	return write(docs)
}

func isInstall(d *yaml.Node) bool { return kindOf(d) == installKind }

func kindOf(d *yaml.Node) string { return valueOf(schema.At(d, "kind")) }

func valueOf(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	return n.Value
}

const hostnameKind = "HostnameConfig"

// namedAs has a config name its node in the way of the old one, which may leave it to Talos.
func namedAs(from, docs []*yaml.Node, name string) ([]*yaml.Node, bool) {
	field, doc := hostname(from)
	ourField, ourDoc := hostname(docs)
	was, is := cmp.Or(valueOf(field), valueOf(schema.At(doc, "hostname"))), cmp.Or(valueOf(ourField), valueOf(schema.At(ourDoc, "hostname")))
	inOneWay := valueOf(field) == valueOf(ourField) && (doc == nil) == (ourDoc == nil)
	if is != name || was != "" && was != name || was != "" && inOneWay {
		return docs, false
	}
	if registersFQDN(docs) && !registersFQDN(from) { // a name from DHCP may have a domain, and the node would be renamed
		return docs, false
	}

	docs = slices.DeleteFunc(docs, func(d *yaml.Node) bool { return d == ourDoc })
	if doc != nil {
		docs = append(docs, doc)
	}
	for _, d := range docs {
		switch {
		case kindOf(d) != "" || schema.At(d, "machine") == nil:
		case field != nil:
			put(ensure(ensure(d, "machine"), "network"), "hostname", field)
		case ourField != nil:
			drop(schema.At(d, "machine", "network"), "hostname")
		}
	}
	return docs, true
}

// registersFQDN reports whether a config has the kubelet register under the hostname with its domain.
func registersFQDN(docs []*yaml.Node) bool {
	return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return valueOf(cmp.Or(schema.At(d, "registerWithFQDN"), schema.At(d, "machine", "kubelet", "registerWithFQDN"))) == "true"
	})
}

// hostname finds where a config names its node: in a field, or in a document.
func hostname(docs []*yaml.Node) (field, doc *yaml.Node) {
	for _, d := range docs {
		if kindOf(d) == hostnameKind {
			doc = d
		}
		if kindOf(d) == "" && field == nil {
			field = schema.At(d, "machine", "network", "hostname")
		}
	}
	return field, doc
}

// installedAs has machine.install of a document say what it says on the node.
func installedAs(from []*yaml.Node, d *yaml.Node) (changed bool) {
	i := slices.IndexFunc(from, func(f *yaml.Node) bool { return kindOf(f) == "" })
	if i < 0 || kindOf(d) != "" || schema.At(d, "machine") == nil {
		return false
	}
	was, is := schema.At(from[i], "machine", "install"), schema.At(d, "machine", "install")
	if was == nil && is == nil {
		return false
	}

	is = ensure(ensure(d, "machine"), "install")
	for _, key := range []string{"disk", "diskSelector", "wipe", "image"} {
		a, b := schema.At(was, key), schema.At(is, key)
		switch {
		case a == nil && b == nil:
			continue
		case a == nil:
			drop(is, key)
		default:
			put(is, key, a)
		}
		changed = true
	}
	if len(is.Content) == 0 {
		drop(schema.At(d, "machine"), "install")
	}
	return changed
}
