package cli

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
)

func (p *program) auditCommand() *cobra.Command {
	return p.newGroupCommand("audit", "Search and export the audit log", "",
		p.auditListCommand(), auditShow.build(p), p.auditExportCommand())
}

func (p *program) auditListCommand() *cobra.Command {
	var flags auditFlags
	var limit int
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "Search the audit log, newest first",
		Example: "  talos-manager audit list --cluster prod --since 24h\n  talos-manager audit list --user anna --result refused", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			f, err := flags.filter(p.Now())
			if err != nil {
				return err
			}
			l, err := c.AuditEntries(ctx, f, limit)
			if err != nil {
				return err
			}
			p.noteIfNoMatch(len(l.Items), "entries", "")
			if err := p.show(l, func(t *term.Table) { writeAuditRows(t, l.Items) }); err != nil {
				return err
			}
			return noteOlderRecords(p, l, limit, auditNumber, func(string) (client.List[client.AuditEntry], error) {
				f.Before = l.Items[len(l.Items)-1].Seq
				return c.AuditEntries(ctx, f, 1)
			})
		}),
	}
	flags.register(p, cmd)
	cmd.Flags().IntVar(&limit, "limit", 50, "maximum number of entries")
	return cmd
}

func auditNumber(e client.AuditEntry) string { return strconv.FormatInt(e.Seq, 10) }

func writeAuditRows(t *term.Table, entries []client.AuditEntry) {
	for i, e := range entries {
		header := []string{"NUMBER", t.TimeHeader("TIME"), "BY", "WHAT"}
		row := []string{auditNumber(e), term.FormatLocalTime(e.At, t.Now, term.LayoutToMinute), e.Person, e.Action}
		if t.Wide {
			header, row = append(header, "TOKEN", "WAY", "FROM", "CLUSTER"), append(row, e.Token, e.Way, e.Address, e.Cluster)
		}
		text := e.Text
		if len(e.Options) > 0 {
			text += " (" + audit.FormatOptions(e) + ")"
		}
		if e.Outcome != "" {
			text = e.Outcome + ": " + text
		}
		if e.Mark != "" {
			text = "[" + e.Mark + "] " + text
		}
		if e.Result != "done" {
			text = e.Result + ": " + text
		}

		if i == 0 {
			t.Row(append(header, "TEXT")...)
		}
		t.Row(append(row, text)...)
		t.Name(auditNumber(e))
	}
}

var auditShow = showCommand[client.AuditEntry]{
	Use:     "show NUMBER",
	Short:   "Show an entry, with old and new values",
	Example: "  talos-manager audit show 42",
	Get: func(c *client.Client, ctx context.Context, number string) (client.AuditEntry, error) {
		seq, err := strconv.ParseInt(number, 10, 64)
		if err != nil || seq < 1 {
			return client.AuditEntry{}, fleet.Errorf(fleet.Invalid, "%q is not an entry number", number)
		}
		return c.AuditEntry(ctx, seq)
	},
	Write: writeAuditEntry,
}

func writeAuditEntry(t *term.Table, e client.AuditEntry) {
	for _, f := range [][2]string{
		{"Number", auditNumber(e)},
		{"Time", t.Ago(e.At)},
		{"Action", e.Action},
		{"Result", e.Result},
		{"Text", e.Text},
		{"Operation", e.Operation},
		{"Outcome", e.Outcome},
		{"Options", audit.FormatOptions(e)},
		{"Mark", e.Mark},
		{"Object", strings.TrimSpace(e.Kind + " " + cmp.Or(e.Object, e.ObjectID))},
		{"Cluster", e.Cluster},
		{"User", e.Person},
		{"Role", e.Role},
		{"Login", strings.TrimSpace(e.Login + " " + e.Token)},
		{"Address", e.Address},
		{"Source", e.Way},
		{"Client", e.Program},
		{"Request", e.Request},
	} {
		t.Field(f[0], strings.ReplaceAll(f[1], "\n", " ")) // a line break could pass for another field
	}

	var lines []string
	for _, c := range e.Changes {
		lines = append(lines, strings.ReplaceAll(c.Field, "\n", " "))
		lines = append(lines, prefixLines("  - ", c.Before)...)
		lines = append(lines, prefixLines("  + ", c.After)...)
	}
	t.Block("Changes", strings.Join(lines, "\n"))
}

func prefixLines(prefix, text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, prefix+strings.TrimSuffix(line, "\n"))
	}
	return lines
}

func (p *program) auditExportCommand() *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use: "export", Short: "Print the audit log as JSON lines, oldest first",
		Example: "  talos-manager audit export --since 2026-01-01 > audit.jsonl", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			f, err := flags.filter(p.Now())
			if err != nil {
				return err
			}
			return c.ExportAudit(ctx, f, p.Out)
		}),
	}
	flags.register(p, cmd)
	return cmd
}

// auditFlags holds the filters of the audit log.
type auditFlags struct {
	client.AuditFilter
	since, until string
}

func (f *auditFlags) register(p *program, cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.Person, "user", "", "filter by user or token")
	fs.StringVar(&f.Action, "action", "", "filter by action, such as rule.create, or by a prefix, such as rule.")
	fs.StringVar(&f.Cluster, "cluster", "", "filter by cluster, including deleted clusters")
	fs.StringVar(&f.Way, "source", "", "filter by source: page, api, command, kubeconfig or manager")
	fs.StringVar(&f.Result, "result", "", "filter by result: done, refused, failed or unknown")
	fs.StringVar(&f.Search, "search", "", "search the text, object, address, request, operation, options, mark and changes")
	fs.StringVar(&f.since, "since", "", "start time: 24h, 2d, 2026-03-01 or 2026-03-01T14:00:00Z")
	fs.StringVar(&f.until, "until", "", "end time, in the same format as --since")
	fs.Int64Var(&f.Before, "before", 0, "only entries before this number")
	fs.Int64Var(&f.After, "after", 0, "only entries after this number")
	p.completeFlag(cmd, "cluster", clusterNames)
	completeFlagValues(cmd, "source", "page", "api", "command", "kubeconfig", "manager")
	completeFlagValues(cmd, "result", "done", "refused", "failed", "unknown")
}

func (f *auditFlags) filter(now time.Time) (filter client.AuditFilter, err error) {
	filter = f.AuditFilter
	if filter.Since, err = parsePastTime("since", f.since, now); err != nil {
		return filter, err
	}
	filter.Until, err = parsePastTime("until", f.until, now)
	return filter, err
}

// parsePastTime is parseTimeFlag as audit was released: with negative durations, and another exit code.
func parsePastTime(flag, text string, now time.Time) (time.Time, error) {
	if age, err := fleet.ParseSpan(text); err == nil {
		return now.Add(-age), nil
	}
	at, err := parseTimeFlag(flag, text, now)
	if usage, ok := errors.AsType[*term.UsageError](err); ok {
		return at, fleet.Errorf(fleet.Invalid, "%s", usage.Text).WithHint("%s", usage.Hint)
	}
	return at, err
}
