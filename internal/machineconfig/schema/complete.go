package schema

import (
	"slices"
	"strings"
)

type Completion struct {
	Label  string // the key, kind or value to display
	Insert string // replaces the word before the cursor
	Info   Info
}

// Complete returns the completions at a position in an unfinished text. Line and column are 1-based, and columns count
// characters. Required fields come first, then the others by name, and deprecated fields last.
func Complete(text []byte, line, column int, version string) []Completion {
	t := loadTable()
	r := t.findRelease(version)
	p := locateCursor(text, line, column)
	if p.inValue && len(p.path) == 1 {
		switch p.path[0] {
		case "kind":
			return t.completeKind(p.word, r)
		case "apiVersion":
			return filterCompletions([]Completion{{Label: "v1alpha1", Insert: "v1alpha1"}}, p.word)
		}
	}
	e, at, ok := t.lookupCursor(p, r)
	if !ok {
		return nil
	}
	if p.inValue {
		return t.completeValue(e, p, at, r)
	}
	return t.completeField(e, p, at, r)
}

// lookupCursor returns the table entry for the cursor's path.
func (t *table) lookupCursor(p cursor, r release) (*entry, *pathPattern, bool) {
	e := t.findKind(p.kind)
	if e == nil || !e.existsIn(r) {
		return nil, nil, false
	}
	var at *pathPattern
	for _, s := range p.path {
		next := e.descend(s)
		if next == nil || !next.existsIn(r) {
			return nil, nil, false
		}
		if next.name == "[]" || next.name == "*" {
			s = "[]"
		}
		e, at = next, at.extend(s)
	}
	return e, at, true
}

func (t *table) completeKind(word string, r release) []Completion {
	var out []Completion
	for _, e := range t.kinds {
		if e.existsIn(r) && e.name != V1Alpha1 {
			out = append(out, Completion{Label: e.name, Insert: e.name, Info: t.describe(e.name, "", e, r)})
		}
	}
	return filterCompletions(out, word)
}

func (t *table) completeValue(e *entry, p cursor, at *pathPattern, r release) []Completion {
	i := t.describe(p.kind, at.String(), e, r)
	values := i.Values
	if e.typeIn(r).typ == "bool" {
		values = []string{"true", "false"}
	}
	if e.typeIn(r).typ == typeList || e.typeIn(r).typ == typeObject {
		return nil
	}
	var out []Completion
	for _, v := range values {
		out = append(out, Completion{Label: v, Insert: quoteIfNeeded(v, e.typeIn(r).typ), Info: i})
	}
	return filterCompletions(out, p.word)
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

func (t *table) completeField(e *entry, p cursor, at *pathPattern, r release) []Completion {
	if len(p.path) == 0 && p.kind == V1Alpha1 && !slices.Contains(p.siblingKeys, "machine") && !slices.Contains(p.siblingKeys, "cluster") {
		head := Completion{Label: "apiVersion", Insert: "apiVersion: v1alpha1\nkind: ", Info: Info{Description: "Begins a document of its own kind.", Since: t.formatMinor(0)}}
		return append(t.completeChildren(e, p, at, r), filterCompletions([]Completion{head}, p.word)...)
	}
	return t.completeChildren(e, p, at, r)
}

func (t *table) completeChildren(e *entry, p cursor, at *pathPattern, r release) []Completion {
	var out []Completion
	for _, c := range e.children {
		if !c.existsIn(r) || c.name == "[]" || c.name == "*" || slices.Contains(p.siblingKeys, c.name) {
			continue
		}
		out = append(out, Completion{Label: c.name, Insert: c.name + ":" + suffixAfterColon(c, r), Info: t.describe(p.kind, at.extend(c.name).String(), c, r)})
	}
	slices.SortStableFunc(out, func(a, b Completion) int {
		if x, y := completionRank(a), completionRank(b); x != y {
			return x - y
		}
		return strings.Compare(a.Label, b.Label)
	})
	return filterCompletions(out, p.word)
}

// suffixAfterColon returns a space for a scalar field, and "" for a map or list, which continues on the next line.
func suffixAfterColon(e *entry, r release) string {
	switch e.typeIn(r).typ {
	case typeObject, typeMap, typeList:
		return ""
	}
	return " "
}

func completionRank(i Completion) int {
	switch {
	case i.Info.Deprecated != "":
		return 2
	case i.Info.Required:
		return 0
	}
	return 1
}

// filterCompletions returns the items that start with word, followed by the items that contain it.
func filterCompletions(items []Completion, word string) []Completion {
	word = strings.ToLower(strings.Trim(word, `"' `))
	if word == "" {
		return items
	}
	var first, then []Completion
	for _, i := range items {
		switch label := strings.ToLower(i.Label); {
		case strings.HasPrefix(label, word):
			first = append(first, i)
		case strings.Contains(label, word):
			then = append(then, i)
		}
	}
	return append(first, then...)
}
