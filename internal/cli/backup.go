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
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func (p *program) backupCommand() *cobra.Command {
	create := &cobra.Command{
		Use: "create [FILE]", Short: "Create a backup, even while the manager is running",
		Long: `Back up the whole database to one file, even while the manager is running. The encryption key is not
included: keep a copy of seal.key elsewhere. Run this command on the manager's host, with the same settings. For daily
backups, use serve --backup-dir.

If FILE is "-", the backup goes to stdout, which is useful in a container: kubectl exec … > today.db.

--backup-recipient encrypts the whole file to an age or SSH public key. To read it, pass the private key with
--identity.`,
		Example: "  talos-manager backup create\n  talos-manager backup create /mnt/backup/today.db --data-dir /var/lib/talos-manager\n  talos-manager backup create --backup-recipient \"$(age-keygen -y backups.key)\"\n" +
			"  kubectl exec deploy/talos-manager -- /talos-manager backup create - > today.db",
		Args: expectArgs("[FILE]"),
	}
	check := &cobra.Command{
		Use: "check FILE", Short: "Verify that a backup is complete and can be decrypted",
		Example: "  talos-manager backup check talos-manager-20260131-040000.db", Args: expectArgs("FILE"),
	}
	restore := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup into an empty database",
		Long: `Restore a backup into an empty database. Stop the manager first, and copy seal.key into the data directory
or set SEAL_KEY. SQLite and Postgres backups are interchangeable. Operations that were active during the backup are
marked as failed: check their servers, then retry them. Node pools are paused, and unsent orders are cancelled. If FILE
is "-", the backup is read from stdin, as with backup check.`,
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
			cmd.Flags().StringVar(&identity, "identity", "", "private key file, if the backup is encrypted")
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

	return p.newGroupCommand("backup", "Back up and restore the manager's database", "", create, check, restore)
}

// streamBackup writes a backup to stdout and its summary to stderr.
func (p *program) streamBackup(ctx context.Context, s app.Settings) error {
	if term.Width(p.Out) > 0 {
		return &term.UsageError{Text: "backup create: cannot write a backup to a terminal", Hint: "redirect it to a file: talos-manager backup create - > today.db"}
	}
	b, err := app.StreamBackup(ctx, s, p.Out)
	if err != nil {
		return err
	}
	p.Out = p.Err
	return p.show(b, func(t *term.Table) { writeBackupSummary(t, b, "create") })
}

func writeBackupSummary(t *term.Table, b app.Backup, command string) {
	what := map[string]string{"create": "written", "check": "intact", "restore": "restored"}[command]
	t.Field(filepath.Base(b.File), what)
	t.Field("clusters", fmt.Sprint(b.Clusters))
	t.Field("servers", fmt.Sprint(b.Servers))
	t.Field("accounts", fmt.Sprint(b.Accounts))
	t.Field("configs", fmt.Sprint(b.Configs))
	if b.Recipient != "" {
		t.Field("encrypted for", b.Recipient)
	}
	if command == "restore" {
		t.Field("users", strings.Join(b.People, ", "))
		t.Field("tokens", strings.Join(b.Tokens, ", "))
		t.Field("access", "restored as of the backup: repeat any later revocations")
		t.Field("revoked", "all sessions, logins and invitations")
	}
	if len(b.PausedPools) > 0 {
		t.Field("paused pools", strings.Join(b.PausedPools, ", "))
		t.Field("to resume", "talos-manager pool resume CLUSTER POOL")
	}
	switch {
	case command == "create":
		t.Field("key", b.KeyLocation+" decrypts its secrets and is not in the backup: keep a copy elsewhere")
	case command == "restore" && b.Unfinished > 0:
		t.Field("failed", fleet.FormatCount(b.Unfinished, "unfinished operation")+": talos-manager operation list --state failed")
	default:
		t.Field("key", b.KeyLocation+" decrypts its secrets")
	}
}
