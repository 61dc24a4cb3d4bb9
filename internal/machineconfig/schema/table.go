package schema

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed talos.txt.gz
var tableGzip []byte

// loadTable unpacks the table on first use.
var loadTable = sync.OnceValue(unpackTable)

// table holds the documents of all releases, with the history of each field.
type table struct {
	releases     []string // v1.6.0 ... v1.14.1, oldest first
	kinds        []*entry
	replacements []replacement
}

// release is the index of a Talos release in the table.
type release int

// entry is a document, a field, a list's element ("[]") or a map's value ("*").
type entry struct {
	name        string
	releases    []releaseRange
	types       []fieldType
	deprecated  release // -1 if not deprecated
	talosHint   string  // Talos' own deprecation text
	required    bool
	values      []string // from the documentation
	description string
	examples    []string
	children    []*entry
	replacement *replacement // set for a V1Alpha1 field that documents replace
}

type releaseRange struct{ from, to release }

// fieldType is the type of a field in some releases.
type fieldType struct {
	releases    []releaseRange
	typ         string
	values      []string // values that the decoder accepts
	rejectsNull bool     // the decoder rejects null elements of this type
}

// The composite types. All others are scalars; see checkScalar.
const (
	typeObject = "object"
	typeList   = "list"
	typeMap    = "map"
	typeAny    = "any"
)

func unpackTable() *table {
	z, err := gzip.NewReader(bytes.NewReader(tableGzip))
	if err != nil {
		panic(err)
	}
	text, err := io.ReadAll(z)
	if err != nil {
		panic(err)
	}
	return parseTable(string(text))
}

// parseTable parses the output of tools/configschema. Its write function documents the columns.
func parseTable(text string) *table {
	first, rest, _ := strings.Cut(text, "\n")
	t := &table{releases: strings.Fields(first), replacements: parseReplacements(replacementsText)}
	var stack []*entry // the ancestors of the current line, by depth
	for line := range strings.Lines(rest) {
		columns := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		columns = append(columns, make([]string, 10-len(columns))...)
		depth, e := mustAtoi(columns[0]), parseEntry(columns)
		stack = append(stack[:depth], e)
		if depth == 0 {
			t.kinds = append(t.kinds, e)
			continue
		}
		stack[depth-1].children = append(stack[depth-1].children, e)
	}

	slices.SortFunc(t.kinds, func(a, b *entry) int {
		if (a.name == V1Alpha1) != (b.name == V1Alpha1) {
			return strings.Compare(b.name, a.name) // V1Alpha1 is lower case and would sort last, but must be first
		}
		return strings.Compare(a.name, b.name)
	})

	for i, a := range t.replacements {
		if e := t.find(V1Alpha1, a.path); e != nil {
			e.replacement = &t.replacements[i]
		}
	}
	return t
}

func parseEntry(columns []string) *entry {
	e := &entry{name: columns[1], releases: parseReleaseRanges(columns[2]), deprecated: -1, talosHint: columns[5], required: columns[6] != "", values: splitValues(columns[7]), examples: splitValues(columns[9])}
	for text := range strings.SplitSeq(columns[3], "|") {
		ranges, rest, _ := strings.Cut(text, " ")
		typ, values, _ := strings.Cut(rest, "=")
		f := fieldType{releases: parseReleaseRanges(ranges)}
		f.typ, f.rejectsNull = strings.CutSuffix(typ, "!")
		if values != "" {
			f.values = strings.Split(values, ",")
		}
		e.types = append(e.types, f)
	}
	if columns[4] != "" {
		e.deprecated = release(mustAtoi(columns[4]))
	}
	e.description = strings.ReplaceAll(columns[8], `\n`, "\n")
	return e
}

func splitValues(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, "\x1f")
}

func parseReleaseRanges(s string) []releaseRange {
	var out []releaseRange
	for part := range strings.SplitSeq(s, ",") {
		from, to, _ := strings.Cut(part, "-")
		out = append(out, releaseRange{release(mustAtoi(from)), release(mustAtoi(to))})
	}
	return out
}

func mustAtoi(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		panic("schema: talos.txt.gz: " + err.Error())
	}
	return n
}

func (t *table) findKind(name string) *entry {
	i := slices.IndexFunc(t.kinds, func(e *entry) bool { return e.name == name })
	if i < 0 {
		return nil
	}
	return t.kinds[i]
}

// child returns the child named by a field name, "[]" or "*", or nil.
func (e *entry) child(name string) *entry {
	for _, c := range e.children {
		if c.name == name {
			return c
		}
	}
	return nil
}

func (e *entry) existsIn(r release) bool { return inRanges(e.releases, r) }

func inRanges(ranges []releaseRange, r release) bool {
	return slices.ContainsFunc(ranges, func(s releaseRange) bool { return s.from <= r && r <= s.to })
}

// typeIn returns the entry's type in a release. If the release lacks the entry, it returns the oldest or newest type.
func (e *entry) typeIn(r release) fieldType {
	for _, f := range e.types {
		if inRanges(f.releases, r) {
			return f
		}
	}
	if r < e.releases[0].from {
		return e.types[0]
	}
	return e.types[len(e.types)-1]
}
