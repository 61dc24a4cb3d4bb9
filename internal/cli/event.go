package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) eventCommand() *cobra.Command {
	var f client.EventFilter
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List events, newest first",
		Example: "  talos-manager event list\n  talos-manager event list --subject server --target worker-1", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Events(ctx, f)
			if err != nil {
				return err
			}
			if len(l.Items) == 0 {
				if hint := unknownTargetHint(ctx, c, f); hint != "" {
					p.NoteIfEmpty(0, "events", hint)
				} else {
					p.noteIfNoMatch(0, "events", "")
				}
			}
			err = p.show(l, func(t *term.Table) {
				t.Header(t.TimeHeader("TIME"), "BY", "WHAT", "TEXT")
				for _, e := range l.Items {
					t.Row(term.FormatLocalTime(e.At, t.Now, time.DateTime), e.Actor, e.Verb, e.Text)
					t.Name(e.ID)
				}
			})
			if err != nil {
				return err
			}
			return noteOlderRecords(p, l, f.Limit, func(e client.AuditEvent) string { return e.ID }, func(last string) (client.List[client.AuditEvent], error) {
				f.Before, f.Limit = last, 1
				return c.Events(ctx, f)
			})
		}),
	}
	fs := list.Flags()
	fs.StringVar(&f.Subject, "subject", "", "filter by subject: "+strings.Join(fleet.EventSubjects, ", "))
	fs.StringVar(&f.Target, "target", "", "filter by record ID, or by server, cluster or account name; with --subject rule, by rule name")
	fs.IntVar(&f.Limit, "limit", 50, "maximum number of events")
	fs.StringVar(&f.Before, "before", "", "only events before this ID")
	p.markServerFlag(list, "target", eventTarget)
	completeFlagValues(list, "subject", fleet.EventSubjects...)

	return p.newGroupCommand("event", "List events: user actions and detected changes", "", list)
}

// unknownTargetHint returns the manager's suggestion if the filter's target does not exist, or "".
func unknownTargetHint(ctx context.Context, c *client.Client, f client.EventFilter) string {
	var err error
	switch f.Subject {
	case "server":
		_, err = c.Server(ctx, f.Target)
	case "cluster":
		_, err = c.Cluster(ctx, f.Target)
	case "account":
		_, err = c.Account(ctx, f.Target)
	}
	return hintOf(err)
}
