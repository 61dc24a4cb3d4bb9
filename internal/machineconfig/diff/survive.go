package diff

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// WithoutFatalChanges returns the new config without the changes that a node running the old config would not survive. It
// preserves the encryption of system volumes, and the whole document of any other volume that would be lost. reason describes
// the omitted changes; if it is empty, config equals new.
func WithoutFatalChanges(old, new []byte) (config []byte, reason string, err error) {
	before, err := parseDocuments(old)
	if err != nil {
		return nil, "", err
	}
	after, err := parseDocuments(new)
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

	if config, err = encodeNodes(docs); err != nil {
		return nil, "", err
	}
	if parsed, err := parseDocuments(config); err != nil || describeVolumeLosses(before, parsed) != "" {
		return nil, "", fleet.Errorf(fleet.Refused, "the node would not survive the new config, and its volumes cannot be left as they are: %s", reason)
	}
	return config, reason, nil
}

// copyEncryption replaces the encryption settings of a volume in docs with the settings in from.
func copyEncryption(volume string, from, docs []*yaml.Node) []*yaml.Node {
	field := strings.ToLower(volume)
	for _, d := range docs {
		if old := schema.Lookup(d, "machine", "systemDiskEncryption"); old != nil {
			if deleteKey(old, field); len(old.Content) == 0 {
				deleteKey(schema.Lookup(d, "machine"), "systemDiskEncryption")
			}
		}
		if isVolumeDocument(d, volume) {
			deleteKey(d, "encryption")
		}
	}
	docs = slices.DeleteFunc(docs, func(d *yaml.Node) bool {
		return isVolumeDocument(d, volume) && len(d.Content) == 2*len(volumeHeader(volume))
	})

	for _, d := range from {
		if e := schema.Lookup(d, "machine", "systemDiskEncryption", field); e != nil {
			for _, to := range docs {
				if schema.Lookup(to, "kind") == nil {
					setKey(ensureMapping(ensureMapping(to, "machine"), "systemDiskEncryption"), field, e)
				}
			}
		}
		e := schema.Lookup(d, "encryption")
		if !isVolumeDocument(d, volume) || e == nil {
			continue
		}
		i := slices.IndexFunc(docs, func(d *yaml.Node) bool { return isVolumeDocument(d, volume) })
		if i < 0 {
			i, docs = len(docs), append(docs, &yaml.Node{Kind: yaml.MappingNode})
			for _, pair := range volumeHeader(volume) {
				setKey(docs[i], pair[0], &yaml.Node{Kind: yaml.ScalarNode, Value: pair[1]})
			}
		}
		setKey(docs[i], "encryption", e)
	}
	return docs
}

// volumeHeader returns the identifying fields of a volume's document.
func volumeHeader(volume string) [][2]string {
	return [][2]string{{"apiVersion", "v1alpha1"}, {"kind", volumeKind}, {"name", volume}}
}

func isVolumeDocument(d *yaml.Node, name string) bool {
	kind, docName := schema.Lookup(d, "kind"), schema.Lookup(d, "name")
	return kind != nil && docName != nil && kind.Value == volumeKind && docName.Value == name
}

// parseNodes returns the root node of each document, as written.
func parseNodes(config []byte) (docs []*yaml.Node, err error) {
	for reader := yaml.NewDecoder(bytes.NewReader(config)); ; {
		var d yaml.Node
		if err := reader.Decode(&d); errors.Is(err, io.EOF) {
			return docs, nil
		} else if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "machine config: %w", err)
		}
		if len(d.Content) > 0 && d.Content[0].Kind == yaml.MappingNode {
			docs = append(docs, d.Content[0])
		}
	}
}

func encodeNodes(docs []*yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	for _, d := range docs {
		if err := enc.Encode(d); err != nil {
			return nil, err
		}
	}
	err := enc.Close()
	return out.Bytes(), err
}

// keyIndex returns the index of a key in a mapping's Content, or -1.
func keyIndex(n *yaml.Node, key string) int {
	if n == nil || n.Kind != yaml.MappingNode {
		return -1
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func deleteKey(n *yaml.Node, key string) {
	if i := keyIndex(n, key); i >= 0 {
		n.Content = slices.Delete(n.Content, i, i+2)
	}
}

func setKey(n *yaml.Node, key string, v *yaml.Node) {
	deleteKey(n, key)
	n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, v)
}

// ensureMapping returns the mapping under key, and creates it if necessary.
func ensureMapping(n *yaml.Node, key string) *yaml.Node {
	if v := schema.Lookup(n, key); v != nil && v.Kind == yaml.MappingNode {
		return v
	}
	setKey(n, key, &yaml.Node{Kind: yaml.MappingNode})
	return schema.Lookup(n, key)
}
