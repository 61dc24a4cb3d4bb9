// Package redact keeps secrets out of all output about patches: pages, responses, errors and events. It collects the secrets of
// clusters, patches and variables into a diff.Redactor, and refuses to save text that contains a redaction placeholder.
//
// The redactor itself lives in package diff, which recognizes secrets by document field, as it does when comparing.
package redact

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// SecretSet collects the secrets of bundles, patches and variables, even from invalid patches. The zero value is ready to use.
type SecretSet struct {
	found           []string
	secretVariables map[string]bool // variables that the added patches use in secret fields
	knownVariables  *SecretVariables
}

// NewSecretSet returns an empty set that treats the values of the given variables as secrets.
func NewSecretSet(secretVars *SecretVariables) *SecretSet {
	return &SecretSet{knownVariables: secretVars}
}

// addYAML adds the secrets in text, and reports whether it could be parsed.
func (s *SecretSet) addYAML(text []byte) bool {
	found, err := diff.CollectSecrets(text)
	s.found = append(s.found, found...)
	return err == nil
}

// AddBundles adds the secrets of secrets bundles. It ignores empty texts.
func (s *SecretSet) AddBundles(texts ...[]byte) {
	for _, text := range texts {
		if len(text) > 0 {
			s.addYAML(text)
		}
	}
}

// AddValues adds values that are known to be secret.
func (s *SecretSet) AddValues(values ...string) {
	for _, v := range values {
		if v != "" {
			s.found = append(s.found, v)
		}
	}
}

// AddHiddenPatches adds the values of patches that are secret as a whole.
func (s *SecretSet) AddHiddenPatches(patches ...string) {
	for _, patch := range patches {
		s.found = append(s.found, patchValues(patch)...)
	}
}

// AddSet adds the secrets that another set has found.
func (s *SecretSet) AddSet(other *SecretSet) {
	s.found = append(s.found, other.found...)
}

// patchValues returns the values in a patch that is secret as a whole, without the words that every patch has.
func patchValues(patch string) (all []string) {
	var walk func(n *yaml.Node)
	walk = func(n *yaml.Node) {
		if n.Kind == yaml.ScalarNode && n.Tag == "!!str" && n.Value != "" {
			all = append(all, n.Value)
		}
		for i, child := range n.Content {
			if n.Kind != yaml.MappingNode || i%2 == 1 && !slices.Contains([]string{"apiVersion", "kind", "op"}, n.Content[i-1].Value) {
				walk(child)
			}
		}
	}
	docs, _ := yamlnode.Parse(variableRef.ReplaceAllString(patch, "x"), yamlnode.Stored) // rendering reports a broken patch
	for _, doc := range docs {
		walk(doc)
	}
	return all
}

// AddContents adds the secrets in a layer's patches and variables.
func (s *SecretSet) AddContents(c fleet.Contents) {
	for _, p := range c.Patches {
		s.AddPatch(p.Text)
	}
	if text, err := yaml.Marshal(c.Variables); err == nil && len(c.Variables) > 0 {
		s.addYAML(text) // recognized by their names
	}
	for name, value := range c.Variables {
		if s.isSecretVariable(name) {
			s.addValue(value)
		}
	}
}

func (s *SecretSet) isSecretVariable(name string) bool {
	return s.secretVariables[name] || s.knownVariables.Has(name)
}

func (s *SecretSet) addValue(value string) {
	if text, err := yaml.Marshal(map[string]string{"password": value}); err == nil {
		s.addYAML(text)
	}
}

// variableRef matches a variable or the escape $${. During parsing, each variable is replaced with a word that maskedVariable
// matches, because YAML would read its braces as a map.
var (
	variableRef    = regexp.MustCompile(`\$\$\{|\$\{(` + fleet.VariableNamePattern + `)\}`)
	maskedVariable = regexp.MustCompile(`VARIABLE-(` + fleet.VariableNamePattern + `)-END`)
)

// nonSecretText matches text around a variable that is not itself secret, such as "Bearer ".
var nonSecretText = regexp.MustCompile(`^(?i:bearer|basic|\W)*$`)

// AddPatch adds the secrets in a strategic merge or JSON patch. For other text, it goes by the names that the lines assign to. A
// variable reference is not a secret, but its value is.
func (s *SecretSet) AddPatch(text string) {
	before := len(s.found)
	s.addMaskedPatch(variableRef.ReplaceAllStringFunc(text, func(found string) string {
		if found == "$${" {
			return found
		}
		return "VARIABLE-" + found[2:len(found)-1] + "-END"
	}))

	found := s.found[before:]
	s.found = s.found[:before]
	for _, secret := range found {
		names := maskedVariable.FindAllStringSubmatch(secret, -1)
		if len(names) == 0 || !nonSecretText.MatchString(maskedVariable.ReplaceAllString(secret, "")) {
			s.found = append(s.found, maskedVariable.ReplaceAllString(secret, "$${$1}"))
			if strings.Contains(secret, "\n") {
				continue // a file or similar, where most variables are not secrets
			}
		}
		for _, name := range names {
			if s.secretVariables == nil {
				s.secretVariables = map[string]bool{}
			}
			s.secretVariables[name[1]] = true
		}
	}
}

func (s *SecretSet) addMaskedPatch(text string) {
	text = strings.ReplaceAll(text, diff.Secret, "redacted") // YAML would read the placeholder as a list
	if s.addYAML([]byte(text)) || s.addJSONPatch(text) {
		return
	}
	file := map[string]any{"machine": map[string]any{"files": []any{map[string]any{"content": text + "\n"}}}}
	if lines, err := yaml.Marshal(file); err == nil {
		s.addYAML(lines)
	}
}

// addJSONPatch adds the secrets in the values of an RFC 6902 patch, each at its path. It reports whether text is such a patch.
func (s *SecretSet) addJSONPatch(text string) bool {
	var ops []struct {
		Path  string `yaml:"path"`
		Value any    `yaml:"value"`
	}
	if yamlnode.Unmarshal([]byte(text), &ops, yamlnode.Stored) != nil {
		return false
	}

	for _, o := range ops {
		if o.Value == nil {
			continue
		}
		value := o.Value
		fields := strings.Split(strings.TrimPrefix(o.Path, "/"), "/")
		for _, field := range slices.Backward(fields) {
			field = strings.NewReplacer("~1", "/", "~0", "~").Replace(field)
			if _, err := strconv.Atoi(field); err == nil || field == "-" {
				value = []any{value}
			} else {
				value = map[string]any{field: value}
			}
		}
		if nested, err := yaml.Marshal(value); err == nil {
			s.addYAML(nested)
		}
	}

	return true
}

// Redactor returns a redactor for all secrets added so far.
func (s *SecretSet) Redactor() *diff.Redactor {
	slices.Sort(s.found)
	s.found = slices.Compact(s.found)
	return diff.RedactorFor(s.found)
}

// SecretVariables is the set of variables that some patch uses in a secret field. Their values are secrets, whatever their
// names. The set is computed on first use.
type SecretVariables struct {
	names func() map[string]bool
}

// Has reports whether a variable's value is a secret. s may be nil.
func (s *SecretVariables) Has(name string) bool { return s != nil && s.names()[name] }

// FindSecretVariables returns a set that lazily scans the patches of layers.
func FindSecretVariables(layers func() []fleet.Contents) *SecretVariables {
	return &SecretVariables{names: sync.OnceValue(func() map[string]bool {
		var secrets SecretSet
		for _, l := range layers() {
			for _, p := range l.Patches {
				if strings.Contains(p.Text, "${") {
					secrets.AddPatch(p.Text)
				}
			}
		}
		return secrets.secretVariables
	})}
}
