package cli

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

const watchInterval = 2 * time.Second

// listWatch remembers what --watch has printed.
type listWatch struct {
	began   time.Time
	started bool // the list has been fetched once
	header  string
	rows    map[string]string // names, by the text of the row
	data    string            // the output in formats other than table
}

// watchList runs a list until ctx ends. Once the list has been shown, it outlasts errors such as a restart of the manager.
func (p *program) watchList(ctx context.Context, list func() error) error {
	notes := &repeatFilter{w: p.Err}
	p.watch, p.Err = &listWatch{began: p.Now()}, notes
	defer func() { p.watch, p.Err = nil, notes.w }()

	for {
		err := list()
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // somebody has seen enough
		case err != nil && (!p.watch.started || clierr.HasKind(err, client.Unauthorized) || exitCode(err) == 2):
			return err
		}
		p.reportError(ctx, err)
		notes.nextRound()

		if !wait.Sleep(ctx, watchInterval) {
			return nil
		}
	}
}

// showChanges prints the rows that are new or have changed since the last call. Other formats are printed whole if they change.
func (p *program) showChanges(v any, render func(t *term.Table)) error {
	w := p.watch
	w.started = true
	if p.Output != "table" {
		data, err := p.FormatData(v)
		if err != nil || data == w.data {
			return err
		}
		w.data = data
		return p.PrintStreamed(v)
	}

	rows, names, err := p.RenderList(render, p.Now())
	if err != nil {
		return err
	}
	timeless, _, _ := p.RenderList(render, w.began) // a row that has only grown older has not changed
	lines := term.AlignRows(rows, p.TableWidth())
	changed, current := "", map[string]string{}
	for i := 1; i < len(rows); i++ {
		text := strings.Join(timeless[i], "\t")
		if _, known := w.rows[text]; !known {
			changed += lines[i]
		}
		current[text] = names[i]
	}

	// A terminal gets the header again if the columns have moved.
	if changed != "" && !p.Format.NoHeaders && (w.header == "" || w.header != lines[0] && term.Width(p.Out) > 0) {
		w.header, changed = lines[0], lines[0]+changed
	}
	_, err = io.WriteString(p.Out, changed)
	p.noteRemovedRows(w.rows, current)
	w.rows = current
	return err
}

func (p *program) noteRemovedRows(before, now map[string]string) {
	if limit, _ := p.cmd.Flags().GetInt("limit"); limit > 0 && len(now) >= limit {
		return // newer rows have taken their place
	}
	listed := slices.Sorted(maps.Values(now))
	for _, name := range slices.Sorted(maps.Values(before)) {
		if _, ok := slices.BinarySearch(listed, name); !ok {
			p.Notef("%s is no longer listed", name)
		}
	}
}

// repeatFilter drops the notes and errors that the previous round of a watch had, too.
type repeatFilter struct {
	w                 io.Writer
	previous, current []string
}

func (f *repeatFilter) Write(text []byte) (int, error) {
	f.current = append(f.current, string(text))
	if slices.Contains(f.previous, string(text)) {
		return len(text), nil
	}
	return f.w.Write(text)
}

func (f *repeatFilter) nextRound() { f.previous, f.current = f.current, nil }
