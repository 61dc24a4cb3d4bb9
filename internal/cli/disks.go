package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) serverOpenDisks() *cobra.Command {
	var duration string
	cmd := &cobra.Command{
		Use: "unlock-disks SERVER", Short: "Temporarily allow disk unlocking from any address",
		Long: `Temporarily allow a server to unlock its encrypted disks from any address. With kms-listen set, the manager
unlocks disks that have a kms key only for the server's known addresses. Use this before booting a server that is behind
NAT or has a new address.`,
		Example: "  talos-manager server unlock-disks worker-1 --expires 30m", Args: expectArgs("SERVER"), ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			w, err := c.OpenDisks(ctx, args[0], duration)
			if err != nil {
				return err
			}
			p.Notef("the disks of %s can be unlocked from any address until %s", args[0], w.Until.Local().Format(term.LayoutWithZone))
			return nil
		}),
	}
	cmd.Flags().StringVar(&duration, "expires", "1h", "how long to allow it")
	return cmd
}
