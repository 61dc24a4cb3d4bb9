package cli

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) serverOverrideUUID() *cobra.Command {
	return &cobra.Command{
		Use: "override-uuid SERVER UUID", Short: "Set the UUID that the next install gives to Talos",
		Long: `Set the UUID that the next install gives to Talos instead of the board's UUID; none restores the board's UUID. The machine
does not change now. "server install --override-uuid" makes a random one if the UUID of the board is not usable.`,
		Example: "  talos-manager server override-uuid worker-7 5d3c1d7c-3a0f-4b5e-9c1e-0f6a2f2f8a11\n  talos-manager server override-uuid worker-7 none",
		Args:    expectArgs("SERVER", "UUID"), ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			uuid := args[1]
			if uuid == "none" {
				uuid = ""
			}
			s, err := c.ChangeServer(ctx, args[0], client.ServerChange{UUID: &uuid})
			if err != nil {
				return err
			}
			p.Notef("the next install of server %s gives Talos the UUID %s", s.Name, cmp.Or(s.UUIDOverride, "of its board"))
			return p.show(s, func(*term.Table) {})
		}),
	}
}

func (p *program) serverRecoverUUID() *cobra.Command {
	w := waitFlags{single: true}
	var r client.UUIDRecovery
	cmd := &cobra.Command{
		Use: "recover-uuid SERVER", Short: "Restore the UUID of a node after a mainboard swap",
		Long: `Restore the old UUID of a node after a mainboard swap. With another UUID, Talos cannot open the disks that it encrypted. The
server boots into the rescue system, META on its disk gets the old UUID, and the node boots again. Nothing else on the disk
changes.`,
		Example: "  talos-manager server recover-uuid worker-7 --wait", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			return p.startOperations(ctx, c, servers, w, func(ctx context.Context, ref string) (client.Operation, error) { return c.RecoverUUID(ctx, ref, r) })
		}),
	}
	cmd.Flags().StringVar(&r.UUID, "uuid", "", "UUID to restore; the default is the last UUID that Talos ran with")
	w.addFlags(cmd)
	return cmd
}
