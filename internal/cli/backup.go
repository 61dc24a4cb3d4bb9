package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func (p *program) backupCommand() *cobra.Command {
	create := &cobra.Command{
		Use: "create [FILE]", Short: "Create a backup, even while the manager runs",
		Long: `Create a backup of the whole database in one file, even while the manager runs. The key that opens its secrets is not in it:
keep a copy of seal.key elsewhere. Run this command where the manager runs, with the same settings. With serve
--backup-dir, the manager creates a backup each day.

FILE "-" is stdout, to get a backup out of a container: kubectl exec … > today.db.

With --backup-recipient, the whole file is encrypted to an age or SSH public key. To read it, pass the secret key with --identity.`,
		Example: "  talos-manager backup create\n  talos-manager backup create /mnt/backup/today.db --data-dir /var/lib/talos-manager\n  talos-manager backup create --backup-recipient \"$(age-keygen -y backups.key)\"\n" +
			"  kubectl exec deploy/talos-manager -- /talos-manager backup create - > today.db",
		Args: expectArgs("[FILE]"),
	}
	check := &cobra.Command{
		Use: "check FILE", Short: "Check that a backup is complete and the key opens it",
		Example: "  talos-manager backup check talos-manager-20260131-040000.db", Args: expectArgs("FILE"),
	}
	restore := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup into an empty database",
		Long: `Restore a backup into an empty database. Stop the manager first, and copy seal.key into the data folder, or set SEAL_KEY. A
backup of SQLite can go into Postgres, and the other way round. Operations that ran during the backup are stopped: check
their servers, then retry them. Node pools are paused, and unsent orders are dropped.
FILE "-" is stdin, as it is for backup check.`,
		Example: "  mkdir -m 700 new && cp seal.key new/\n  talos-manager backup restore talos-manager-20260131-040000.db --data-dir new",
		Args:    expectArgs("FILE"),
	}
	for cmd, do := range map[*cobra.Command]func(context.Context, app.Settings, string) (app.Backup, error){
		create: app.CreateBackup, check: app.CheckBackup, restore: app.RestoreBackup,
	} {
		var config, identity string
		addSettingFlags(cmd, &config, "data-dir", "database-url", "db-adapter", "seal-key", "seal-key-file", "seal-key-command")
		if cmd == create {
			addSettingFlags(cmd, nil, "backup-recipient")
		} else {
			cmd.Flags().StringVar(&identity, "identity", "", "file with the secret key of the recipient, if the backup is encrypted")
		}
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			settings, err := app.Read(givenSettingFlags(cmd.Flags()), os.Getenv, config)
			if err != nil {
				return err
			}
			if settings.DatabaseURL == "" && cmd != restore {
				settings.DataDir = contexts.ExistingDataDir(&p.Terminal, p.context, settings)
			}
			if identity != "" {
				if settings.BackupIdentity, err = p.readIdentityFile(identity); err != nil {
					return err
				}
			}
			file := app.BackupName(p.Now(), settings)
			if len(args) > 0 {
				file = args[0]
			}
			if cmd == create && file == "-" {
				return p.streamBackup(cmd.Context(), settings)
			}
			if cmd != create {
				file = inputPath(file)
			}
			if file == stdinName {
				if settings.Stdin, err = p.openInput(file); err != nil {
					return err
				}
			}
			b, err := do(cmd.Context(), settings, file)
			if err != nil {
				return err
			}
			return p.show(b, func(t *term.Table) { writeBackupSummary(t, b, cmd.Name()) })
		}
	}

	return p.newGroupCommand("backup", "Backups of the manager's database", "", create, check, restore)
}

// streamBackup writes a backup to stdout and its summary to stderr.
func (p *program) streamBackup(ctx context.Context, s app.Settings) error {
	if term.Width(p.Out) > 0 {
		return &term.UsageError{Text: "backup create: a terminal cannot show a backup", Hint: "send it to a file: talos-manager backup create - > today.db"}
	}
	b, err := app.StreamBackup(ctx, s, p.Out)
	if err != nil {
		return err
	}
	p.Out = p.Err
	return p.show(b, func(t *term.Table) { writeBackupSummary(t, b, "create") })
}

func writeBackupSummary(t *term.Table, b app.Backup, command string) {
	what := map[string]string{"create": "written", "check": "whole", "restore": "restored"}[command]
	t.Field(filepath.Base(b.File), what)
	t.Field("clusters", fmt.Sprint(b.Clusters))
	t.Field("servers", fmt.Sprint(b.Servers))
	t.Field("accounts", fmt.Sprint(b.Accounts))
	t.Field("configs", fmt.Sprint(b.Configs))
	if b.Recipient != "" {
		t.Field("encrypted for", b.Recipient)
	}
	if command == "restore" {
		t.Field("people", strings.Join(b.People, ", "))
		t.Field("tokens", strings.Join(b.Tokens, ", "))
		t.Field("access", "as when the backup was made: take away again what was taken since")
		t.Field("ended", "all sessions, logins and invitations")
	}
	if len(b.PausedPools) > 0 {
		t.Field("paused pools", strings.Join(b.PausedPools, ", "))
		t.Field("to resume", "talos-manager pool resume CLUSTER POOL")
	}
	switch {
	case command == "create":
		t.Field("key", b.KeyLocation+" opens its secrets and is not in the backup: keep a copy elsewhere")
	case command == "restore" && b.Unfinished > 0:
		t.Field("stopped", fmt.Sprintf("%d operations that ran during the backup: talos-manager operation list --state failed", b.Unfinished))
	default:
		t.Field("key", b.KeyLocation+" opens its secrets")
	}
}
