package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) logCommand() *cobra.Command {
	return p.newGroupCommand("log", "Search stored node logs", `Search the service and kernel logs of nodes. The manager stores them if it runs with --node-logs-listen and
the machine configs send logs to it: see the manager-logs recipe and docs/guides/logs.md.`, p.logSearch(), p.logStatus())
}

// maxLogLines is the manager's limit per request.
const maxLogLines = 10000

func (p *program) logSearch() *cobra.Command {
	var f client.NodeLogFilter
	var since, until string
	var follow bool
	cmd := &cobra.Command{
		Use: "search [TEXT]", Short: "Search or follow node logs",
		Long: `Print the most recent log lines, newest last. TEXT matches a line's message and fields, and is
case-sensitive if it contains uppercase letters. --follow streams new lines, as JSON lines with -o json.`,
		Example: `  talos-manager log search 'back-off' --since 1h
  talos-manager log search --nodes worker-1 --service kubelet,kernel --follow
  talos-manager log search --regexp 'took \d{3,}ms' --level warn -o json`,
		Args: expectArgs("[TEXT]"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			if len(args) > 0 {
				f.Text = args[0]
			}
			if f.Since, err = parseTimeFlag("since", since, p.Now()); err != nil {
				return err
			}
			if f.Until, err = parseTimeFlag("until", until, p.Now()); err != nil {
				return err
			}
			if follow {
				return p.followNodeLogs(ctx, c, f)
			}
			l, err := c.NodeLog(ctx, f)
			if err != nil {
				return err
			}
			p.noteIfNoMatch(len(l.Items), "lines", "")
			if l.More && p.Output == "table" {
				more := ""
				if f.Limit < maxLogLines {
					more = fmt.Sprintf("--limit %d, or ", min(10*max(f.Limit, 100), maxLogLines))
				}
				p.Notef("for older lines: %s--before '%s'", more, l.Items[0].ID)
			}
			p.NoteTimeZone(len(l.Items))
			return p.show(l, func(t *term.Table) {
				for _, line := range l.Items {
					fmt.Fprintln(p.Out, formatNodeLogLine(line, t.Now))
				}
			})
		}),
	}
	fs := cmd.Flags()
	fs.StringSliceVarP(&f.Nodes, "nodes", "n", nil, "filter by servers, comma-separated")
	fs.StringSliceVar(&f.Services, "service", nil, "filter by services: kubelet, etcd, kernel, …")
	fs.StringVar(&since, "since", "", "start time: 10m, 1h or 2d ago, or '2027-01-31 13:00:00'")
	fs.StringVar(&until, "until", "", "end time, in the same format as --since")
	fs.StringVar(&f.Regexp, "regexp", "", "only lines that match this regular expression (RE2)")
	fs.StringVar(&f.Level, "level", "", "minimum level: debug, info, warn or error")
	fs.IntVar(&f.Limit, "limit", 200, fmt.Sprintf("maximum number of lines, up to %d", maxLogLines))
	fs.StringVar(&f.Before, "before", "", "only lines before this ID")
	fs.BoolVarP(&follow, "follow", "f", false, "stream new lines")
	completeFlagValues(cmd, "level", "debug", "info", "warn", "error")
	p.markServerFlag(cmd, "nodes", anyServer)
	must(cmd.RegisterFlagCompletionFunc("service", p.completeLoggedServices))
	return cmd
}

// parseTimeFlag parses a duration before now, or a date with an optional time of day.
func parseTimeFlag(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, form := range []string{time.RFC3339Nano, time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04:05", time.DateOnly} {
		if at, err := time.ParseInLocation(form, text, time.Local); err == nil {
			return at, nil
		}
	}
	ago, err := fleet.ParseSpan(text)
	if err != nil || ago < 0 {
		return time.Time{}, &term.UsageError{Text: fmt.Sprintf("--%s: %q is not a time", flag, text), Hint: "use 10m, 1h, 2d, or a time such as '2027-01-31 13:00:00'"}
	}
	return now.Add(-ago), nil
}

func formatNodeLogLine(l client.NodeLine, now time.Time) string {
	text := term.FormatLocalTime(l.At, now, "2006-01-02 15:04:05.000") + "  " + term.RefName(&l.Node) + "  " + cmp.Or(l.Service, "-") + ": " + progress.LevelPrefix(l.Level) +
		strings.ReplaceAll(strings.TrimRight(l.Text, "\n"), "\n", "\n  ")
	if l.Service != "kernel" {
		for _, k := range slices.Sorted(maps.Keys(l.Fields)) {
			value, plain := l.Fields[k].(string)
			if !plain || strings.ContainsAny(value, " \"\n") {
				quoted, _ := json.Marshal(l.Fields[k]) // it was decoded from JSON
				value = string(quoted)
			}
			text += " " + k + "=" + value
		}
	}
	return term.StripControlChars(text)
}

// followNodeLogs prints lines as they arrive. Gaps are reported on stderr.
func (p *program) followNodeLogs(ctx context.Context, c *client.Client, f client.NodeLogFilter) error {
	p.NoteTimeZone(1)
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	err := c.FollowNodeLog(ctx, f, func(n client.NodeLogNews) {
		switch {
		case n.Lost != nil:
			p.Notef("connection lost, reconnecting: %v", n.Lost)
		case n.Missed > 0:
			p.Notef("%d lines arrived too fast to display: narrow the search with --nodes, --service or --level", n.Missed)
		case p.Output != "table":
			if err := p.PrintStreamed(n.Line); err != nil {
				stop(err)
			}
		default:
			fmt.Fprintln(p.Out, formatNodeLogLine(*n.Line, p.Now()))
		}
	})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (p *program) logStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show which nodes have stored logs, and how many lines were lost", Example: "  talos-manager log status", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			s, err := c.NodeLogStatus(ctx)
			if err != nil {
				return err
			}
			return p.show(s, func(t *term.Table) { writeLogStatus(t, s) })
		}),
	}
}

func writeLogStatus(t *term.Table, s client.NodeLogStatus) {
	t.Field("connections", fmt.Sprint(s.Connections))
	t.Field("lines since startup", fmt.Sprintf("%d received, %d stored", s.Received, s.Kept))
	if s.Lost > 0 {
		t.Field("lost", fmt.Sprintf("%d: %s", s.Lost, s.LostWhy))
	}
	if s.Dropped != nil {
		t.Field("kernel packet drops", fmt.Sprint(*s.Dropped))
	}
	if f := s.Forward; f != nil {
		t.Field("forwarded", fmt.Sprintf("%d lines to %s, %d lost", f.Sent, f.To, f.Lost))
		t.Field("forwarding error", f.Problem)
	}
	t.Field("on disk", fmt.Sprintf("%s of %s", fleet.FormatBytes(s.Bytes), fleet.FormatBytes(s.MaxBytes)))
	t.Field("oldest line", t.Ago(s.Oldest))
	for i, n := range s.Nodes {
		if i == 0 {
			fmt.Fprintln(t)
			t.Row("NODE", "SIZE", "LAST LINE")
		}
		t.Row(term.RefName(&n.Node), fleet.FormatBytes(n.Bytes), t.Age(n.Last))
	}
	for i, x := range s.Strangers {
		if i == 0 {
			fmt.Fprintln(t)
			fmt.Fprintf(t, "%d lines from unknown addresses were rejected. If these addresses are yours, add them to --node-logs-from.\n", s.Refused)
			t.Row("ADDRESS", "REPORTED NAME", "LINES", "LAST LINE")
		}
		t.Row(x.Address, x.Name, fmt.Sprint(x.Lines), t.Age(x.Last))
	}
}
