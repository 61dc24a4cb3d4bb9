package modernise

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
)

func (w *rewriter) buildResult() *Result {
	res := &Result{Changes: w.changes, Notes: w.notes, Schematic: w.schematic, Changed: w.hasChanges()}
	if !res.Changed {
		return res
	}
	slices.SortStableFunc(res.Changes, func(a, b client.FieldRewrite) int { return a.Line - b.Line })
	slices.SortStableFunc(res.Notes, func(a, b Note) int { return a.Line - b.Line })
	var all, planeDocs []string
	for _, d := range w.docs {
		all = append(all, w.formatDocument(d, len(all) == 0)...)
	}

	for _, d := range w.newDocs {
		if d.controlPlane {
			planeDocs = append(planeDocs, w.formatDocument(d, len(planeDocs) == 0)...)
			continue
		}
		all = append(all, w.formatDocument(d, len(all) == 0)...)
	}

	text, cp := strings.Join(all, ""), strings.Join(planeDocs, "")
	if lost := w.missingComments(text + cp); lost != "" {
		if text == "" && cp != "" {
			cp = lost + cp
		} else {
			text = lost + text
		}
	}
	res.Text, res.ControlPlane = w.vars.unmask(text), w.vars.unmask(cp)

	return res
}

// formatDocument returns the text of one document with its separator, or nil if the document is empty.
func (w *rewriter) formatDocument(d *document, first bool) []string {
	if d.root == nil && strings.TrimSpace(d.raw) == "" {
		return nil
	}
	text, err := d.encode()
	if err != nil { // cannot happen for nodes that were parsed
		return nil
	}
	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	separator := d.separator
	if separator == "" && !first {
		separator = "---\n"
	}
	if first && strings.TrimSpace(separator) == "---" {
		separator = ""
	}
	return []string{separator + text}
}

// missingComments returns the old patch's comments that text lacks, to put at its top.
func (w *rewriter) missingComments(text string) string {
	var out strings.Builder
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSpace(line))
	}
	for _, c := range w.src.commentLines() {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasSuffix(line, c) }) {
			out.WriteString(c)
			out.WriteByte('\n')
		}
	}
	return out.String()
}

// commentLines returns the distinct comment lines of the source.
func (p *parsedPatch) commentLines() []string {
	var out []string
	add := func(text string) {
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); line != "" && line != "#" && !slices.Contains(out, line) {
				out = append(out, line)
			}
		}
	}
	for _, c := range p.rawComments {
		add(c)
	}
	return out
}

// appendComments appends the comments of n and its descendants to into.
func appendComments(n *yaml.Node, into []string) []string {
	if n == nil {
		return into
	}
	for _, c := range []string{n.HeadComment, n.LineComment, n.FootComment} {
		if c != "" {
			into = append(into, c)
		}
	}
	for _, c := range n.Content {
		into = appendComments(c, into)
	}
	return into
}
