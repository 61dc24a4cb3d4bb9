package imagefactory

import (
	"bytes"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// SplitKernelArgs rewrites a schematic's YAML so that each item of extraKernelArgs holds one argument. The kernel command line
// stays the same. If nothing needs splitting, the schematic is returned unchanged.
func SplitKernelArgs(schematic string) string {
	var doc yaml.Node
	if !strings.Contains(schematic, "extraKernelArgs") || yamlnode.Unmarshal([]byte(schematic), &doc, yamlnode.File) != nil || len(doc.Content) != 1 {
		return schematic
	}
	list := yamlnode.Get(doc.Content[0], "customization", "extraKernelArgs")
	if list == nil || list.Kind != yaml.SequenceNode {
		return schematic
	}

	var items []*yaml.Node
	for _, item := range list.Content {
		args := strings.Fields(item.Value)
		if item.Kind != yaml.ScalarNode || len(args) < 2 || strings.ContainsAny(item.Value, "\"\n") {
			items = append(items, item)
			continue
		}
		for i, arg := range args {
			node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: arg}
			if i == 0 {
				node.HeadComment, node.LineComment = item.HeadComment, item.LineComment
			}
			items = append(items, node)
		}
	}

	if len(items) == len(list.Content) {
		return schematic
	}
	list.Content = items
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)

	if enc.Encode(&doc) != nil || enc.Close() != nil {
		return schematic
	}
	return out.String()
}
