package incoming

import (
	"encoding/base64"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ExtractTalosconfig returns the talosconfig in raw: the text itself, or a talosconfig embedded in Terraform or Pulumi state or
// output, or in a Kubernetes Secret. If there is none, or more than one, it returns the normalized text.
func ExtractTalosconfig(raw []byte) []byte {
	text := Normalize(raw)
	docs, err := parseYAMLOrJSON(string(text))
	if err != nil || len(docs) == 0 || isTalosconfig(docs[0]) {
		return text
	}

	var texts, built []string
	for _, d := range docs {
		anyNode(d, func(n *yaml.Node) bool {
			if talosconfig := embeddedTalosconfig(n, yamlnode.Text(d, "kind") == "Secret"); talosconfig != "" {
				texts = append(texts, talosconfig)
			} else if talosconfig := talosconfigFromTerraform(n); talosconfig != "" {
				built = append(built, talosconfig)
			}
			return false
		})
	}
	for _, all := range [][]string{texts, built} { // prefer an embedded text, which also has endpoints
		slices.Sort(all)
		if all = slices.Compact(all); len(all) == 1 {
			return []byte(all[0])
		}
	}
	return text
}

// isTalosconfig reports whether contexts is a map. In a kubeconfig it is a list.
func isTalosconfig(d *yaml.Node) bool {
	contexts := yamlnode.Get(d, "contexts")
	return contexts != nil && contexts.Kind == yaml.MappingNode
}

// embeddedTalosconfig returns the talosconfig in a string value, or "".
func embeddedTalosconfig(n *yaml.Node, isBase64 bool) string {
	if n.Kind != yaml.ScalarNode || len(n.Value) < 100 {
		return ""
	}
	text := n.Value
	if isBase64 {
		if plain, err := base64.StdEncoding.DecodeString(text); err == nil {
			text = string(plain)
		}
	}
	if !strings.Contains(text, "contexts:") {
		return ""
	}
	if docs, err := parseYAMLOrJSON(text); err != nil || len(docs) != 1 || !isTalosconfig(docs[0]) {
		return ""
	}
	return text
}

// talosconfigFromTerraform builds a talosconfig from the three client values that the Terraform provider stores with a cluster's
// secrets. It returns "" if n lacks them.
func talosconfigFromTerraform(n *yaml.Node) string {
	ca, crt, key := yamlnode.Text(n, "ca_certificate"), yamlnode.Text(n, "client_certificate"), yamlnode.Text(n, "client_key")
	if ca == "" || crt == "" || key == "" {
		return ""
	}
	const name = "terraform"
	text, err := yaml.Marshal(map[string]any{"context": name, "contexts": map[string]any{name: map[string]string{"ca": ca, "crt": crt, "key": key}}})
	if err != nil {
		return ""
	}
	return string(text)
}

// NotTalosconfigError returns an error that identifies a text that is not a talosconfig, and names the file to use instead.
func NotTalosconfigError(raw []byte) error {
	const instead = "pass the file that talosctl uses: ~/.talos/config or $TALOSCONFIG"
	text := string(Normalize(raw))
	if err := checkSecretsReadable(text); err != nil {
		return err
	}
	docs, err := parseYAMLOrJSON(text)
	if err == nil && len(docs) > 0 && docs[0].Kind == yaml.MappingNode {
		if bundles, configs := FindSecrets(raw); len(bundles)+len(configs) > 0 {
			return fleet.Errorf(fleet.Invalid, "it contains cluster secrets, not a talosconfig").WithHint("use --secrets @FILE instead of --talosconfig FILE")
		}
		for _, ft := range nonTalosYAMLTypes {
			if ft.description != talosconfigDescription && ft.matchDocs(docs) {
				return fleet.Errorf(fleet.Invalid, "it is %s, not a talosconfig", ft.description).WithHint(instead)
			}
		}
	}
	for _, ft := range nonTalosTextTypes {
		if ft.matchText(text) {
			return fleet.Errorf(fleet.Invalid, "it is %s, not a talosconfig", ft.description).WithHint(instead)
		}
	}
	if err := CheckSyntax([]byte(text)); err != nil {
		return err
	}
	return fleet.Errorf(fleet.Invalid, "it is not a talosconfig, or has no cluster").WithHint(instead)
}
