package machineconfig_test

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

var (
	positionPattern   = regexp.MustCompile(`line (\d+), column (\d+)`)
	didYouMeanPattern = regexp.MustCompile(`^did you mean ([\w.]+)\?`)
)

// followHint edits a patch exactly as the error's hint says. It returns "" if that takes human judgement.
func followHint(text string, refusal error) string {
	hint := fleet.HintOf(refusal)
	for _, before := range []string{"which creates missing fields: ", "or a strategic merge patch: "} {
		if _, merge, found := strings.Cut(hint, before); found && !strings.Contains(merge, "…") {
			return merge + "\n"
		}
	}
	var line, column int
	if _, err := fmt.Sscanf(hint, "remove line %d", &line); err == nil {
		return strings.Join(slices.Delete(strings.Split(text, "\n"), line-1, line), "\n")
	}
	for _, section := range []string{"machine", "cluster"} {
		if hint == "put it under `"+section+":`" {
			return section + ":\n  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ") + "\n"
		}
	}
	at, name := positionPattern.FindStringSubmatch(refusal.Error()), didYouMeanPattern.FindStringSubmatch(hint)
	if at == nil || name == nil {
		return ""
	}
	fmt.Sscan(at[1], &line)
	fmt.Sscan(at[2], &column)
	return moveField(text, line, column, strings.Split(name[1], "."))
}

// moveField renames the field at a position, or moves it to another path.
func moveField(text string, line, column int, to []string) string {
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(text), &root); err != nil || len(root.Content) != 1 {
		return ""
	}
	var cut func(n *yaml.Node) (key, value *yaml.Node)
	cut = func(n *yaml.Node) (key, value *yaml.Node) {
		for i, child := range n.Content {
			if child.Line != line || child.Column != column || n.Kind != yaml.MappingNode || i%2 == 1 {
				if key, value = cut(child); key != nil {
					return key, value
				}
				continue
			}
			value = n.Content[i+1]
			if len(to) > 1 {
				n.Content = slices.Delete(n.Content, i, i+2)
			}
			return child, value
		}
		return nil, nil
	}
	key, value := cut(&root)
	if key == nil {
		return ""
	}

	key.Value = to[len(to)-1]
	if len(to) > 1 {
		in := root.Content[0]
		for _, step := range to[:len(to)-1] {
			in = ensureSection(in, step)
		}
		in.Content = append(in.Content, key, value)
	}

	var out bytes.Buffer
	if err := yaml.NewEncoder(&out).Encode(&root); err != nil {
		return ""
	}
	return out.String()
}

func ensureSection(in *yaml.Node, name string) *yaml.Node {
	for i := 0; i+1 < len(in.Content); i += 2 {
		if in.Content[i].Value == name {
			return in.Content[i+1]
		}
	}
	made := &yaml.Node{Kind: yaml.MappingNode}
	in.Content = append(in.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, made)
	return made
}
