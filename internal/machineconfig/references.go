package machineconfig

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// References returns the variables that a patch uses, and whether it may copy or move a value of the machine config. A patch that
// cannot be parsed does neither.
func References(patch string) (variables []string, copies bool) {
	t, err := parseTemplate(patch)
	if err != nil {
		return nil, false
	}
	for _, ref := range t.refs {
		if !ref.escaped {
			variables = append(variables, ref.name)
		}
	}
	mayCopy := func(operation *yaml.Node) bool { // an alias or a variable could stand for copy
		op := yamlnode.Get(operation, "op")
		hasAlias := slices.ContainsFunc(operation.Content, func(n *yaml.Node) bool { return n.Kind == yaml.AliasNode })
		return op == nil || hasAlias || !slices.Contains([]string{"add", "remove", "replace", "test"}, op.Value)
	}
	return variables, t.isJSONPatch() && slices.ContainsFunc(t.docs, func(doc *yaml.Node) bool { return slices.ContainsFunc(doc.Content, mayCopy) })
}
