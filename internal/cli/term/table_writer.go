package term

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"
)

// tableWriter aligns text in columns. On a terminal it drops or wraps columns to fit, because wrapped rows are unreadable. A
// file or pipe gets every column.
type tableWriter struct {
	tab   *tabwriter.Writer
	Width int        // of the terminal; 0 if there is none
	rows  [][]string // of the pending table, header first
}

func newTableWriter(w io.Writer) *tableWriter {
	return &tableWriter{tab: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0), Width: Width(w)}
}

// Width returns the number of columns of w, or 0 if w is not a terminal.
func Width(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	if n, _, err := term.GetSize(int(f.Fd())); err == nil && n > 20 {
		return n
	}
	return 80
}

// Write ends the pending table and writes text below it.
func (w *tableWriter) Write(text []byte) (int, error) {
	w.flushRows()
	return w.tab.Write(text)
}

// Flush ends the pending table and writes all buffered output.
func (w *tableWriter) Flush() error {
	w.flushRows()
	return w.tab.Flush()
}

func (w *tableWriter) flushRows() {
	for _, r := range fitToWidth(w.rows, w.Width) {
		fmt.Fprintln(w.tab, strings.Join(r, "\t"))
	}
	w.rows = nil
}

// AlignRows fits a table to width, and returns the text of each row. A wrapped row has several lines.
func AlignRows(rows [][]string, width int) (texts []string) {
	var aligned strings.Builder
	w := newTableWriter(&aligned)
	w.rows, w.Width = rows, width
	_ = w.Flush() // a strings.Builder accepts every write

	fitted := fitToWidth(rows, width)
	for i, line := range slices.Collect(strings.Lines(aligned.String())) {
		if fitted[i][0] == "" { // it continues a wrapped row
			texts[len(texts)-1] += line
		} else {
			texts = append(texts, line)
		}
	}
	return texts
}

// droppableColumns are dropped in this order when a table is too wide. wrappableColumns are wrapped if they come last.
var (
	droppableColumns = []string{"ACCOUNT", "POWER", "BY", "BOOTSTRAPPED", "ATTEMPTS", "GROUP", "PRODUCT", "LOCATION", "MAC", "SERVER", "STEP", "AGE", "KUBELET", "KUBERNETES", "ADDRESS", "CLUSTER"}
	wrappableColumns = []string{"ACTIVITY", "DETAIL", "ERROR", "PROBLEM", "TEXT", "WAITS FOR", "REASON", "ROLES", "DESCRIPTION", "OPEN TO", "FROM -> TO"}
)

const (
	minWrapWidth   = 24 // how narrow a wrapped column may get before other columns are dropped
	tightWrapWidth = 12 // and when no more can be dropped
)

// fitToWidth shrinks a table: it drops empty columns, then droppable ones, and finally wraps the last column.
func fitToWidth(rows [][]string, width int) [][]string {
	if len(rows) < 2 || width == 0 || tableWidth(rows, false) <= width {
		return rows
	}
	rows = dropColumns(rows, func(i int) bool {
		return i > 0 && !slices.ContainsFunc(rows[1:], func(r []string) bool { return i < len(r) && r[i] != "-" })
	})
	for _, name := range droppableColumns {
		if tableWidth(rows, true) <= width {
			break
		}
		rows = dropColumns(rows, func(i int) bool { return i > 0 && rows[0][i] == name })
	}

	last := len(rows[0]) - 1
	if tableWidth(rows, false) <= width || !slices.Contains(wrappableColumns, rows[0][last]) {
		return rows
	}
	available := max(tightWrapWidth, width-tableWidth(dropColumns(rows, func(i int) bool { return i == last }), false)-2)
	var out [][]string
	for _, r := range rows {
		if len(r) <= last {
			out = append(out, r)
			continue
		}
		for i, line := range strings.Split(WrapText(r[last], available), "\n") {
			if i > 0 {
				r = make([]string, last+1)
			}
			out = append(out, append(slices.Clone(r[:last]), line))
		}
	}

	return out
}

func dropColumns(rows [][]string, drop func(column int) bool) [][]string {
	result := make([][]string, len(rows))
	for n, r := range rows {
		for i, cell := range r {
			if !drop(i) {
				result[n] = append(result[n], cell)
			}
		}
	}
	return result
}

// tableWidth returns a table's width. If wrapped is set, a wrappable last column counts as minWrapWidth at most.
func tableWidth(rows [][]string, wrapped bool) int {
	last, sum := len(rows[0])-1, 0
	for i, title := range rows[0] {
		widest := 0
		for _, r := range rows {
			if i < len(r) {
				widest = max(widest, utf8.RuneCountInString(r[i]))
			}
		}
		if wrapped && i == last && slices.Contains(wrappableColumns, title) {
			widest = min(widest, minWrapWidth)
		}
		sum += widest + 2
	}
	return sum - 2
}
