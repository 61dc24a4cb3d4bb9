// Package redact keeps secrets out of all that is said about patches: pages, answers, errors, events. It gathers those that clusters,
// patches and variables hold, makes a diff.Redactor of them, and refuses to save a text in which one was taken out.
//
// The redactor itself is package diff's, which finds secrets by the fields of documents, as it does when it compares them.
package redact

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Secrets gathers what must not be shown: secrets of bundles, and of patches and variables in any state.
type Secrets struct {
	found  []string
	behind map[string]bool // variables that stand where a patch has a secret
	names  *Names          // of variables
}

// With begins to gather secrets: the values of these variables are some.
func With(names *Names) *Secrets { return &Secrets{names: names} }

// add adds a text if its secrets can be found.
func (k *Secrets) add(text []byte) bool {
	found, err := diff.CollectSecrets(text)
	k.found = append(k.found, found...)
	return err == nil
}

// Bundle adds the secrets of a cluster.
func (k *Secrets) Bundle(texts ...[]byte) {
	for _, text := range texts {
		if len(text) > 0 {
			k.add(text)
		}
	}
}

// Contents adds those of a layer's patches and of its variables.
func (k *Secrets) Contents(c fleet.Contents) {
	for _, p := range c.Patches {
		k.Patch(p.Text)
	}
	if text, err := yaml.Marshal(c.Variables); err == nil && len(c.Variables) > 0 {
		k.add(text) // by their names
	}
	for name, value := range c.Variables {
		if k.holds(name) {
			k.secret(value)
		}
	}
}

// holds says whether the value of a variable is a secret.
func (k *Secrets) holds(name string) bool { return k.behind[name] || k.names.Has(name) }

// secret adds one by itself.
func (k *Secrets) secret(value string) {
	if text, err := yaml.Marshal(map[string]string{"password": value}); err == nil {
		k.add(text)
	}
}

// variable is one in a patch, or what stands for a plain ${. While the patch is read, a word stands in its place: YAML would take its braces for
// a map.
var (
	variable = regexp.MustCompile(`\$\$\{|\$\{(` + fleet.VariableNamePattern + `)\}`)
	stand    = regexp.MustCompile(`VARIABLE-(` + fleet.VariableNamePattern + `)-END`)
)

// nothing is what may be around a variable in a secret, and is none itself.
var nothing = regexp.MustCompile(`^(?i:bearer|basic|\W)*$`)

// Patch adds the secrets of a patch: of a strategic merge, of operations, and of what is neither by the names its
// lines give. A variable is none: its value is.
func (k *Secrets) Patch(text string) {
	before := len(k.found)
	k.patch(variable.ReplaceAllStringFunc(text, func(found string) string {
		if found == "$${" {
			return found
		}
		return "VARIABLE-" + found[2:len(found)-1] + "-END"
	}))

	found := k.found[before:]
	k.found = k.found[:before]
	for _, secret := range found {
		names := stand.FindAllStringSubmatch(secret, -1)
		if len(names) == 0 || !nothing.MatchString(stand.ReplaceAllString(secret, "")) {
			k.found = append(k.found, stand.ReplaceAllString(secret, "$${$1}"))
			if strings.Contains(secret, "\n") {
				continue // a file or the like: most of its variables are none
			}
		}
		for _, name := range names {
			if k.behind == nil {
				k.behind = map[string]bool{}
			}
			k.behind[name[1]] = true
		}
	}
}

func (k *Secrets) patch(text string) {
	text = strings.ReplaceAll(text, diff.Secret, "redacted") // YAML would read it as a list
	if k.add([]byte(text)) || k.operations(text) {
		return
	}
	file := map[string]any{"machine": map[string]any{"files": []any{map[string]any{"content": text + "\n"}}}}
	if lines, err := yaml.Marshal(file); err == nil {
		k.add(lines)
	}
}

// operations adds the values of an RFC 6902 patch, each in its place.
func (k *Secrets) operations(text string) bool {
	var all []struct {
		Path  string `yaml:"path"`
		Value any    `yaml:"value"`
	}
	if yaml.Unmarshal([]byte(text), &all) != nil {
		return false
	}

	for _, o := range all {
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
		if placed, err := yaml.Marshal(value); err == nil {
			k.add(placed)
		}
	}

	return true
}

// Redactor takes out all that was gathered.
func (k *Secrets) Redactor() *diff.Redactor {
	slices.Sort(k.found)
	k.found = slices.Compact(k.found)
	return diff.RedactorFor(k.found)
}

// Names are the variables that stand in a field for secrets somewhere: their values are secrets, whatever they
// are called. It is found out when somebody asks.
type Names struct {
	find func() map[string]bool
}

// Has says whether the value of a variable is a secret.
func (s *Names) Has(name string) bool { return s != nil && s.find()[name] }

// FindNames looks through the patches of layers.
func FindNames(layers func() []fleet.Contents) *Names {
	return &Names{find: sync.OnceValue(func() map[string]bool {
		var k Secrets
		for _, l := range layers() {
			for _, p := range l.Patches {
				if strings.Contains(p.Text, "${") {
					k.Patch(p.Text)
				}
			}
		}
		return k.behind
	})}
}
