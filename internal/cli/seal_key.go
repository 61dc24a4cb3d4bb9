package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) sealKeyCommand() *cobra.Command {
	change := &cobra.Command{
		Use: "change", Short: "Encrypt all secrets with a new key, while the manager runs",
		Long: `Encrypt all secrets with a new key, while the manager runs.

If the key is in a file and the database is SQLite, the manager makes a new key and writes it into the file. Otherwise
give the manager both keys, the new one first (NEW,OLD), and run this command: it encrypts with the first key.

All replicas must know the new key before one of them uses it. Put it last for all of them (OLD,NEW), then first for all of them (NEW,OLD), then run
this command. If the keys are in SEAL_KEY, restart all managers after each change.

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
				t.Field("is in", k.Place)
			})
		}),
	}
	return p.newGroupCommand("seal-key", "The encryption key of the secrets in the database", "", change)
}
