package extract

import (
	"cmp"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// WithCommentsFrom copies comments into a generated patch from the same paths in other texts. The first text with a comment wins.
func WithCommentsFrom(patch string, sources ...string) (string, error) {
	docs, err := splitConfig([]byte(strings.ReplaceAll(patch, "$${", "${")))
	if err != nil {
		return "", err
	}
	for _, text := range sources {
		others, err := splitConfig([]byte(text))
		if err != nil {
			continue // no comments to copy
		}
		for _, d := range docs {
			copyComments(d.root, findRoot(others, d.kind, d.name))
		}
	}

	roots := lists.Map(docs, func(d document) *yaml.Node { return d.root })
	return encodePatch(roots)
}

func copyComments(to, from *yaml.Node) {
	if from == nil || to.Kind != from.Kind {
		return
	}
	to.HeadComment, to.LineComment, to.FootComment = cmp.Or(to.HeadComment, from.HeadComment), cmp.Or(to.LineComment, from.LineComment), cmp.Or(to.FootComment, from.FootComment)
	switch to.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(to.Content); i += 2 {
			for j := 0; j+1 < len(from.Content); j += 2 {
				if to.Content[i].Value == from.Content[j].Value {
					copyComments(to.Content[i], from.Content[j])
					copyComments(to.Content[i+1], from.Content[j+1])
				}
			}
		}
	case yaml.SequenceNode:
		for _, e := range to.Content {
			for _, o := range from.Content {
				if reflect.DeepEqual(decodeNode(e), decodeNode(o)) {
					copyComments(e, o)
					break
				}
			}
		}
	}
}
