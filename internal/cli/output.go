package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
)

// show prints v as JSON or YAML or through jsonpath, or calls render for the table format.
func (p *program) show(v any, render func(t *table)) error {
	switch {
	case p.watch != nil:
		return p.showChanges(v, render)
	case p.collected != nil:
		p.collected.Items = append(p.collected.Items, v)
		return nil
	case p.output != "table":
		return p.printData(v)
	case isList(p.cmd):
		return p.showList(render)
	}
	t := p.newTable(p.now())
	render(t)
	return t.w.Flush()
}

func (p *program) newTable(now time.Time) *table {
	w := newTableWriter(p.out)
	w.width = p.tableWidth()
	return &table{w: w, now: now, wide: p.format.wide}
}

// tableWidth returns the width that tables must fit into, or 0 if there is no limit.
func (p *program) tableWidth() int {
	if p.format.wide || p.format.onlyNames {
		return 0
	}
	return terminalWidth(p.out)
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// printYAML converts the JSON output, so both formats have the same fields in the same order.
func printYAML(w io.Writer, v any) error {
	var text bytes.Buffer
	if err := printJSON(&text, v); err != nil {
		return err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text.Bytes(), &doc); err != nil {
		return err
	}
	resetYAMLStyle(&doc)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return err
	}
	return enc.Close()
}

// resetYAMLStyle removes JSON's quotes and braces from a YAML tree.
func resetYAMLStyle(n *yaml.Node) {
	n.Style = 0
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "\n") {
		n.Style = yaml.LiteralStyle
	}
	for _, c := range n.Content {
		resetYAMLStyle(c)
	}
}

// table builds human-readable output: aligned rows, fields and blocks.
type table struct {
	w     *tableWriter
	now   time.Time
	wide  bool           // extra columns are wanted
	names map[int]string // for -o name, by row
}

// stripControlChars replaces characters that a terminal would interpret. The text may come from servers or other users.
func stripControlChars(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case r != '\n' && unicode.IsControl(r):
			return '?'
		}
		return r
	}, s)
}

// row adds a row. An empty cell becomes a dash, and line breaks become spaces.
func (t *table) row(cells ...string) {
	for i, c := range cells {
		if c == "" {
			c = "-"
		}
		cells[i] = strings.ReplaceAll(stripControlChars(c), "\n", " ")
	}
	t.w.rows = append(t.w.rows, cells)
}

// field adds a "name: value" line, unless value is empty.
func (t *table) field(name, value string) {
	if value != "" {
		fmt.Fprintf(t.w, "%s:\t%s\n", name, stripControlChars(value))
	}
}

// block adds indented text below a title, unless text is empty.
func (t *table) block(title, text string) {
	if text = strings.TrimRight(stripControlChars(text), "\n"); text != "" {
		fmt.Fprintf(t.w, "%s:\n  %s\n", title, strings.ReplaceAll(text, "\n", "\n  "))
	}
}

// age formats the time since at, or returns "" for the zero time.
func (t *table) age(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return formatDuration(t.now.Sub(at))
}

// ago formats a time as "5m ago (DATE TIME ZONE)", or returns "" for the zero time.
func (t *table) ago(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s ago (%s)", t.age(at), at.Local().Format(layoutWithZone))
}

// Times are local and name their zone, because the web page shows UTC. A single time has the zone next to it. A list names it
// once, in the column header or before the first line, and repeats it only for times across a daylight saving change.
const (
	layoutWithZone = time.DateTime + " MST"
	layoutToMinute = "2006-01-02 15:04"
)

func localZoneName(at time.Time) string { return at.Local().Format("MST") }

// timeHeader returns a column title with the local time zone.
func (t *table) timeHeader(title string) string { return title + " (" + localZoneName(t.now) + ")" }

// formatLocalTime formats a time in a list. It adds the zone only if that differs from the current one.
func formatLocalTime(at, now time.Time, layout string) string {
	text := at.Local().Format(layout)
	if z := localZoneName(at); z != localZoneName(now) {
		text += " " + z
	}
	return text
}

// noteTimeZone names the time zone on stderr before log lines are printed.
func (p *program) noteTimeZone(lineCount int) {
	if lineCount > 0 && p.output == "table" {
		p.notef("times are in %s", localZoneName(p.now()))
	}
}

// formatDuration formats a duration like kubectl, with at most two units.
func formatDuration(d time.Duration) string {
	d = max(d, 0).Truncate(time.Second)
	switch days := int(d.Hours()) / 24; {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 10*time.Minute:
		if text, whole := strings.CutSuffix(d.String(), "m0s"); whole {
			return text + "m"
		}
		return d.String()
	case d < 3*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	default:
		return fmt.Sprintf("%dd", days)
	}
}

// formatBytes formats a size in decimal units, as disks are sold.
func formatBytes(n int64) string {
	units := []string{"B", "kB", "MB", "GB", "TB"}
	f, i := float64(n), 0
	for f >= 1000 && i < len(units)-1 {
		f, i = f/1000, i+1
	}
	if f >= 100 || i == 0 {
		return fmt.Sprintf("%.0f %s", f, units[i])
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0") + " " + units[i]
}

// refName returns a reference's name, or else its ID. It returns "" for nil.
func refName(r *client.Ref) string {
	switch {
	case r == nil:
		return ""
	case r.Name == "":
		return r.ID
	}
	return r.Name
}

// noteIfEmpty prints "no WHAT" and a hint to stderr if a table has no rows.
func (p *program) noteIfEmpty(count int, what, hint string) {
	if count > 0 || p.output != "table" {
		return
	}
	fmt.Fprintf(p.err, "no %s\n", what)
	if hint != "" {
		fmt.Fprintf(p.err, "hint: %s\n", hint)
	}
}

// noteIfNoMatch is like noteIfEmpty for a list whose flags are filters. If any is given, it names them instead of the hint,
// because records may well exist.
func (p *program) noteIfNoMatch(count int, what, hint string) {
	if filters := p.givenFilters(); len(filters) > 0 {
		what, hint = what+" match "+strings.Join(filters, " and "), ""
	}
	p.noteIfEmpty(count, what, hint)
}

// givenFilters returns the flags on the command line that may hide records of a list.
func (p *program) givenFilters() (filters []string) {
	p.cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains([]string{"limit", "tail", "sort", "missing", "watch", "no-headers"}, f.Name) {
			filters = append(filters, "--"+f.Name)
		}
	})
	return filters
}

// defaultPageSize is the manager's default limit for lists without a total.
const defaultPageSize = 100

// noteOlderRecords prints a hint to stderr if a full page is followed by older records. next fetches the records before an ID.
func noteOlderRecords[T any](p *program, l client.List[T], limit int, id func(T) string, next func(last string) (client.List[T], error)) error {
	if p.output != "table" || p.watch != nil || len(l.Items) < cmp.Or(limit, defaultPageSize) {
		return nil
	}
	last := id(l.Items[len(l.Items)-1])
	more, err := next(last)
	if len(more.Items) > 0 {
		p.notef("there are older ones: --before %s", last)
	}
	return err
}

// notef prints a status line to stderr. Scripts should rely on the exit code instead.
func (p *program) notef(format string, args ...any) { fmt.Fprintf(p.err, format+"\n", args...) }

func yesOrEmpty(b bool) string {
	if b {
		return "yes"
	}
	return ""
}
