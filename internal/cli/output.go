package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// show is like Print, but also handles lists, --watch and commands with several names.
func (p *program) show(v any, render func(t *term.Table)) error {
	switch {
	case p.watch != nil:
		return p.showChanges(v, render)
	case p.collected != nil:
		p.collected.Items = append(p.collected.Items, v)
		return nil
	case p.Output == "table" && isList(p.cmd):
		return p.PrintList(render)
	}
	return p.Print(v, render)
}

// noteIfNoMatch is like NoteIfEmpty for a list whose flags are filters. If any is given, it names them instead of the hint,
// because records may well exist.
func (p *program) noteIfNoMatch(count int, what, hint string) {
	if filters := p.givenFilters(); len(filters) > 0 {
		what, hint = what+" match "+strings.Join(filters, " and "), ""
	}
	p.NoteIfEmpty(count, what, hint)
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
	if p.Output != "table" || p.watch != nil || len(l.Items) < cmp.Or(limit, defaultPageSize) {
		return nil
	}
	last := id(l.Items[len(l.Items)-1])
	more, err := next(last)
	if len(more.Items) > 0 {
		p.Notef("for older entries: --before %s", last)
	}
	return err
}

func yesOrEmpty(b bool) string {
	if b {
		return "yes"
	}
	return ""
}
