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
	return p.newGroupCommand("alert-channel", "Alert channels: chat, e-mail, ntfy, webhook", `Alert channels get a message when a problem begins and when it ends: unhealthy clusters, operations that ask or have
stopped, accounts that cannot be read. Similar problems share a line.`,
		p.notifierAdd(), notifierList.build(p), p.notifierUpdate(), p.notifierTest(), notifierRemove.build(p))
}

func (p *program) notifierAdd() *cobra.Command {
	var n client.NewNotifier
	cmd := &cobra.Command{
		Use: "add NAME --kind KIND", Short: "Add an alert channel, after a test message",
		Long: `Send a test message, and add the alert channel if it is accepted. The address of a chat's webhook is a secret: leave out
--address, and the command asks for it.`,
		Example: `  talos-manager alert-channel add ops --kind slack
  talos-manager alert-channel add anna --kind email --address anna@example.com --urgent-only
  talos-manager alert-channel add phone --kind ntfy --address https://ntfy.sh/TOPIC --quiet 'daily 22:00-07:00' --time-zone Europe/Berlin`,
		Args: expectArgs("NAME"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			n.Name = args[0]
			readStructFlags(p.cmd.Flags(), &n)
			if n.Address == "" {
				if n.Address, err = p.readSecret(ctx, "address-stdin", "address of the alert channel"); err != nil {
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
	Short:   "List the alert channels",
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
		Use: "update NOTIFIER", Short: "Change an alert channel; a new address is tested first",
		Example: `  talos-manager alert-channel update phone --quiet 'daily 23:00-06:00'
  talos-manager alert-channel update ops --address-stdin < address
  talos-manager alert-channel update anna --urgent-only=false --quiet ''`,
		Args: expectArgs("NOTIFIER"), ValidArgsFunction: p.completeArgs(notifierNames, false),
	}
	f := cmd.Flags()
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		u := requestFromFlags[client.NotifierUpdate](cmd)
		if stdin {
			address, err := p.readSecret(ctx, "address-stdin", "address of the alert channel")
			if err != nil {
				return err
			}
			u.Address = &address
		}
		if u == (client.NotifierUpdate{}) {
			return &term.UsageError{Text: "alert-channel update: no change is given", Hint: cmd.UseLine()}
		}
		n, err := c.UpdateNotifier(ctx, args[0], u)
		if err != nil {
			return err
		}
		return notifierList.showOne(p, n)
	})
	f.String("name", "", "another name")
	addStructFlags(cmd, client.NotifierUpdate{})
	f.BoolVar(&stdin, "address-stdin", false, "read the address from stdin")
	markInputFlags(f, "address")
	cmd.MarkFlagsMutuallyExclusive("address", "address-stdin")
	return cmd
}

func (p *program) notifierTest() *cobra.Command {
	return &cobra.Command{
		Use: "test NOTIFIER", Short: "Send a test message to an alert channel", Example: "  talos-manager alert-channel test ops", Args: expectArgs("NOTIFIER"),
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
	Use:     "remove NOTIFIER",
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
