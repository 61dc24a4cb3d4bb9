package schema

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

//go:embed earlier.txt
var legacyFieldsText string

// legacyFields maps newer kinds and fields to the equivalent V1Alpha1 fields.
var legacyFields = sync.OnceValue(func() map[string][]string {
	rows := map[string][]string{}
	for line := range strings.Lines(legacyFieldsText) {
		if newer, older, ok := strings.Cut(strings.TrimSpace(line), "\t"); ok {
			rows[newer] = strings.Split(older, ",")
		}
	}
	return rows
})

const noLegacyFieldHint = "remove it for this version, or upgrade Talos first"

// legacyHintForDocument suggests legacy fields for a document whose kind the release lacks.
func (l *linter) legacyHintForDocument(doc *yaml.Node) string {
	legacy, missing := l.findLegacyFieldsInMap("", doc)
	if sections := legacyFields()[l.kind]; len(legacy)+len(missing) == 0 && len(sections) > 0 && l.hasLegacyField(sections[0]) {
		legacy = sections[:1]
	}
	return formatLegacyHint(legacy, missing)
}

// legacyHintForField suggests legacy fields for a field that the release's document lacks.
func (l *linter) legacyHintForField(fieldPath *path, v *yaml.Node) string {
	return formatLegacyHint(l.findLegacyFields(fieldPath.pattern(), v))
}

func formatLegacyHint(legacy, missing []string) string {
	if len(legacy) == 0 {
		return noLegacyFieldHint
	}
	hint := "use " + strings.TrimSuffix(strings.Join(legacy, ", "), "[]") + " instead"
	if len(missing) > 0 {
		hint += "; this Talos version has no field for " + unmask(strings.Join(missing, ", "))
	}
	return hint
}

// findLegacyFields returns the legacy equivalents of a field and its value, and the parts that have no equivalent.
func (l *linter) findLegacyFields(field string, v *yaml.Node) (legacy, missing []string) {
	rows, key := legacyFields(), l.kind+"."+field
	if hasLegacyDescendant(key, v) {
		legacy, missing = l.findLegacyFieldsInMap(field+".", v)
		if len(missing) > 0 && rows[key] != nil { // the map's own row covers the rest
			return slices.Concat(legacy, rows[key]), nil
		}
		return legacy, missing
	}

	candidates := slices.Concat(rows[key+"="+v.Value], rows[key])
	for _, section := range rows[l.kind] {
		candidates = append(candidates, section+"."+field)
	}
	for _, c := range candidates {
		if c = strings.Replace(c, "NAME", strings.ToLower(l.name), 1); l.hasLegacyField(c) {
			return []string{c}, nil
		}
	}
	return nil, []string{field}
}

// findLegacyFieldsInMap combines the results of findLegacyFields for the fields of a map.
func (l *linter) findLegacyFieldsInMap(prefix string, n *yaml.Node) (legacy, missing []string) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		field := prefix + n.Content[i].Value
		if field == "apiVersion" || field == "kind" || field == "name" {
			continue
		}
		found, unmatched := l.findLegacyFields(field, n.Content[i+1])
		missing = append(missing, unmatched...)
		legacy = lists.Union(legacy, found)
	}
	return legacy, missing
}

// hasLegacyDescendant reports whether legacyFields has a row for any field in map v, at any depth.
func hasLegacyDescendant(key string, v *yaml.Node) bool {
	for i := 0; v.Kind == yaml.MappingNode && i+1 < len(v.Content); i += 2 {
		below := key + "." + v.Content[i].Value
		if legacyFields()[below] != nil || hasLegacyDescendant(below, v.Content[i+1]) {
			return true
		}
	}
	return false
}

func (l *linter) hasLegacyField(field string) bool {
	e := l.table.find(V1Alpha1, field)
	return e != nil && e.existsIn(l.release)
}
