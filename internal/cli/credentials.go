package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// handed is a file that opens a cluster.
type handed struct {
	name, short, long string
	fetch             func(*client.Client) func(context.Context, string) ([]byte, error)
	merge             merged
	variable          string   // that names the file which its program reads
	home              []string // that file in the home folder
	opens             string   // API of the cluster
	flags             func(*pflag.FlagSet, *client.NewAccess)
}

func (p *program) clusterTalosconfig() *cobra.Command {
	cmd := p.credentials(handed{
		name: "talosconfig", short: "Create an admin talosconfig",
		long:  "Make an admin talosconfig. Its endpoints are the control planes of the cluster; talosctl asks one of them unless you name a node.",
		fetch: func(c *client.Client) func(context.Context, string) ([]byte, error) { return c.Talosconfig },
		merge: mergeTalosconfig, variable: "TALOSCONFIG", home: []string{".talos", "config"}, opens: "talos",
		flags: func(f *pflag.FlagSet, n *client.NewAccess) {
			f.StringSliceVar(&n.As, "role", nil, "what it may do: os:admin, os:operator, os:reader, os:etcd:backup (default os:admin)")
			f.StringVar(&n.For, "for", "", "who uses it, for the list of cluster access")
			f.StringSliceVar(&n.Endpoints, "endpoints", nil, "addresses that talosctl connects to (default the control planes)")
			f.StringSliceVar(&n.Nodes, "nodes", nil, "nodes that talosctl asks when nobody names one")
		},
	})
	complete(cmd, "role", machineconfig.TalosRoles()...)
	return cmd
}

func (p *program) clusterKubeconfig() *cobra.Command {
	return p.credentials(handed{
		name: "kubeconfig", short: "Fetch an admin kubeconfig",
		long:  "Fetch an admin kubeconfig from a control plane of the cluster.",
		fetch: func(c *client.Client) func(context.Context, string) ([]byte, error) { return c.Kubeconfig },
		merge: mergeKubeconfig, variable: "KUBECONFIG", home: []string{".kube", "config"}, opens: "kubernetes",
		flags: func(f *pflag.FlagSet, n *client.NewAccess) {
			f.StringVar(&n.For, "user", "", "make it for this person, who may do what roles of Kubernetes say, instead of for an administrator")
			f.StringSliceVar(&n.As, "group", nil, "groups of that person")
		},
	})
}

// credentials is a command that hands out a file which opens a cluster.
func (p *program) credentials(h handed) *cobra.Command {
	var file string
	var force, merge bool
	n := client.NewAccess{Opens: h.opens}
	cmd := &cobra.Command{
		Use: h.name + " CLUSTER", Short: h.short,
		Long: fmt.Sprintf(`%s The events note who got it.

It is printed, or written to a file that only you can read. --merge adds it to a file that has other clusters, and makes its
context the current one: to the file of -f, of %s, or ~/%s.`, h.long, h.variable, strings.Join(h.home, "/")),
		Example: fmt.Sprintf("  talos-manager cluster %s prod --merge\n  talos-manager cluster %s prod -f %s", h.name, h.name, h.name), Args: takes("CLUSTER"),
		ValidArgsFunction: p.completeBy(clusterNames, false),
		RunE: p.run(func(ctx context.Context, c *client.Client, args []string) (err error) {
			switch {
			case merge && file == "":
				if file, err = usual(h.variable, h.home...); err != nil {
					return err
				}
			case file != "" && !force && !merge: // before it is noted that somebody has it
				if err := free(file); fleet.KindOf(err) == fleet.Refused {
					return fleet.Errorf(fleet.Refused, "%w", err).WithHint("add the cluster to it with --merge, or replace the file with --force")
				} else if err != nil {
					return err
				}
			}
			text, err := h.get(ctx, c, args[0], n)
			if err != nil {
				return err
			}
			if h.opens == "kubernetes" {
				p.warnOfEndpoint(ctx, c, args[0])
			}
			if file == "" {
				_, err = p.out.Write(text)
				return err
			}
			if merge && !special(file) {
				v, err := c.Cluster(ctx, args[0])
				if err != nil {
					return err
				}
				h.merge = renewing(h.merge, v.FormerAuthorities)
				if text, err = h.into(file, text, force); err != nil {
					return err
				}
			}
			if err := keep(file, text, force || merge); err != nil {
				return err
			}
			if merge {
				p.done("%s of %s added to %s; its context is the current one now", h.name, args[0], file)
			} else {
				p.done("%s of %s written to %s", h.name, args[0], file)
			}
			return nil
		}),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "write it to this file")
	cmd.Flags().BoolVar(&merge, "merge", false, "add it to the file, and keep the other clusters in it")
	h.flags(cmd.Flags(), &n)
	cmd.Flags().StringVar(&n.Lasts, "lasts", "", "how long it opens the cluster, as 12h or 30d (default a year)")
	cmd.Flags().BoolVar(&force, "force", false, "replace the file; with --merge: only another cluster of the same name in it")
	must(cmd.MarkFlagFilename("file"))
	return cmd
}

// warnOfEndpoint says that a kubeconfig leads to an endpoint which did not answer at the manager's last look.
func (p *program) warnOfEndpoint(ctx context.Context, c *client.Client, ref string) {
	cluster, err := c.Cluster(ctx, ref)
	if err != nil || cluster.Vitals == nil { // the file is handed out all the same
		return
	}
	for _, v := range []*client.Vital{cluster.Vitals.API, cluster.Vitals.Endpoint} {
		if v != nil && !v.OK {
			p.done("warning: this kubeconfig leads to %s, which does not answer the manager. See why: %s", cluster.Endpoint, fleet.Do("cluster health", cluster.Name))
			return
		}
	}
}

// get fetches the file of an administrator, or makes one with chosen rights.
func (h handed) get(ctx context.Context, c *client.Client, cluster string, n client.NewAccess) ([]byte, error) {
	if reflect.DeepEqual(n, client.NewAccess{Opens: h.opens}) {
		return h.fetch(c)(ctx, cluster)
	}
	if h.opens == "kubernetes" && n.For == "" {
		return nil, &usage{text: "--group and --lasts are for a person: a control plane makes the kubeconfig of an administrator", hint: "name the person with --user"}
	}
	given, err := c.GiveAccess(ctx, cluster, n)
	return []byte(given.Config), err
}

// into gives what a file has with the credentials of a cluster in it.
func (h handed) into(file string, text []byte, force bool) ([]byte, error) {
	have, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return text, nil
	}
	if err == nil {
		text, err = h.merge(have, text, force)
	}
	if err != nil && fleet.KindOf(err) == fleet.Internal {
		err = fleet.Errorf(fleet.Invalid, "%w", err).WithHint("name another file with -f")
	}
	return text, about(file, err)
}

// free refuses to write over what is there.
func free(file string) error {
	info, err := os.Lstat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && special(file):
		return nil
	case err != nil:
		return unwritable(err)
	case info.IsDir():
		return fleet.Errorf(fleet.Invalid, "%s is a directory", file).WithHint("name a file")
	}
	return fleet.Errorf(fleet.Refused, "%s is there already", file).WithHint("name another file, or overwrite it with --force")
}

// special says whether a name stands for something that can only be written to, and never replaced: /dev/null,
// /dev/stdout, a pipe.
func special(file string) bool {
	info, err := os.Stat(file)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// keep writes a file that only its owner can read, in one go; a file that somebody made meanwhile stays unless forced.
func keep(file string, text []byte, force bool) error {
	switch {
	case special(file):
		return pour(file, os.O_WRONLY, text)
	case !force:
		err := pour(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, text)
		if errors.Is(err, fs.ErrExist) {
			err = free(file)
		}
		return err
	}
	if real, err := filepath.EvalSymlinks(file); err == nil {
		file = real // else the new file would take the place of the link
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return free(file)
	}
	if err := pour(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, text); err != nil {
		return err
	}
	return unwritable(os.Rename(file+".new", file))
}

// pour writes text to a file, and makes one its owner's alone.
func pour(file string, flags int, text []byte) error {
	f, err := os.OpenFile(file, flags, 0o600)
	if err != nil {
		return unwritable(err)
	}
	_, err = f.Write(text)
	if err == nil && flags&os.O_CREATE != 0 {
		err = f.Chmod(0o600)
	}
	return unwritable(errors.Join(err, f.Close()))
}

func unwritable(err error) error {
	if err == nil {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("name a file that you may write")
}
