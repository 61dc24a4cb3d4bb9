package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

func (p *program) clusterBackup() *cobra.Command {
	return p.newGroupCommand("backup", "Back up etcd and secrets; schedule and test backups",
		`A backup is one encrypted file with everything needed for disaster recovery: an etcd snapshot, the cluster's
secrets, and the control plane machine configs. Reading it requires the recipient's private key, which the manager does
not have.`,
		append(p.verbCommands("cluster backup"),
			backupList.build(p), p.backupPlan(), p.backupCheck(), p.backupDrill(), p.backupGet())...)
}

var backupList = listCommand[client.Backup]{
	Use:     "list CLUSTER",
	Short:   "List a cluster's backups",
	Example: "  talos-manager cluster backup list prod",
	Names:   clusterNames,
	ListIn:  (*client.Client).Backups,
	Noun:    "backups",
	HintIn:  func(cluster string) string { return "talos-manager cluster backup create " + cluster },
	Write: func(t *term.Table, all []client.Backup) {
		t.Header("ID", t.TimeHeader("MADE"), "REVISION", "SIZE", "FROM", "DRILL", "IN")
		for _, b := range all {
			drill := "-"
			if b.Drill != nil {
				drill = string(b.Drill.Result) + " " + b.Drill.At.Local().Format(time.DateOnly)
			}
			revision, source := strconv.FormatInt(b.Revision, 10), b.Source
			if b.SHA256 == "" {
				revision, source = "-", "(no record)"
			}
			t.Row(b.ID, term.FormatLocalTime(b.At, t.Now, time.DateTime), revision, fmt.Sprintf("%.1f MB", float64(b.Size)/1e6), source, drill, b.To)
		}
	},
}

func (p *program) backupPlan() *cobra.Command {
	var secret bool
	cmd := &cobra.Command{
		Use: "schedule CLUSTER", Short: "Show or set a cluster's backup schedule and destination",
		Long: `Show or set the destination, recipient, interval and retention of a cluster's backups. Omitted flags keep
their values. The manager tests the destination before saving. Create and keep the recipient's key outside the cluster:
age-keygen -o backups.key`,
		Example: `  talos-manager cluster backup schedule prod --to /var/lib/talos-manager/backups --recipient "$(age-keygen -y backups.key)" --every 6h --keep-for 90d
  talos-manager cluster backup schedule prod --to https://fsn1.your-objectstorage.com/backups/prod --key-id ID --secret-stdin --recipient "$(age-keygen -y backups.key)" < secret
  talos-manager cluster backup schedule prod --every ''`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	f := cmd.Flags()
	addStructFlags(cmd, client.BackupPlan{})
	f.BoolVar(&secret, "secret-stdin", false, "read the secret access key from stdin")
	markInputFlags(f, "recipient")
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		plan, err := c.BackupPlan(ctx, args[0])
		if err != nil {
			return err
		}
		changed := readStructFlags(f, &plan) || f.Changed("secret-stdin")
		if secret {
			if plan.Secret, err = p.readSecret(ctx, "secret-stdin", "secret access key"); err != nil {
				return err
			}
		}
		if changed {
			if plan.To == "" {
				plan = client.BackupPlan{}
			}
			if plan, err = c.SetBackupPlan(ctx, args[0], plan); err != nil {
				return err
			}
		}
		if plan.Warning != "" {
			fmt.Fprintf(p.Err, "warning: %s\n", term.StripControlChars(plan.Warning))
		}
		return p.show(plan, func(t *term.Table) {
			t.Field("destination", cmp.Or(plan.To, "none: backups are disabled"))
			if plan.To == "" {
				return
			}
			t.Field("access key", plan.KeyID)
			t.Field("region", plan.Region)
			t.Field("recipient", plan.Recipient)
			t.Field("interval", cmp.Or(plan.Every, "on demand only"))
			t.Field("backups kept", cmp.Or(strings.TrimPrefix(strconv.Itoa(plan.Keep), "0"), "all"))
			t.Field("retention", cmp.Or(plan.KeepFor, "forever"))
		})
	})
	return cmd
}

// findBackup finds a backup by ID or file name. An empty ref selects the newest.
func findBackup(ctx context.Context, c *client.Client, cluster, ref string) (client.Backup, error) {
	l, err := c.Backups(ctx, cluster)
	if err != nil {
		return client.Backup{}, err
	}
	return chooseBackup(l.Items, cluster, ref)
}

// chooseBackup is like findBackup for a list that is sorted newest first.
func chooseBackup(all []client.Backup, cluster, ref string) (client.Backup, error) {
	for _, b := range all {
		if ref == "" || b.ID == ref || b.Name == path.Base(ref) {
			return b, nil
		}
	}
	if ref == "" {
		return client.Backup{}, fleet.Errorf(fleet.NotFound, "cluster %s has no backup yet", cluster).WithHint("create one: talos-manager cluster backup create %s --wait", cluster)
	}
	return client.Backup{}, fleet.Errorf(fleet.NotFound, "cluster %s has no such backup", cluster).WithHint("list them: talos-manager cluster backup list %s", cluster)
}

func addBackupFlag(cmd *cobra.Command, ref *string) {
	cmd.Flags().StringVar(ref, "backup", "", "backup ID or file name; default: the newest")
}

func (p *program) backupCheck() *cobra.Command {
	var id, key string
	cmd := &cobra.Command{
		Use: "check CLUSTER", Short: "Download a backup and verify it",
		Long: `Download a backup and verify its checksum. With --identity, also decrypt it and read the whole etcd
snapshot. Nothing is kept on the local machine.`,
		Example: "  talos-manager cluster backup check prod --identity backups.key", Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			var identity []byte
			if key != "" {
				var err error
				if identity, err = p.readIdentityFile(key); err != nil {
					return err
				}
			}
			b, err := findBackup(ctx, c, args[0], id)
			if err != nil {
				return err
			}
			isRecorded := b.SHA256 != ""
			if !isRecorded && key == "" {
				return &term.UsageError{Text: "the manager has no checksum for " + b.Name, Hint: "add --identity FILE to verify it"}
			}
			file, err := downloadBackup(ctx, c, args[0], b)
			if err != nil {
				return err
			}
			defer file.Close()
			if isRecorded {
				p.Notef("%s matches its checksum: %.1f MB, SHA-256 %s", b.Name, float64(b.Size)/1e6, b.SHA256)
			}
			if key == "" {
				return nil
			}
			facts, files, err := extractBackup(file, identity, "")
			if err != nil {
				return clierr.WithFileName(b.Name, err)
			}
			if isRecorded && facts.Revision != b.Revision {
				return clierr.WithFileName(b.Name, fleet.Errorf(fleet.Invalid, "its snapshot has revision %d, but %d was recorded", facts.Revision, b.Revision).WithHint("create a new backup: talos-manager cluster backup create %s", args[0]))
			}
			p.Notef("its etcd snapshot is intact: revision %d, members %s. Other files: %s", facts.Revision, strings.Join(facts.Members, ", "), strings.Join(files, ", "))
			return nil
		}),
	}
	addBackupFlag(cmd, &id)
	cmd.Flags().StringVar(&key, "identity", "", "the recipient's private key file")
	return cmd
}

// createUnlinkedTemp returns a temporary file for secret or large data that disappears when it is closed.
func createUnlinkedTemp() (*os.File, error) {
	file, err := os.CreateTemp("", "talos-manager-backup-")
	if err == nil {
		_ = os.Remove(file.Name())
	}
	return file, withDiskFullHint(err)
}

func withDiskFullHint(err error) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return fleet.Errorf(fleet.Exhausted, "%w", err).WithHint("free up space in %s, or set TMPDIR to a directory on another disk", os.TempDir())
}

// downloadBackup downloads a backup into an unlinked temporary file and verifies its checksum, if it has one.
func downloadBackup(ctx context.Context, c *client.Client, cluster string, b client.Backup) (*os.File, error) {
	file, err := createUnlinkedTemp()
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	if err := c.ReadBackup(ctx, cluster, b.ID, io.MultiWriter(file, sum)); err != nil {
		file.Close()
		return nil, withDiskFullHint(err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); b.SHA256 != "" && got != b.SHA256 {
		file.Close()
		return nil, clierr.WithFileName(b.Name, fleet.Errorf(fleet.Invalid, "checksum mismatch: SHA-256 is %s, expected %s", got, b.SHA256).WithHint("create a new backup: talos-manager cluster backup create %s", cluster))
	}
	_, err = file.Seek(0, io.SeekStart)
	return file, err
}

// readIdentityFile reads the secret key that decrypts backups.
func (p *program) readIdentityFile(name string) ([]byte, error) {
	name = inputPath(name)
	key, err := p.readInput(name)
	if errors.Is(err, errStdinTaken) {
		return nil, err
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("pass the key file from age-keygen with --identity")
	}
	return key, clierr.WithFileName(name, backup.CheckKey(key))
}

// extractBackup decrypts a whole backup and inspects its etcd snapshot. It writes the files to dir, unless that is empty.
func extractBackup(from io.Reader, identity []byte, dir string) (facts snapshot.Facts, otherFiles []string, err error) {
	err = backup.ReadArchive(from, identity, func(f backup.File) error {
		if !filepath.IsLocal(f.Name) {
			return fleet.Errorf(fleet.Invalid, "unexpected file %q in the backup", f.Name)
		}
		isSnapshot := f.Name == backup.SnapshotFile
		if !isSnapshot {
			otherFiles = append(otherFiles, f.Name)
		}
		if dir == "" && !isSnapshot {
			return nil
		}
		file, err := createExtractedFile(dir, f.Name)
		if err != nil {
			return err
		}
		defer file.Close()
		if _, err := io.Copy(file, f.Data); err != nil {
			return withDiskFullHint(err)
		}
		if isSnapshot {
			facts, err = snapshot.Inspect(file, f.Size)
		}
		return err
	})
	return facts, otherFiles, err
}

func createExtractedFile(dir, name string) (*os.File, error) {
	if dir == "" {
		return createUnlinkedTemp()
	}
	target := filepath.Join(dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
}
