package schema

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
)

// Complete returns the completions at a position in an unfinished text. Line and column are 1-based, and columns count
// characters. Required fields come first, then the others by name, and deprecated fields last.
func Complete(text []byte, line, column int, version string) []client.Completion {
	t := loadTable()
	r := t.findRelease(version)
	cur := locateCursor(text, line, column)
	if cur.inValue && len(cur.path) == 1 {
		switch cur.path[0] {
		case "kind":
			return t.completeKind(cur.word, r)
		case "apiVersion":
			return filterCompletions([]client.Completion{{Label: "v1alpha1", Insert: "v1alpha1"}}, cur.word)
		}
	}
	e, fieldPath, ok := t.lookupCursor(cur, r)
	if !ok {
		return nil
	}
	if cur.inValue {
		return t.completeValue(e, cur, fieldPath, r)
	}
	return t.completeField(e, cur, fieldPath, r)
}

// lookupCursor returns the table entry for the cursor's path.
func (t *table) lookupCursor(cur cursor, r release) (*entry, *pathPattern, bool) {
	e := t.findKind(cur.kind)
	if e == nil || !e.existsIn(r) {
		return nil, nil, false
	}
	var fieldPath *pathPattern
	for _, s := range cur.path {
		next := e.descend(s)
		if next == nil || !next.existsIn(r) {
			return nil, nil, false
		}
		if next.name == "[]" || next.name == "*" {
			s = "[]"
		}
		e, fieldPath = next, fieldPath.extend(s)
	}
	return e, fieldPath, true
}

func (t *table) completeKind(word string, r release) []client.Completion {
	var out []client.Completion
	for _, e := range t.kinds {
		if e.existsIn(r) && e.name != V1Alpha1 {
			out = append(out, client.Completion{Label: e.name, Insert: e.name, Field: t.describe(e.name, "", e, r)})
		}
	}
	return filterCompletions(out, word)
}

func (t *table) completeValue(e *entry, cur cursor, fieldPath *pathPattern, r release) []client.Completion {
	i := t.describe(cur.kind, fieldPath.String(), e, r)
	values := i.Values
	if e.typeIn(r).typ == "bool" {
		values = []string{"true", "false"}
	}
	if e.typeIn(r).typ == typeList || e.typeIn(r).typ == typeObject {
		return nil
	}
	var out []client.Completion
	for _, v := range values {
		out = append(out, client.Completion{Label: v, Insert: quoteIfNeeded(v, e.typeIn(r).typ), Field: i})
	}
	return filterCompletions(out, cur.word)
}

// quoteIfNeeded quotes a string that YAML would otherwise parse as a number or as syntax.
func quoteIfNeeded(v, typ string) string {
	if typ == "enum" || typ == "bool" {
		return v // decoded from the literal text
	}
	if v == "" || strings.ContainsAny(v, ":#{}[],&*!|>'\"%@`") || strings.Trim(v, "0123456789.") == "" {
		return "'" + v + "'"
	}
	return v
}

func (t *table) completeField(e *entry, cur cursor, fieldPath *pathPattern, r release) []client.Completion {
	if len(cur.path) == 0 && cur.kind == V1Alpha1 && !slices.Contains(cur.siblingKeys, "machine") && !slices.Contains(cur.siblingKeys, "cluster") {
		head := client.Completion{
			Label: "apiVersion", Insert: "apiVersion: v1alpha1\nkind: ",
			Field: client.FieldInfo{Description: "Starts a new document.", Since: t.formatMinor(0)},
		}
		return append(t.completeChildren(e, cur, fieldPath, r), filterCompletions([]client.Completion{head}, cur.word)...)
	}
	return t.completeChildren(e, cur, fieldPath, r)
}

func (t *table) completeChildren(e *entry, cur cursor, fieldPath *pathPattern, r release) []client.Completion {
	var out []client.Completion
	for _, c := range e.children {
		if !c.existsIn(r) || c.name == "[]" || c.name == "*" || slices.Contains(cur.siblingKeys, c.name) {
			continue
		}
		out = append(out, client.Completion{
			Label: c.name, Insert: c.name + ":" + suffixAfterColon(c, r),
			Field: t.describe(cur.kind, fieldPath.extend(c.name).String(), c, r),
		})
	}
	slices.SortStableFunc(out, func(a, b client.Completion) int {
		if x, y := completionRank(a), completionRank(b); x != y {
			return x - y
		}
		return strings.Compare(a.Label, b.Label)
	})
	return filterCompletions(out, cur.word)
}

// suffixAfterColon returns a space for a scalar field, and "" for a map or list, which continues on the next line.
func suffixAfterColon(e *entry, r release) string {
	switch e.typeIn(r).typ {
	case typeObject, typeMap, typeList:
		return ""
	}
	return " "
}

func completionRank(c client.Completion) int {
	switch {
	case c.Field.Deprecated != "":
		return 2
	case c.Field.Required:
		return 0
	}
	return 1
}

// filterCompletions returns the items that start with word, followed by the items that contain it.
func filterCompletions(items []client.Completion, word string) []client.Completion {
	word = strings.ToLower(strings.Trim(word, `"' `))
	if word == "" {
		return items
	}
	var byPrefix, bySubstring []client.Completion
	for _, i := range items {
		switch label := strings.ToLower(i.Label); {
		case strings.HasPrefix(label, word):
			byPrefix = append(byPrefix, i)
		case strings.Contains(label, word):
			bySubstring = append(bySubstring, i)
		}
	}
	return append(byPrefix, bySubstring...)
}
