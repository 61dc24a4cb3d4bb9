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
		Use: "override-uuid SERVER UUID", Short: "Override the UUID that Talos uses after the next install",
		Long: `Override the mainboard UUID for the next install; none removes the override. The server is not changed until
then. "server install --override-uuid" generates a random UUID if the mainboard's is unusable.`,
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
		Use: "recover-uuid SERVER", Short: "Restore a node's UUID after a mainboard swap",
		Long: `Restore a node's UUID after a mainboard swap. With a different UUID, Talos cannot unlock its encrypted
disks. The manager boots the rescue system, writes the old UUID to META, and boots the node again. Nothing else on the
disk changes.`,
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
