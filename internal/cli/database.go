package cli

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func (p *program) databaseCommand() *cobra.Command {
	var config string
	move := &cobra.Command{
		Use: "move", Short: "Move the database from SQLite to Postgres",
		Long: `Move the SQLite database in the data directory to an empty Postgres database, and verify the copy. Stop the
manager first. Unfinished operations resume when you start it with DATABASE_URL. The old database is renamed and kept.`,
		Example: "  DATABASE_URL=postgres://talos:secret@db.example.com/talos talos-manager database move", Args: expectArgs(),
	}
	addSettingFlags(move, &config, "data-dir", "database-url", "seal-key", "seal-key-file", "seal-key-command")
	move.RunE = func(cmd *cobra.Command, _ []string) error {
		settings, err := app.Read(givenSettingFlags(cmd.Flags()), os.Getenv, config)
		if err != nil {
			return err
		}
		m, err := app.MoveDatabase(cmd.Context(), settings)
		if err != nil {
			return err
		}
		p.Notef("database moved: start the manager with the same DATABASE_URL and key")
		return p.show(m, func(t *term.Table) {
			t.Field("rows", fmt.Sprintf("%d, identical in both", m.Rows))
			t.Field("old database", m.OldFile)
		})
	}
	return p.newGroupCommand("database", "Move the manager's database to Postgres", "", move)
}
