package redact

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Restore puts the secrets of config back into edited, an edited copy of its redacted form shown. Parts that are unchanged get
// their original values. It rejects a changed part that still contains a placeholder, because its secret cannot be determined.
func Restore(edited, shown, config []byte) ([]byte, error) {
	docs, err := yamlnode.Parse(string(edited), yamlnode.Patch)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("fix the YAML")
	}
	shownDocs, err := yamlnode.Parse(string(shown), yamlnode.Stored)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "%w", err)
	}
	originals, err := yamlnode.Parse(string(config), yamlnode.Stored)
	if err != nil || len(originals) != len(shownDocs) {
		return nil, fleet.Errorf(fleet.Internal, "the config and its redacted copy have different documents")
	}

	var restored []*yaml.Node
	for _, d := range yamlnode.Mappings(docs) {
		for i, b := range shownDocs {
			if sameDocumentID(d, b) {
				d = restoreNode(d, b, originals[i])
				break
			}
		}
		if path := findPlaceholder(d, ""); path != "" {
			return nil, withPlaceholderHint(fleet.Errorf(fleet.Invalid, "%s: a secret was redacted here, and the text around it has changed", path))
		}
		restored = append(restored, d)
	}
	return yamlnode.Encode(restored)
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
		indexes := map[string]int{}
		for j, item := range slices.Backward(shown.Content) {
			for _, key := range itemKeys(item) {
				indexes[key] = j
			}
		}
		for i, e := range edited.Content {
			if j := findOriginalIndex(e, i, indexes); j < min(len(shown.Content), len(original.Content)) {
				edited.Content[i] = restoreNode(e, shown.Content[j], original.Content[j])
			}
		}
	}
	return edited
}

// findOriginalIndex returns the index of the list item that e came from. It matches by content, then by name, then by position.
func findOriginalIndex(e *yaml.Node, position int, indexes map[string]int) int {
	for _, key := range itemKeys(e) {
		if j, found := indexes[key]; found {
			return j
		}
	}
	return position
}

// itemKeys identifies a list item by its content and by its name, if it has them.
func itemKeys(item *yaml.Node) (keys []string) {
	for i, n := range []*yaml.Node{item, yamlnode.Get(item, "name")} {
		if v := decodeNode(n); v != nil {
			keys = append(keys, fmt.Sprintf("%d %#v", i, v))
		}
	}
	return keys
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
