package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// backupDownload is one run of cluster backup download.
type backupDownload struct {
	*program
	backupInput
	identity    []byte
	dir         string
	from        fleet.BackupPlan // only its destination and credentials
	secretStdin bool
}

func (p *program) backupGet() *cobra.Command {
	d := &backupDownload{program: p}
	cmd := &cobra.Command{
		Use: "download CLUSTER --identity FILE", Short: "Download a backup and extract it to a directory",
		Long: `Download a backup, decrypt it, and extract it to a directory: etcd.db, secrets.yaml, about.json and the
control plane machine configs. To restore etcd from it: talos-manager cluster recover CLUSTER --snapshot etcd.db

--from reads the backup destination directly, and needs no manager.`,
		Example: `  talos-manager cluster backup download prod --identity backups.key -d prod-backup
  talos-manager cluster backup download prod --identity backups.key --from /mnt/backups`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	throughManager := p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		b, err := findBackup(ctx, c, args[0], d.ref)
		if err != nil {
			return err
		}
		return d.extract(b, func() (io.ReadCloser, error) { return downloadBackup(ctx, c, args[0], b) })
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if d.identity, err = p.readIdentityFile(d.key); err != nil {
			return err
		}
		if d.from.Destination == "" {
			return throughManager(cmd, args)
		}
		return d.fromDestination(cmd.Context(), args[0])
	}
	f := cmd.Flags()
	addBackupFlag(cmd, &d.ref)
	f.StringVar(&d.key, "identity", "", "the recipient's private key file")
	f.StringVarP(&d.dir, "dir", "d", "", "directory to create; default: the backup's name")
	f.StringVar(&d.from.Destination, "from", "", "local directory or https://HOST/BUCKET/FOLDER that has the backups")
	f.StringVar(&d.from.KeyID, "key-id", "", "access key ID of the bucket")
	f.StringVar(&d.from.Region, "region", "", "region of the bucket, if its host does not imply it")
	f.BoolVar(&d.secretStdin, "secret-stdin", false, "read the bucket's secret access key from stdin")
	must(cmd.MarkFlagRequired("identity"))
	must(cmd.MarkFlagFilename("identity"))
	return cmd
}

func (d *backupDownload) fromDestination(ctx context.Context, cluster string) (err error) {
	switch {
	case !fleet.IsBucket(d.from.Destination):
		d.from.Destination = inputPath(d.from.Destination)
	case d.from.KeyID == "" || !d.secretStdin:
		return &term.UsageError{Text: "a bucket requires an access key", Hint: "add --key-id ID and --secret-stdin"}
	default:
		if d.from.Secret, err = d.readSecret(ctx, "secret-stdin", "secret access key"); err != nil {
			return err
		}
	}
	found, err := backup.Find(ctx, d.from, cluster)
	if err != nil {
		return err
	}
	slices.SortFunc(found, func(a, b fleet.Backup) int { return b.At.Compare(a.At) })
	all := lists.Map(fleet.MoveFutureDatedLast(found, d.Now()), func(b fleet.Backup) client.Backup {
		return client.Backup{ID: b.ID, Name: b.Name, At: b.At}
	})
	b, err := chooseBackup(all, cluster, d.ref)
	if err != nil {
		return fleet.Errorf(fleet.NotFound, "%s has no backup %s", d.from.Destination, cmp.Or(d.ref, "of cluster "+cluster)).
			WithHint("pass the directory or folder with files like %s-20260131T040000Z-abcde.tar.age", cluster)
	}
	destination, err := backup.OpenDestination(d.from)
	if err != nil {
		return err
	}
	return d.extract(b, func() (io.ReadCloser, error) {
		file, _, err := destination.Open(ctx, b.Name)
		return file, err
	})
}

// extract leaves no directory behind if it fails.
func (d *backupDownload) extract(b client.Backup, open func() (io.ReadCloser, error)) error {
	into := cmp.Or(d.dir, strings.TrimSuffix(b.Name, ".tar.age"))
	if err := os.Mkdir(into, 0o700); err != nil {
		return fleet.Errorf(fleet.Conflict, "%w", err).WithHint("specify a new directory with -d")
	}
	file, err := open()
	if err == nil {
		defer func() { _ = file.Close() }()
		_, _, err = extractBackup(file, d.identity, into)
	}
	if err != nil {
		return errors.Join(clierr.WithFileName(b.Name, err), os.RemoveAll(into))
	}
	d.Notef("%s contains the backup from %s, including the cluster's unencrypted secrets: delete it when you are done",
		into, b.At.Local().Format(term.LayoutWithZone))
	return nil
}
