package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
)

// A list is a command that passes one table to show. It needs no code for its formats or for --watch.

// otherLists are the lists that are not named "list".
var otherLists = []string{
	"account budgets", "account leftovers", "cluster access remaining", "etcd alarms", "etcd members", "etcd snapshots", "layer drafts", "layer revisions",
	"node certificates", "node containers", "node disks", "node network", "node services", "node system", "schematic extensions", "schematic overlays",
	"server orders", "server types", "status",
}

// unrepeatableFlags make a list change or record something, which --watch would do again and again.
var unrepeatableFlags = []string{"delete", "disarm", "drop", "save", "secrets", "take-over"}

func isList(cmd *cobra.Command) bool {
	return cmd != nil && (cmd.Name() == "list" || slices.Contains(otherLists, strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")))
}

func (p *program) addListFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&p.format.noHeaders, "no-headers", false, "do not print the titles of the columns")
	watch := flags.BoolP("watch", "w", false, "keep running, and print the rows that change")
	for _, name := range unrepeatableFlags {
		if flags.Lookup(name) != nil {
			cmd.MarkFlagsMutuallyExclusive("watch", name)
		}
	}

	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*watch {
			return run(cmd, args)
		}
		return p.watchList(cmd.Context(), func() error { return run(cmd, args) })
	}
}

// listOrGet fetches the named records, or lists all if there are no names. v is for JSON. As in kubectl, it is the record itself
// if there is one name.
func listOrGet[T any](ctx context.Context, p *program, names []string, list func(context.Context) (client.List[T], error), get func(context.Context, string) (T, error)) (l client.List[T], v any, err error) {
	if len(names) == 0 {
		l, err = list(ctx)
		return l, l, err
	}
	if filters := p.givenFilters(); len(filters) > 0 {
		return l, nil, &usageError{text: fmt.Sprintf("%s: %s cannot be given with a name", p.cmd.CommandPath(), filters[0]), hint: "give names or filters"}
	}

	l.Items = make([]T, len(names))
	problems := make([]error, len(names))
	for i, name := range names {
		l.Items[i], problems[i] = get(ctx, name)
	}
	if len(names) == 1 {
		return l, l.Items[0], problems[0]
	}
	return l, l, errors.Join(problems...)
}

// showList prints a list in the format that the flags ask for.
func (p *program) showList(render func(t *table)) error {
	rows, _, err := p.renderList(render, p.now())
	if err != nil || len(rows) == 0 {
		return err
	}
	lines := alignRows(rows, p.tableWidth())
	if p.format.noHeaders {
		lines = lines[1:]
	}
	_, err = io.WriteString(p.out, strings.Join(lines, ""))
	return err
}

// renderList returns the rows of a list with the chosen columns, header first, and the name of each row's record.
func (p *program) renderList(render func(t *table), now time.Time) (rows [][]string, names []string, err error) {
	t := p.newTable(now)
	render(t)
	rows, names = t.w.rows, t.rowNames()
	switch {
	case len(rows) == 0:
	case p.format.onlyNames:
		rows = mapSlice(names, func(name string) []string { return []string{name} })
	case len(p.format.columns) > 0:
		rows, err = selectColumns(rows, p.format.columns)
	}
	return rows, names, err
}

// name sets what -o name prints for the last row: the word that other commands take for its record.
func (t *table) name(name string) {
	if t.names == nil {
		t.names = map[int]string{}
	}
	t.names[len(t.w.rows)-1] = cmp.Or(strings.ReplaceAll(stripControlChars(name), "\n", " "), "-")
}

// rowNames returns a name for each row. Unless name has set it, it is in the column NAME, or else in the first that is not NODE.
func (t *table) rowNames() (names []string) {
	for i, row := range t.w.rows {
		name, ok := t.names[i]
		if !ok {
			header := t.w.rows[0]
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
	keys := mapSlice(rows[0], columnKey)
	selected := make([][]string, len(rows))
	for _, column := range columns {
		i := slices.Index(keys, columnKey(column))
		if i < 0 {
			return nil, &usageError{text: fmt.Sprintf("--output: there is no column %q", column), hint: "choose from " + strings.Join(keys, ", ")}
		}
		for n, row := range rows {
			selected[n] = append(selected[n], row[i])
		}
	}
	return selected, nil
}

// columnKey returns the word for a column in -o columns. For "LAST EVENT" it is last_event, and for "TIME (UTC)" it is time.
func columnKey(title string) string {
	title, _, _ = strings.Cut(title, " (")
	return strings.NewReplacer(" ", "_", "-", "_").Replace(strings.ToLower(strings.TrimSpace(title)))
}
