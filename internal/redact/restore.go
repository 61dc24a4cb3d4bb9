package redact

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/yamlnode"
)

// Restore puts the secrets of config back into edited, an edited copy of its redacted form shown. Parts that are unchanged get
// their original values. It rejects a changed part that still contains a placeholder, because its secret cannot be determined.
func Restore(edited, shown, config []byte) ([]byte, error) {
	docs, err := parseDocuments(edited)
	if err != nil {
		return nil, err
	}
	shownDocs, err := parseDocuments(shown)
	if err != nil {
		return nil, err
	}
	originals, err := parseDocuments(config)
	if err != nil || len(originals) != len(shownDocs) {
		return nil, fleet.Errorf(fleet.Internal, "a config and what is shown of it have other documents")
	}

	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	for _, d := range docs {
		for i, b := range shownDocs {
			if sameDocumentID(d, b) {
				d = restoreNode(d, b, originals[i])
				break
			}
		}
		if path := findPlaceholder(d, ""); path != "" {
			return nil, withPlaceholderHint(fleet.Errorf(fleet.Invalid, "%s: a secret was taken out here, and the text around it has changed", path))
		}
		if err := enc.Encode(d); err != nil {
			return nil, err
		}
	}
	err = enc.Close()
	return out.Bytes(), err
}

func parseDocuments(text []byte) (all []*yaml.Node, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var d yaml.Node
		if err := dec.Decode(&d); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("correct the YAML")
		}
		if len(d.Content) == 1 && d.Content[0].Kind == yaml.MappingNode {
			all = append(all, d.Content[0])
		}
	}
}

func sameDocumentID(a, b *yaml.Node) bool {
	for _, key := range []string{"kind", "name"} {
		if !reflect.DeepEqual(decodeNode(yamlnode.Get(a, key)), decodeNode(yamlnode.Get(b, key))) {
			return false
		}
	}
	return true
}

// restoreNode replaces the unchanged parts of edited with their originals.
func restoreNode(edited, shown, original *yaml.Node) *yaml.Node {
	if edited == nil || shown == nil || original == nil {
		return edited
	}
	if reflect.DeepEqual(decodeNode(edited), decodeNode(shown)) {
		return original
	}
	if edited.Kind != shown.Kind {
		return edited
	}

	switch edited.Kind {
	case yaml.MappingNode:
		for i := 1; i < len(edited.Content); i += 2 {
			key := edited.Content[i-1].Value
			edited.Content[i] = restoreNode(edited.Content[i], yamlnode.Get(shown, key), yamlnode.Get(original, key))
		}
	case yaml.SequenceNode:
		for i, e := range edited.Content {
			if j := findOriginalIndex(e, i, shown); j >= 0 && j < len(original.Content) {
				edited.Content[i] = restoreNode(e, shown.Content[j], original.Content[j])
			}
		}
	}
	return edited
}

// findOriginalIndex returns the index in list of the element that e came from, or -1. It matches by content, then by name, then
// by position.
func findOriginalIndex(e *yaml.Node, index int, list *yaml.Node) int {
	for _, keyOf := range []func(*yaml.Node) any{decodeNode, func(n *yaml.Node) any { return decodeNode(yamlnode.Get(n, "name")) }} {
		for j, o := range list.Content {
			if key := keyOf(e); key != nil && reflect.DeepEqual(key, keyOf(o)) {
				return j
			}
		}
	}
	if index < len(list.Content) {
		return index
	}
	return -1
}

func decodeNode(n *yaml.Node) (v any) {
	if n == nil || n.Decode(&v) != nil {
		return nil
	}
	return v
}

// findPlaceholder returns the path of the first redaction placeholder under n, or "".
func findPlaceholder(n *yaml.Node, path string) string {
	if hasPlaceholder(n.Value) || n.Kind == yaml.SequenceNode && len(n.Content) == 1 && "["+n.Content[0].Value+"]" == diff.Secret {
		return cmp.Or(path, "the config")
	}
	for i, c := range n.Content {
		childPath := path
		if n.Kind == yaml.MappingNode {
			childPath = strings.TrimPrefix(path+"."+n.Content[i-i%2].Value, ".")
		}
		if found := findPlaceholder(c, childPath); found != "" {
			return found
		}
	}
	return ""
}
