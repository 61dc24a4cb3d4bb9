package schema

import (
	"strconv"
	"strings"
)

// path is a location in a document. Its steps are fields, list indexes and map keys.
type path struct {
	parent    *path
	name      string // field name or map key
	kind      stepKind
	listIndex int
}

type stepKind int

const (
	stepField stepKind = iota
	stepIndex
	stepKey
)

func (p *path) field(name string) *path { return &path{p, name, stepField, 0} }
func (p *path) index(i int) *path       { return &path{p, "", stepIndex, i} }
func (p *path) key(name string) *path   { return &path{p, name, stepKey, 0} }

// String formats the path like machine.network.interfaces[0].addresses or machine.registries.mirrors["docker.io"].
func (p *path) String() string { return p.format(false) }

// pattern is like String, with [] for every index and key.
func (p *path) pattern() string { return p.format(true) }

func (p *path) format(pattern bool) string {
	if p == nil {
		return ""
	}
	before := p.parent.format(pattern)
	switch {
	case p.kind != stepField && pattern:
		return before + "[]"
	case p.kind == stepIndex:
		return before + "[" + strconv.Itoa(p.listIndex) + "]"
	case p.kind == stepKey || strings.ContainsAny(p.name, `.[]" `) || p.name == "":
		return before + "[" + strconv.Quote(p.name) + "]"
	case before == "":
		return p.name
	}
	return before + "." + p.name
}

// inList reports whether any step of the path is a list element.
func (p *path) inList() bool {
	for ; p != nil; p = p.parent {
		if p.kind == stepIndex {
			return true
		}
	}
	return false
}

// splitPath splits the output of String or pattern into steps. Bracketed steps keep their brackets.
func splitPath(path string) []string {
	var out []string
	for path != "" {
		if path[0] != '[' {
			end := strings.IndexAny(path, ".[")
			if end < 0 {
				end = len(path)
			}
			out = append(out, path[:end])
			path = strings.TrimPrefix(path[end:], ".")
			continue
		}
		end := bracketEnd(path)
		out = append(out, path[:end])
		path = strings.TrimPrefix(path[end:], ".")
	}
	return out
}

// bracketEnd returns the offset after the bracketed step at the start of path. A quoted key may contain brackets.
func bracketEnd(path string) int {
	if quoted, err := strconv.QuotedPrefix(path[1:]); err == nil && len(path) > 1+len(quoted) && path[1+len(quoted)] == ']' {
		return len(quoted) + 2
	}
	if end := strings.IndexByte(path, ']'); end >= 0 {
		return end + 1
	}
	return len(path)
}

// find returns the entry at a path, or nil. The contents of free-form fields have no entries.
func (t *table) find(kind, path string) *entry {
	e := t.findKind(kind)
	for _, s := range splitPath(path) {
		if e == nil {
			return nil
		}
		e = e.descend(s)
	}
	return e
}

// descend returns the child for one path step, or nil.
func (e *entry) descend(s string) *entry {
	for _, name := range []string{"[]", "*"} {
		if c := e.child(name); c != nil && len(e.children) == 1 {
			return c
		}
	}
	if strings.HasPrefix(s, "[") {
		return nil
	}
	return e.child(s)
}
