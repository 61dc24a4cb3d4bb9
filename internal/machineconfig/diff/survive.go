package diff

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// WithoutFatalChanges returns the new config without the changes that a node running the old config would not survive. It
// preserves the encryption of system volumes, and the whole document of any other volume that would be lost. reason describes
// the omitted changes; if it is empty, config equals new.
func WithoutFatalChanges(old, new []byte) (config []byte, reason string, err error) {
	before, err := buildTrees(old)
	if err != nil {
		return nil, "", err
	}
	after, err := buildTrees(new)
	if err != nil {
		return nil, "", err
	}
	if reason = describeVolumeLosses(before, after); reason == "" {
		return new, "", nil
	}

	from, err := parseNodes(old)
	if err != nil {
		return nil, "", err
	}
	docs, err := parseNodes(new)
	if err != nil {
		return nil, "", err
	}
	oldEnc, newEnc := systemEncryption(before), systemEncryption(after)
	for _, v := range systemVolumes {
		if oldEnc[v.name].cannotOpenReason(newEnc[v.name]) != "" {
			docs = copyEncryption(v.name, from, docs)
		}
	}
	for _, v := range lostDataVolumes(before, after) {
		docs[slices.IndexFunc(docs, v.matchesDocument)] = from[slices.IndexFunc(from, v.matchesDocument)]
	}

	if config, err = yamlnode.Encode(docs); err != nil {
		return nil, "", err
	}
	if parsed, err := buildTrees(config); err != nil || describeVolumeLosses(before, parsed) != "" {
		return nil, "", fleet.Errorf(fleet.Refused, "the new config would break the node, and its volumes cannot be left unchanged: %s", reason)
	}
	return config, reason, nil
}

// copyEncryption replaces the encryption settings of a volume in docs with the settings in from.
func copyEncryption(volume string, from, docs []*yaml.Node) []*yaml.Node {
	field := strings.ToLower(volume)
	for _, d := range docs {
		if old := yamlnode.Get(d, "machine", "systemDiskEncryption"); old != nil {
			if yamlnode.Delete(old, field); len(old.Content) == 0 {
				yamlnode.Delete(yamlnode.Get(d, "machine"), "systemDiskEncryption")
			}
		}
		if isVolumeDocument(d, volume) {
			yamlnode.Delete(d, "encryption")
		}
	}
	docs = slices.DeleteFunc(docs, func(d *yaml.Node) bool {
		return isVolumeDocument(d, volume) && len(d.Content) == 2*len(volumeHeader(volume))
	})

	for _, d := range from {
		if e := yamlnode.Get(d, "machine", "systemDiskEncryption", field); e != nil {
			for _, to := range docs {
				if yamlnode.Get(to, "kind") == nil {
					yamlnode.Set(ensureMapping(ensureMapping(to, "machine"), "systemDiskEncryption"), field, e)
				}
			}
		}
		e := yamlnode.Get(d, "encryption")
		if !isVolumeDocument(d, volume) || e == nil {
			continue
		}
		i := slices.IndexFunc(docs, func(d *yaml.Node) bool { return isVolumeDocument(d, volume) })
		if i < 0 {
			i, docs = len(docs), append(docs, &yaml.Node{Kind: yaml.MappingNode})
			for _, pair := range volumeHeader(volume) {
				yamlnode.Set(docs[i], pair[0], &yaml.Node{Kind: yaml.ScalarNode, Value: pair[1]})
			}
		}
		yamlnode.Set(docs[i], "encryption", e)
	}
	return docs
}

// volumeHeader returns the identifying fields of a volume's document.
func volumeHeader(volume string) [][2]string {
	return [][2]string{{"apiVersion", "v1alpha1"}, {"kind", volumeKind}, {"name", volume}}
}

func isVolumeDocument(d *yaml.Node, name string) bool {
	kind, docName := yamlnode.Get(d, "kind"), yamlnode.Get(d, "name")
	return kind != nil && docName != nil && kind.Value == volumeKind && docName.Value == name
}

// parseNodes returns the root node of each document, as written.
func parseNodes(config []byte) ([]*yaml.Node, error) {
	docs, err := yamlnode.Parse(string(config), yamlnode.Stored)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "machine config: %w", err)
	}
	return yamlnode.Mappings(docs), nil
}

// ensureMapping returns the mapping under key, and creates it if necessary.
func ensureMapping(n *yaml.Node, key string) *yaml.Node {
	if v := yamlnode.Get(n, key); v != nil && v.Kind == yaml.MappingNode {
		return v
	}
	yamlnode.Set(n, key, &yaml.Node{Kind: yaml.MappingNode})
	return yamlnode.Get(n, key)
}
