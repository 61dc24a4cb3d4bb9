package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) accessRemaining() *cobra.Command {
	var filter client.RemainingAccessFilter
	cmd := &cobra.Command{
		Use: "remaining [CLUSTER]", Short: "List outstanding credentials, which outlive a removed user",
		Long: `List credentials that remain valid after a user or token is removed: long-lived kubeconfigs and
talosconfigs, and CA keys, which administrators and users with permission to read secrets could have copied. "cluster
rotate-ca" revokes both. It does not remove service account tokens, bindings or pods, and cannot replace the service
account key or the etcd CA: see docs/guides/security.md.

Former holders of read-only Talos certificates are also listed: they could read the join token and inline Secrets.`,
		Example: "  talos-manager cluster access remaining prod\n  talos-manager cluster access remaining --user anna",
		Args:    expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if len(args) > 0 {
				filter.Cluster = args[0]
			}
			l, err := c.RemainingAccess(ctx, filter)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "outstanding credentials valid for more than 30 minutes", "")
			if err := p.show(l, func(t *term.Table) { writeRemainingAccess(t, l.Items) }); err != nil || p.Output != "table" {
				return err
			}
			p.suggestRotation(slices.DeleteFunc(l.Items, func(a client.RemainingAccess) bool { // nothing has to end for those who are still here
				return a.Left.IsZero() && (filter.Person == "" || a.Through == client.ThroughKeys)
			}))
			return nil
		}),
	}
	cmd.Flags().StringVar(&filter.Person, "user", "", "filter by user, including removed users")
	return cmd
}

func writeRemainingAccess(t *term.Table, all []client.RemainingAccess) {
	t.Header("CLUSTER", "HOLDER", "OPENS", "UNTIL", "THROUGH")
	for _, a := range all {
		through, until := "a file: "+a.As, a.Until.Local().Format(time.DateOnly)
		switch {
		case a.Through == client.ThroughManifests:
			through, until = "manifests: was "+a.As+" until "+a.Left.Local().Format(time.DateOnly), "no expiry"
		case !a.Left.IsZero():
			through = "keys: was " + a.As + " until " + a.Left.Local().Format(time.DateOnly)
		case a.Through == client.ThroughKeys:
			through = "keys: is " + a.As
		}
		opens := strings.Join(a.Opens, ", ")
		if len(a.Opens) > 1 {
			opens = "both"
		}
		t.Row(a.Cluster, a.Holder, opens, until, through)
	}
}

// noteRemainingAccess tells on stderr what a removal has not ended. The removal has succeeded, so an error is only a warning.
func (p *program) noteRemainingAccess(ctx context.Context, c *client.Client, person string) {
	l, err := c.RemainingAccess(ctx, client.RemainingAccessFilter{Person: person})
	switch {
	case err != nil:
		p.Notef("warning: cannot list outstanding credentials: %v", err)
	case len(l.Items) == 0:
		p.Notef("their cluster access expires within 30 minutes")
	default:
		p.Notef("warning: these credentials may remain valid:")
		t := term.NewTable(p.Err)
		t.Width = p.TableWidth()
		writeRemainingAccess(t, l.Items)
		t.Flush() //nolint:errcheck // as for other notes
		p.suggestRotation(l.Items)
	}
}

// suggestRotation prints the command that ends the access, for each cluster.
func (p *program) suggestRotation(all []client.RemainingAccess) {
	rotatable := slices.DeleteFunc(slices.Clone(all), func(a client.RemainingAccess) bool { return a.Through == client.ThroughManifests })
	if len(rotatable) < len(all) {
		p.Notef("warning: manifests contain the join token and inline Secrets, which a CA rotation does not replace: see docs/guides/security.md")
	}
	for _, cluster := range slices.Compact(lists.Map(rotatable, func(a client.RemainingAccess) string { return a.Cluster })) {
		p.Notef("hint: to revoke them: %s", fleet.Command("cluster rotate-ca", cluster))
	}
}
