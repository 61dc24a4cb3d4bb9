package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/drill"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
)

func (p *program) backupDrill() *cobra.Command {
	var ref, key, dir string
	cmd := &cobra.Command{
		Use: "test CLUSTER", Short: "Run a restore test on the local machine",
		Long: `Run a restore test: download and decrypt a backup, and start the cluster's versions of etcd and the
Kubernetes API server from it on the local machine. The test counts nodes and namespaces, and decrypts every Secret with
the keys in the backup. It prints no Secrets, and cleans up afterward.

The cluster is not affected: both processes listen only on loopback, and no controllers run. The manager records the
result. The test requires Linux, 1 GB of memory and, on the first run, access to the image registry. Otherwise, the
command only verifies the backup, reports "not started", and exits with an error, as for a failed test.`,
		Example: "  talos-manager cluster backup test prod --identity backups.key", Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			identity, err := p.readIdentityFile(key)
			if err != nil {
				return err
			}
			b, err := findBackup(ctx, c, args[0], ref)
			if err != nil {
				return err
			}
			if dir == "" {
				dir = drillCacheDir()
			}
			d, drillErr := p.runDrill(ctx, c, args[0], b, identity, dir)
			if d.Result == "" {
				return clierr.WithFileName(b.Name, drillErr)
			}
			if d, err = c.NoteDrill(ctx, args[0], b.ID, d); err != nil {
				return errors.Join(drillErr, clierr.WithFileName("record the result of the restore test ("+string(d.Result)+")", err))
			}
			if drillErr != nil && p.Output == "table" {
				return clierr.WithFileName(b.Name, drillErr)
			}
			return errors.Join(drillErr, p.show(d, func(t *term.Table) {
				t.Field("restore test", string(d.Result))
				t.Field("backup", b.Name)
				t.Field("nodes", fmt.Sprint(d.Nodes))
				t.Field("namespaces", fmt.Sprint(d.Namespaces))
				t.Field("Secrets", fmt.Sprintf("%d, all decrypted", d.Secrets))
			}))
		}),
	}
	addBackupFlag(cmd, &ref)
	cmd.Flags().StringVar(&key, "identity", "backups.key", "the recipient's private key file")
	cmd.Flags().StringVar(&dir, "cache-dir", "", "directory for cached images and the temporary cluster; default: your user cache directory")
	must(cmd.MarkFlagFilename("identity"))
	must(cmd.MarkFlagDirname("cache-dir"))
	return cmd
}

// drillCacheDir returns the default directory for drills, inside the user's cache directory.
func drillCacheDir() string {
	dir, err := os.UserCacheDir()
	if err != nil { // such as a service without a home directory
		dir = os.TempDir()
	}
	return filepath.Join(dir, "talos-manager", "drill")
}

// runDrill tests a backup. If d.Result is empty, the error is not the backup's fault.
func (p *program) runDrill(ctx context.Context, c *client.Client, cluster string, b client.Backup, identity []byte, cacheDir string) (d client.Drill, err error) {
	sandbox, err := drill.Open(cacheDir)
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, sandbox.Close()) }()
	sandbox.Logf = p.Notef

	found, err := p.startFromBackup(ctx, c, cluster, b, identity, sandbox)
	if err == nil {
		return client.Drill{Result: client.DrillPassed, Nodes: found.Nodes, Namespaces: found.Namespaces, Secrets: found.Secrets}, nil
	}
	if ctx.Err() != nil {
		return d, err
	}
	switch apiErr, _ := errors.AsType[*client.Error](err); {
	case apiErr != nil && apiErr.Kind == client.NotFound, apiErr == nil && fleet.KindOf(err) == fleet.Invalid:
		return client.Drill{Result: client.DrillFailed, Why: err.Error()}, fleet.Errorf(fleet.Invalid, "the restore test failed: %w", err)
	case apiErr == nil && fleet.KindOf(err) == fleet.Unavailable:
		return client.Drill{Result: client.DrillNotStarted, Why: err.Error()}, fleet.Errorf(fleet.Unavailable, "not started: %w. The backup was read completely, and is intact", err)
	}
	return d, err
}

func (p *program) startFromBackup(ctx context.Context, c *client.Client, cluster string, b client.Backup, identity []byte, sandbox *drill.Workspace) (f drill.Result, err error) {
	file, err := downloadBackup(ctx, c, cluster, b)
	if err != nil {
		return f, err
	}
	plane, err := restoretest.Unpack(sandbox, file, identity, cluster, fleet.Backup{Name: b.Name, Revision: b.Revision})
	file.Close()
	if err != nil {
		return f, err
	}
	return sandbox.RestoreAndCount(ctx, plane, restoretest.SnapshotFile)
}
