package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) notifierCommand() *cobra.Command {
	return p.newGroupCommand("alert-channel", "Manage alert channels: chat, email, ntfy, webhook", `Alert channels are notified when a problem starts and when it is resolved: unhealthy clusters, operations
that fail or need input, and accounts that cannot be synced. Similar problems are grouped.`,
		p.notifierAdd(), notifierList.build(p), p.notifierUpdate(), p.notifierTest(), notifierRemove.build(p))
}

func (p *program) notifierAdd() *cobra.Command {
	var n client.NewNotifier
	cmd := &cobra.Command{
		Use: "add NAME --kind KIND", Short: "Test and add an alert channel",
		Long: `Send a test message, and add the alert channel if it is accepted. A chat webhook URL is a secret: omit
--address to be prompted for it.`,
		Example: `  talos-manager alert-channel add ops --kind slack
  talos-manager alert-channel add anna --kind email --address anna@example.com --urgent-only
  talos-manager alert-channel add phone --kind ntfy --address https://ntfy.sh/TOPIC --quiet 'daily 22:00-07:00' --time-zone Europe/Berlin`,
		Args: expectArgs("NAME"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			n.Name = args[0]
			readStructFlags(p.cmd.Flags(), &n)
			if n.Address == "" {
				if n.Address, err = p.readSecret(ctx, "address-stdin", "alert channel address"); err != nil {
					return err
				}
			}
			added, err := c.AddNotifier(ctx, n)
			if err != nil {
				return err
			}
			p.Notef("alert channel %s added; it accepted a test message", added.Name)
			return notifierList.showOne(p, added)
		}),
	}
	f := cmd.Flags()
	f.StringVar(&n.Kind, "kind", "slack", "slack (also Mattermost, Rocket.Chat and Discord), email, ntfy or webhook")
	addStructFlags(cmd, client.NewNotifier{})
	f.Bool("address-stdin", false, "read the address from stdin")
	markInputFlags(f, "address")
	cmd.MarkFlagsMutuallyExclusive("address", "address-stdin")
	completeFlagValues(cmd, "kind", "slack", "email", "ntfy", "webhook")
	return cmd
}

var notifierList = listCommand[client.Notifier]{
	Use:     "list",
	Short:   "List alert channels",
	Example: "  talos-manager alert-channel list",
	List:    (*client.Client).Notifiers,
	Noun:    "alert channels",
	Hint:    "talos-manager alert-channel add NAME --kind slack",
	Write: func(t *term.Table, all []client.Notifier) {
		t.Header("NAME", "KIND", "ADDRESS", "QUIET", "PROBLEM")
		for _, n := range all {
			quiet := strings.Join(n.Quiet, ", ")
			if n.UrgentOnly {
				quiet = "urgent only"
			}
			t.Row(n.Name, n.Kind, n.Address, quiet, n.Problem)
		}
	},
}

func (p *program) notifierUpdate() *cobra.Command {
	var stdin bool
	cmd := &cobra.Command{
		Use: "update CHANNEL", Short: "Update an alert channel; a new address is tested first",
		Example: `  talos-manager alert-channel update phone --quiet 'daily 23:00-06:00'
  talos-manager alert-channel update ops --address-stdin < address
  talos-manager alert-channel update anna --urgent-only=false --quiet ''`,
		Args: expectArgs("CHANNEL"), ValidArgsFunction: p.completeArgs(notifierNames, false),
	}
	f := cmd.Flags()
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		u := requestFromFlags[client.NotifierUpdate](cmd)
		if stdin {
			address, err := p.readSecret(ctx, "address-stdin", "alert channel address")
			if err != nil {
				return err
			}
			u.Address = &address
		}
		if u == (client.NotifierUpdate{}) {
			return &term.UsageError{Text: "alert-channel update: no changes specified", Hint: cmd.UseLine()}
		}
		n, err := c.UpdateNotifier(ctx, args[0], u)
		if err != nil {
			return err
		}
		return notifierList.showOne(p, n)
	})
	f.String("name", "", "new name")
	addStructFlags(cmd, client.NotifierUpdate{})
	f.BoolVar(&stdin, "address-stdin", false, "read the address from stdin")
	markInputFlags(f, "address")
	cmd.MarkFlagsMutuallyExclusive("address", "address-stdin")
	return cmd
}

func (p *program) notifierTest() *cobra.Command {
	return &cobra.Command{
		Use: "test CHANNEL", Short: "Send a test message to an alert channel", Example: "  talos-manager alert-channel test ops", Args: expectArgs("CHANNEL"),
		ValidArgsFunction: p.completeArgs(notifierNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			n, err := c.TestNotifier(ctx, args[0])
			if err != nil {
				return err
			}
			p.Notef("alert channel %s accepted a test message", n.Name)
			return nil
		}),
	}
}

var notifierRemove = removeCommand{
	Use:     "remove CHANNEL",
	Short:   "Remove an alert channel",
	Example: "  talos-manager alert-channel remove ops",
	Names:   notifierNames,
	Remove:  (*client.Client).RemoveNotifier,
	Done:    "alert channel %s removed",
}

func notifierNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Notifiers(ctx)
	return lists.Map(l.Items, func(n client.Notifier) string { return n.Name }), err
}
