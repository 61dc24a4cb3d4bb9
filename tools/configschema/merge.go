package main

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// merger merges the trees of all releases.
type merger struct {
	releases []string
	roots    []*mergedNode
}

// mergedNode is a node with its history across releases. A field whose type changed has one variant per type.
type mergedNode struct {
	name            string
	seen            []releaseSpan
	variants        []typeVariant
	deprecatedSince int // index of the first such release, or -1
	instead         string
	docComment
	children []*mergedNode
}

type releaseSpan struct{ from, to int }

type typeVariant struct {
	typ     string
	values  []string
	pointer bool
	seen    []releaseSpan
}

func newMerger(releases []string) *merger { return &merger{releases: releases} }

func (m *merger) add(release int, roots []*node) {
	m.roots = m.mergeAll(m.roots, release, roots)
}

func (m *merger) mergeAll(into []*mergedNode, release int, nodes []*node) []*mergedNode {
	for _, n := range nodes {
		i := slices.IndexFunc(into, func(c *mergedNode) bool { return c.name == n.name })
		if i < 0 {
			into = append(into, &mergedNode{name: n.name, deprecatedSince: -1})
			i = len(into) - 1
		}
		m.merge(into[i], release, n)
	}
	return into
}

func (m *merger) merge(to *mergedNode, release int, n *node) {
	if len(to.seen) > 0 && to.seen[len(to.seen)-1].to == release {
		return // a key appears twice in one struct; the outer one wins
	}
	to.seen = extendSpans(to.seen, release)
	i := slices.IndexFunc(to.variants, func(f typeVariant) bool {
		return f.typ == n.typ && slices.Equal(f.values, n.values) && f.pointer == n.pointer
	})
	if i < 0 {
		to.variants = append(to.variants, typeVariant{typ: n.typ, values: n.values, pointer: n.pointer})
		i = len(to.variants) - 1
	}
	to.variants[i].seen = extendSpans(to.variants[i].seen, release)
	if n.deprecated != "" {
		if to.deprecatedSince < 0 {
			to.deprecatedSince = release
		}
		to.instead = n.deprecated
	}
	if n.description != "" {
		to.description = n.description
	}
	if len(n.examples) > 0 {
		to.examples = n.examples
	}
	if len(n.documentedValues) > 0 {
		to.documentedValues = n.documentedValues
	}
	to.required = n.required
	to.children = m.mergeAll(to.children, release, n.children)
}

func extendSpans(spans []releaseSpan, release int) []releaseSpan {
	if last := len(spans) - 1; last >= 0 && spans[last].to == release-1 {
		spans[last].to = release
		return spans
	}
	return append(spans, releaseSpan{release, release})
}

// write writes the table: a line with all releases, then a line per node with the tab-separated columns depth, name, spans,
// variants, deprecated since, instead, required, documented values, description and examples.
func (m *merger) write(w io.Writer) error {
	b := bufio.NewWriter(w)
	fmt.Fprintln(b, strings.Join(m.releases, " "))
	for _, r := range m.roots {
		m.writeNode(b, 0, r)
	}
	return b.Flush()
}

func (m *merger) writeNode(b *bufio.Writer, depth int, n *mergedNode) {
	forms := make([]string, len(n.variants))
	for i, f := range n.variants {
		typ := f.typ
		if f.pointer {
			typ += "!"
		}
		forms[i] = m.formatSpans(f.seen) + " " + typ + "=" + strings.Join(f.values, ",")
	}
	deprecated, required := "", ""
	if n.deprecatedSince >= 0 {
		deprecated = strconv.Itoa(n.deprecatedSince)
	}
	if n.required {
		required = "required"
	}
	columns := []string{
		strconv.Itoa(depth), n.name, m.formatSpans(n.seen), strings.Join(forms, "|"), deprecated, n.instead, required,
		strings.Join(n.documentedValues, "\x1f"), n.description, strings.Join(n.examples, "\x1f"),
	}
	for i, c := range columns {
		c = strings.ReplaceAll(c, "\t", " ")
		columns[i] = strings.ReplaceAll(c, "\n", `\n`)
	}
	fmt.Fprintln(b, strings.TrimRight(strings.Join(columns, "\t"), "\t"))
	for _, c := range n.children {
		m.writeNode(b, depth+1, c)
	}
}

// formatSpans formats release indexes, like 0-75 or 10-20,25-75.
func (m *merger) formatSpans(spans []releaseSpan) string {
	out := make([]string, len(spans))
	for i, s := range spans {
		out[i] = fmt.Sprintf("%d-%d", s.from, s.to)
	}
	return strings.Join(out, ",")
}
