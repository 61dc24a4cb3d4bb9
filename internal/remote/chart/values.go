package chart

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"go.yaml.in/yaml/v4"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxValuesBytes  = 256 << 10
	checkValuesHint = "compare your values with the chart's values.yaml"
)

// ParseValues reads a user's values as Helm does. Its errors never quote them, because they may hold secrets.
func ParseValues(text string) (map[string]any, error) {
	if len(text) > maxValuesBytes {
		return nil, fleet.Errorf(fleet.Invalid, "the values are larger than %d KiB", maxValuesBytes>>10).
			WithHint("keep only the values that differ from the chart's defaults")
	}
	_, err := yamlnode.Parse(text, yamlnode.Patch)
	if limit := yamlnode.AsLimit(err); limit != nil {
		return nil, fleet.Errorf(fleet.Invalid, "values: %w", limit).WithHint("%s", limit.Hint)
	}
	if syntax, ok := errors.AsType[*yaml.LoadError](err); ok {
		return nil, fleet.Errorf(fleet.Invalid, "the values are not valid YAML at line %d", syntax.Mark.Line).
			WithHint("check indentation, quotes and brackets")
	}
	var values map[string]any
	if err == nil {
		values, err = loader.LoadValues(strings.NewReader(text))
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the values are not a YAML mapping").WithHint(checkValuesHint)
	}
	return values, nil
}

// HelmValues returns the values file with which Helm renders the same objects.
func (r Release) HelmValues() (string, error) {
	values, err := r.mergedValues()
	if err != nil {
		return "", err
	}
	text, err := kubeyaml.Marshal(values)
	return string(text), err
}

func (r Release) mergedValues() (map[string]any, error) {
	overrides, err := ParseValues(r.Values)
	if err != nil {
		return nil, err
	}
	// The round trip gives templates the types that they would get from a values file.
	data, err := json.Marshal(r.Defaults)
	if err != nil {
		return nil, err
	}
	var defaults map[string]any
	if err := json.Unmarshal(data, &defaults); err != nil {
		return nil, err
	}
	dropNulled(defaults, overrides)
	return loader.MergeMaps(defaults, overrides), nil
}

// dropNulled lets null remove a built-in value. Helm would keep the key, so a node selector would still apply.
func dropNulled(defaults, overrides map[string]any) {
	for key, builtin := range defaults {
		override, isSet := overrides[key]
		if isSet && override == nil {
			delete(defaults, key)
			delete(overrides, key)
		}
		nestedDefaults, _ := builtin.(map[string]any)
		nestedOverrides, _ := override.(map[string]any)
		dropNulled(nestedDefaults, nestedOverrides)
	}
}

// schemaViolations lists the values that a chart's schema rejects. It skips a schema that is missing, invalid, or
// refers to URLs or files. Helm's validator would load those.
func schemaViolations(schemaJSON []byte, values map[string]any) []string {
	const name = "file:///values.schema.json"
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(jsonschema.SchemeURLLoader{})
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(schemaJSON))
	if err != nil || compiler.AddResource(name, document) != nil {
		return nil
	}
	schema, err := compiler.Compile(name)
	if err != nil {
		return nil
	}
	violation, ok := errors.AsType[*jsonschema.ValidationError](schema.Validate(values))
	if !ok {
		return nil
	}
	all := describeViolation(violation)
	slices.Sort(all)
	return slices.Compact(all)
}

// describeViolation names keys and rules only. The library's own messages quote the values.
func describeViolation(e *jsonschema.ValidationError) (all []string) {
	for _, cause := range e.Causes {
		all = append(all, describeViolation(cause)...)
	}
	if len(all) > 0 {
		return all
	}
	path := "." + strings.Join(e.InstanceLocation, ".")
	switch rule := e.ErrorKind.(type) {
	case *kind.Type:
		return []string{path + " must be of type " + strings.Join(rule.Want, " or ")}
	case *kind.Required:
		return []string{path + " requires " + strings.Join(rule.Missing, ", ")}
	case *kind.AdditionalProperties:
		return []string{path + " does not allow " + strings.Join(rule.Properties, ", ")}
	}
	return []string{path + " violates the schema's " + strings.Join(e.ErrorKind.KeywordPath(), ".") + " rule"}
}

// hideValues removes the user's values from a message of Helm. It matches single words, because templates fold, indent
// and escape longer texts.
func hideValues(message, values string) string {
	const minSecretLength = 6
	mayBeEscaped := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	var words []string
	var collect func(n *yaml.Node)
	collect = func(n *yaml.Node) {
		words = append(words, strings.Fields(n.Value)...)
		words = append(words, strings.FieldsFunc(n.Value, mayBeEscaped)...)
		for i, child := range n.Content {
			if isKey := n.Kind == yaml.MappingNode && i%2 == 0; !isKey {
				collect(child)
			}
		}
	}
	roots, _ := yamlnode.Parse(values, yamlnode.Patch) // Helm only gets values that parse
	collect(yamlnode.List(roots...))

	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, word := range words {
		if len(word) >= minSecretLength {
			quoted := strconv.Quote(word)
			pairs = append(pairs, word, "***", quoted[1:len(quoted)-1], "***")
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}
