package term

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// PrintList prints a list in the format that the flags ask for.
func (tm *Terminal) PrintList(render func(t *Table)) error {
	rows, _, err := tm.RenderList(render, tm.Now())
	if err != nil || len(rows) == 0 {
		return err
	}
	lines := AlignRows(rows, tm.TableWidth())
	if tm.Format.NoHeaders {
		lines = lines[1:]
	}
	_, err = io.WriteString(tm.Out, strings.Join(lines, ""))
	return err
}

// RenderList returns the rows of a list with the chosen columns, header first, and the name of each row's record.
func (tm *Terminal) RenderList(render func(t *Table), now time.Time) (rows [][]string, names []string, err error) {
	t := tm.ResultTable(now)
	render(t)
	rows, names = t.rows, t.rowNames()
	switch {
	case len(rows) == 0:
	case tm.Format.OnlyNames:
		for i, name := range names {
			rows[i] = []string{name}
		}
	case len(tm.Format.Columns) > 0:
		rows, err = selectColumns(rows, tm.Format.Columns)
	}
	return rows, names, err
}

// Name sets what -o name prints for the last row: the word that other commands take for its record.
func (t *Table) Name(name string) {
	if t.names == nil {
		t.names = map[int]string{}
	}
	t.names[len(t.rows)-1] = cmp.Or(strings.ReplaceAll(StripControlChars(name), "\n", " "), "-")
}

// rowNames returns a name for each row. Unless Name has set it, it is in the column NAME, or else in the first that is not NODE.
func (t *Table) rowNames() (names []string) {
	for i, row := range t.rows {
		name, ok := t.names[i]
		if !ok {
			header := t.rows[0]
			column := slices.Index(header, "NAME")
			if column < 0 {
				column = slices.IndexFunc(header, func(title string) bool { return title != "NODE" })
			}
			name = row[column]
		}
		names = append(names, name)
	}
	return names
}

func selectColumns(rows [][]string, columns []string) ([][]string, error) {
	titles := slices.Concat(rows[0], displayHeader(rows[0])) // both forms are keys
	keys, count := lists.Map(titles, columnKey), len(rows[0])
	selected := make([][]string, len(rows))
	for _, column := range columns {
		i := slices.Index(keys, columnKey(column))
		if i < 0 {
			return nil, &UsageError{Text: fmt.Sprintf("--output: unknown column %q", column), Hint: "choose from " + strings.Join(keys[count:], ", ")}
		}
		selected[0] = append(selected[0], titles[i])
		for n := 1; n < len(rows); n++ {
			selected[n] = append(selected[n], rows[n][i%count])
		}
	}
	return selected, nil
}

// columnKey returns the word for a column in -o columns. For "LAST EVENT" it is last_event, and for "TIME (UTC)" it is time.
func columnKey(title string) string {
	title, _, _ = strings.Cut(title, " (")
	return strings.NewReplacer(" ", "_", "-", "_", "/", "_").Replace(strings.ToLower(strings.TrimSpace(title)))
}
