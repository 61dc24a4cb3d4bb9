package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (p *program) etcdSnapshots() *cobra.Command {
	var save, id string
	cmd := &cobra.Command{
		Use: "snapshots CLUSTER", Short: "List stored etcd snapshots, or save one to a file",
		Long:    `List a cluster's stored etcd snapshots. --save writes the newest one, or the one selected by --id, to a file. A snapshot contains the cluster's secrets.`,
		Example: "  talos-manager etcd snapshots prod\n  talos-manager etcd snapshots prod --save etcd.db", Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			l, err := c.EtcdSnapshots(ctx, args[0])
			if err != nil {
				return err
			}
			if save != "" {
				if id == "" && len(l.Items) > 0 {
					id = l.Items[0].ID
				}
				return p.saveSnapshot(ctx, c, args[0], id, save)
			}
			p.NoteIfEmpty(len(l.Items), "snapshots", "")
			return p.show(l, func(t *term.Table) {
				t.Header("ID", t.TimeHeader("MADE"), "OF", "REVISION", "SIZE")
				for _, s := range l.Items {
					t.Row(s.ID, term.FormatLocalTime(s.MadeAt, t.Now, term.LayoutToMinute), s.Source, fmt.Sprint(s.Revision), fleet.FormatBytes(s.Size))
				}
			})
		}),
	}
	cmd.Flags().StringVar(&save, "save", "", "write a snapshot to this file, which must not exist")
	cmd.Flags().StringVar(&id, "id", "", "ID of the snapshot to save; default: the newest")
	return cmd
}

func (p *program) saveSnapshot(ctx context.Context, c *client.Client, cluster, id, name string) error {
	if id == "" {
		return fmt.Errorf("no etcd snapshots are stored for cluster %s", cluster)
	}
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(c.ReadEtcdSnapshot(ctx, cluster, id, file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	p.Notef("wrote %s from snapshot %s", name, id)
	return nil
}

// idLength is the length of all IDs, see fleet.NewID.
const idLength = 20

// uploadFileOptions uploads the files that an operation's options name, and replaces each name with the resulting ID.
func (p *program) uploadFileOptions(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options map[string]any) error {
	for _, o := range v.OptionList() {
		name, given := options[o.Name].(string)
		if !o.Upload || !given {
			continue
		}
		name = inputPath(name)
		file, err := p.openInput(name)
		if errors.Is(err, fs.ErrNotExist) && len(name) == idLength && !strings.ContainsAny(name, `./\`) {
			continue // already the ID of an uploaded file
		}
		if err != nil {
			return err
		}
		defer file.Close()
		if len(refs) != 1 {
			return &term.UsageError{Text: "--" + o.Flag() + " is for one " + string(v.Target()) + " at a time"}
		}
		if name == stdinName {
			name = "stdin"
		}
		if options[o.Name], err = p.uploadSnapshot(ctx, c, refs[0], name, p.snapshotTime(name), file); err != nil {
			return err
		}
	}
	return nil
}
