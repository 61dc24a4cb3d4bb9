package cli

import (
	"context"
	"encoding/json"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// backupInput holds the flags with which an operation takes its etcd snapshot from a backup.
type backupInput struct{ ref, key string }

func (in *backupInput) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&in.key, "identity", "", "restore a backup, and decrypt it with this private key file")
	addBackupFlag(cmd, &in.ref)
	cmd.MarkFlagsMutuallyExclusive("identity", "snapshot")
	must(cmd.MarkFlagFilename("identity"))
}

// uploadBackup stores the etcd snapshot of a backup, and returns its ID. The key stays on this computer.
func (p *program) uploadBackup(ctx context.Context, c *client.Client, clusters []string, in backupInput) (string, error) {
	switch {
	case in.key == "":
		return "", &term.UsageError{Text: "--backup needs the key that decrypts it", Hint: "add --identity FILE"}
	case len(clusters) != 1:
		return "", &term.UsageError{Text: "--identity is for one cluster at a time"}
	}
	identity, err := p.readIdentityFile(in.key)
	if err != nil {
		return "", err
	}
	b, err := findBackup(ctx, c, clusters[0], in.ref)
	if fleet.KindOf(err) == fleet.NotFound && in.ref == "" {
		return "", fleet.Errorf(fleet.NotFound, "the manager knows no backup of cluster %s", clusters[0]).
			WithHint("fetch one from its destination, and pass its etcd.db with --snapshot: %s",
				fleet.Command("cluster backup download", clusters[0], "--from", "DESTINATION", "--identity", in.key))
	}
	if err != nil {
		return "", err
	}
	file, err := downloadBackup(ctx, c, clusters[0], b)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()

	var id string
	err = backup.ReadSnapshot(file, identity, func(data io.Reader) (err error) {
		id, err = p.uploadSnapshot(ctx, c, clusters[0], b.Name, b.At, data)
		return err
	})
	return id, clierr.WithFileName(b.Name, err)
}

// uploadSnapshot returns the ID of the stored snapshot. takenAt is zero if it is unknown.
func (p *program) uploadSnapshot(
	ctx context.Context, c *client.Client, cluster, name string, takenAt time.Time, data io.Reader,
) (string, error) {
	uploaded, err := c.UploadEtcdSnapshot(ctx, cluster, filepath.Base(name), takenAt, data)
	if err == nil {
		p.Notef("%s stored as snapshot %s, revision %d", name, uploaded.ID, uploaded.Revision)
	}
	return uploaded.ID, err
}

// snapshotTime returns when the snapshot of an extracted backup was taken, and the zero time for any other file.
func (p *program) snapshotTime(file string) time.Time {
	if filepath.Base(file) != backup.SnapshotFile {
		return time.Time{}
	}
	about, _ := p.readAbout(filepath.Dir(file))
	return about.At
}

func (p *program) readAbout(dir string) (about backup.About, err error) {
	name := filepath.Join(dir, backup.AboutFile)
	text, err := p.readInput(name)
	if err != nil {
		return about, err
	}
	err = json.Unmarshal(text, &about)
	return about, clierr.WithFileName(name, err)
}

// readBackupIdentities reads what the backups that were extracted to dirs say about their clusters.
func (p *program) readBackupIdentities(dirs []string) (all []client.BackupIdentity, err error) {
	for _, dir := range dirs {
		dir = inputPath(dir)
		about, err := p.readAbout(dir)
		var secrets []byte
		if err == nil {
			secrets, err = p.readInput(filepath.Join(dir, backup.SecretsFile))
		}
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%s is not an extracted backup: %w", dir, err).
				WithHint("pass the directory that \"cluster backup download\" has created")
		}
		if about.Issuer == "" {
			about.Issuer = about.Endpoint
		}
		all = append(all, client.BackupIdentity{
			Cluster: about.Cluster, Secrets: string(secrets), Issuer: about.Issuer,
			TalosVersion: about.Talos, KubernetesVersion: about.Kubernetes, ConfigVersion: about.ConfigVersion,
		})
	}
	return all, nil
}
