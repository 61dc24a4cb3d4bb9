package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) sealKeyCommand() *cobra.Command {
	change := &cobra.Command{
		Use: "change", Short: "Re-encrypt all secrets with a new key, without downtime",
		Long: `Re-encrypt all secrets with a new key while the manager is running.

With SQLite and a key file, the manager generates the new key and writes it to the file. Otherwise, configure both keys,
the new one first (NEW,OLD), and run this command: it encrypts with the first key.

All replicas must have the new key before any of them uses it. Configure OLD,NEW on all replicas, then NEW,OLD, and then
run this command. If the keys are in SEAL_KEY, restart all replicas after each change.

Earlier backups need the old key: keep it as long as you keep them.`,
		Example: "  talos-manager seal-key change", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			k, err := c.ChangeSealKey(ctx)
			if err != nil {
				return err
			}
			p.Notef("%d secrets are encrypted with the new key %s: keep a copy of %s elsewhere", k.Sealed, k.ID, k.Place)
			return p.show(k, func(t *term.Table) {
				t.Field("key", k.ID)
				t.Field("location", k.Place)
			})
		}),
	}
	return p.newGroupCommand("seal-key", "Rotate the key that encrypts secrets in the database", "", change)
}
