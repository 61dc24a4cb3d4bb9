package term

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Table builds human-readable output: aligned rows, fields and blocks.
type Table struct {
	*tableWriter
	Now    time.Time
	Wide   bool           // extra columns are wanted
	names  map[int]string // for -o name, by row
	header []string       // waits for the next row

	isForScripts bool // titles and values keep their released form
}

// NewTable returns a table that fits the width of w. The caller must flush it.
func NewTable(w io.Writer) *Table { return &Table{tableWriter: newTableWriter(w)} }

// Header sets the column titles. They are added with the next row, so an empty list prints nothing.
func (t *Table) Header(titles ...string) { t.header = titles }

// Row adds a row. An empty cell becomes a dash, and line breaks become spaces.
func (t *Table) Row(cells ...string) {
	if header := t.header; header != nil {
		t.header = nil
		t.Row(header...)
	}
	if len(t.rows) == 0 && !t.isForScripts {
		cells = displayHeader(cells)
	}
	for i, c := range cells {
		if c == "" {
			c = "-"
		}
		cells[i] = strings.ReplaceAll(StripControlChars(c), "\n", " ")
	}
	t.rows = append(t.rows, cells)
}

// Field adds a "name: value" line, unless value is empty.
func (t *Table) Field(name, value string) {
	if value != "" {
		fmt.Fprintf(t, "%s:\t%s\n", name, StripControlChars(value))
	}
}

// Block adds indented text below a title, unless text is empty.
func (t *Table) Block(title, text string) {
	if text = strings.TrimRight(StripControlChars(text), "\n"); text != "" {
		fmt.Fprintf(t, "%s:\n  %s\n", title, strings.ReplaceAll(text, "\n", "\n  "))
	}
}

// Age formats the time since at, or returns "" for the zero time.
func (t *Table) Age(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return FormatDuration(t.Now.Sub(at))
}

// Ago formats a time as "5m ago (DATE TIME ZONE)", or returns "" for the zero time.
func (t *Table) Ago(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s ago (%s)", t.Age(at), at.Local().Format(LayoutWithZone))
}

// TimeHeader returns a column title with the local time zone.
func (t *Table) TimeHeader(title string) string { return title + " (" + localZoneName(t.Now) + ")" }
