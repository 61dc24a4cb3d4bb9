package incoming

import (
	"bytes"
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// embeddedConfig is a machine config or patch found inside another file.
type embeddedConfig struct {
	text     string
	node, id string // set for a Talos resource
}

// ExtractConfig returns the machine config or patch in raw: the text itself, or the single one embedded in a Talos or Omni
// resource or in Terraform or Pulumi output. A config embedded verbatim keeps its line numbers.
func ExtractConfig(raw []byte) []byte {
	text := Normalize(raw)
	if found := findEmbeddedConfigs(string(text)); len(found) == 1 {
		return []byte(found[0].text)
	}
	return text
}

const (
	talosConfigType = "MachineConfigs.config.talos.dev"
	omniPatchType   = "ConfigPatches.omni.sidero.dev"
)

// configStart matches the first line of a machine config, and nothing else.
var configStart = regexp.MustCompile(`(?m)^version: v1alpha1[ \t]*$`)

// findEmbeddedConfigs returns the distinct configs and patches embedded in text.
func findEmbeddedConfigs(text string) (found []embeddedConfig) {
	if starts := configStart.FindAllStringIndex(text, -1); len(starts) > 1 { // talosctl prints several .spec values without a separator
		for i, s := range starts {
			end := len(text)
			if i+1 < len(starts) {
				end = starts[i+1][0]
			}
			found = append(found, embeddedConfig{text: strings.TrimSuffix(strings.TrimSpace(text[s[0]:end]), "\n---") + "\n"})
		}
		return dedupeConfigs(found)
	}

	isJSON := strings.HasPrefix(strings.TrimSpace(text), "{") || strings.HasPrefix(strings.TrimSpace(text), `"`)
	if !isJSON && !strings.Contains(text, talosConfigType) && !strings.Contains(text, omniPatchType) {
		return nil
	}
	docs, err := parseYAMLOrJSON(text)
	if err != nil {
		return nil
	}

	for _, d := range docs {
		switch yamlnode.Text(d, "metadata", "type") {
		case talosConfigType:
			found = append(found, embeddedConfig{nodeText(yamlnode.Get(d, "spec")), yamlnode.Text(d, "node"), yamlnode.Text(d, "metadata", "id")})
		case omniPatchType:
			found = append(found, embeddedConfig{nodeText(yamlnode.Get(d, "spec", "data")), "", yamlnode.Text(d, "metadata", "id")})
		default:
			if isJSON && !hasKeys(d, "machine") && !hasKeys(d, "cluster") && !hasKeys(d, "kind") {
				found = append(found, findConfigStrings(d)...)
			}
		}
	}

	return dedupeConfigs(found)
}

// nodeText returns the text of a value. It pads a block scalar with empty lines to preserve line numbers.
func nodeText(n *yaml.Node) string {
	switch {
	case n == nil:
		return ""
	case n.Kind == yaml.ScalarNode && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return strings.Repeat("\n", n.Line) + n.Value
	case n.Kind == yaml.ScalarNode:
		return n.Value
	}
	text, _ := yaml.Marshal(n)
	return string(text)
}

// findConfigStrings returns the string values under n that contain a machine config.
func findConfigStrings(n *yaml.Node) (found []embeddedConfig) {
	anyNode(n, func(n *yaml.Node) bool {
		if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "\n") && strings.Contains("\n"+n.Value, "\nmachine:") {
			found = append(found, embeddedConfig{text: n.Value})
		}
		return false
	})
	return found
}

// dedupeConfigs drops identical texts, and a node's persisted config if its running config is also present.
func dedupeConfigs(all []embeddedConfig) (found []embeddedConfig) {
	hasRunning := map[string]bool{}
	for _, p := range all {
		if p.id == "v1alpha1" {
			hasRunning[p.node] = true
		}
	}
	for _, p := range all {
		same := func(q embeddedConfig) bool { return strings.TrimLeft(q.text, "\n") == strings.TrimLeft(p.text, "\n") }
		if p.id != "v1alpha1" && p.id != "" && hasRunning[p.node] || slices.ContainsFunc(found, same) {
			continue
		}
		found = append(found, p)
	}
	return found
}

// FindSecrets returns the secrets bundles in raw, in the format of `talosctl gen secrets`, whatever their wrapper or key
// spelling. It also returns the machine configs in raw, which may contain secrets.
func FindSecrets(raw []byte) (bundles, configs [][]byte) {
	text := Normalize(raw)
	if checkSecretsReadable(string(text)) != nil {
		return nil, nil
	}
	for _, p := range findEmbeddedConfigs(string(text)) {
		configs = append(configs, []byte(p.text))
	}

	docs, err := parseYAMLOrJSON(string(text))
	switch {
	case len(configs) > 0 && !strings.HasPrefix(strings.TrimSpace(string(text)), "{"):
		return nil, configs
	case yamlnode.AsLimit(err) != nil && configStart.Match(text): // a machine config has its own limits
		return nil, [][]byte{text}
	case err != nil || len(docs) == 0:
		return nil, nil
	case yamlnode.Get(docs[0], "machine") != nil:
		return nil, [][]byte{text}
	}

	if _, canonical := toSecretsBundle(docs[0]); canonical {
		return [][]byte{append(bytes.TrimSpace(text), '\n')}, nil
	}
	for _, d := range docs {
		anyNode(d, func(n *yaml.Node) bool {
			if bundle, _ := toSecretsBundle(n); bundle != nil {
				bundles = append(bundles, bundle)
				return false
			}
			b, c := findSecretsInString(n, yamlnode.Text(d, "kind") == "Secret")
			bundles, configs = append(bundles, b...), append(configs, c...)
			return false
		})
	}

	unique := func(all [][]byte) [][]byte {
		slices.SortFunc(all, bytes.Compare)
		return slices.CompactFunc(all, bytes.Equal)
	}
	return unique(bundles), unique(configs)
}

// findSecretsInString searches a string value that is a file in itself, as in older Terraform outputs and in the Kubernetes
// Secrets of Cluster API.
func findSecretsInString(n *yaml.Node, isBase64 bool) (bundles, configs [][]byte) {
	if n.Kind != yaml.ScalarNode || len(n.Value) < 200 {
		return nil, nil
	}
	text := []byte(n.Value)
	if isBase64 {
		if plain, err := base64.StdEncoding.DecodeString(n.Value); err == nil {
			text = plain
		}
	}
	if !bytes.Contains(text, []byte("certs:")) && !bytes.Contains(text, []byte("machine:")) || len(text) == len(n.Value) && !strings.Contains(n.Value, "\n") {
		return nil, nil
	}
	return FindSecrets(text)
}

// toSecretsBundle encodes n as a secrets bundle, or returns nil if it is not a bundle. canonical reports whether n already uses
// the key names of talosctl.
func toSecretsBundle(n *yaml.Node) (text []byte, canonical bool) {
	if yamlnode.Get(n, "certs") == nil {
		return nil, false
	}
	normalized := normalizeKeys(n)
	if !hasKeys(normalized, "certs", "cluster", "secrets") || yamlnode.Get(normalized, "certs", "os") == nil || yamlnode.Get(normalized, "machine") != nil {
		return nil, false
	}
	canonical = yamlnode.Get(n, "certs", "os", "crt") != nil && yamlnode.Text(n, "secrets", "bootstraptoken") != ""
	bundle := &yaml.Node{Kind: yaml.MappingNode}
	for _, key := range []string{"cluster", "secrets", "trustdinfo", "certs"} {
		if value := yamlnode.Get(normalized, key); value != nil {
			bundle.Content = append(bundle.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
		}
	}
	text, err := yaml.Marshal(bundle)
	if err != nil {
		return nil, false
	}
	return text, canonical
}

// normalizeKeys returns a copy of n with the key names of talosctl: k8s_aggregator and k8sAggregator become k8saggregator, and
// cert becomes crt.
func normalizeKeys(n *yaml.Node) *yaml.Node {
	c := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Alias: n.Alias}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			c.Content = append(c.Content, normalizeKeys(child))
			continue
		}
		key := strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(child.Value))
		if key == "cert" {
			key = "crt"
		}
		c.Content = append(c.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key})
	}
	return c
}
