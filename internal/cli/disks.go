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
		Use: "unlock-disks SERVER", Short: "Allow unlocking a server's encrypted disks from any address for a while",
		Long: `Allow unlocking a server's encrypted disks from any address for a while. If kms-listen is set, the manager unlocks disks
that have a kms key, but only for requests from the server's own addresses. A server behind a router, or with a new address, needs this for its next boot.`,
		Example: "  talos-manager server unlock-disks worker-1 --expires 30m", Args: expectArgs("SERVER"), ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			w, err := c.OpenDisks(ctx, args[0], duration)
			if err != nil {
				return err
			}
			p.Notef("the disks of %s may be opened from any address until %s", args[0], w.Until.Local().Format(term.LayoutWithZone))
			return nil
		}),
	}
	cmd.Flags().StringVar(&duration, "expires", "1h", "how long")
	return cmd
}
