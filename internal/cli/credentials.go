package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// credentialKind describes a kind of cluster credentials: talosconfig or kubeconfig.
type credentialKind struct {
	name, short, long string
	fetch             func(*client.Client) func(context.Context, string) ([]byte, error)
	merge             creds.MergeFunc
	envVar            string   // overrides the default path
	homePath          []string // default path, relative to the home directory
	api               string   // "talos" or "kubernetes"
	addFlags          func(*pflag.FlagSet, *client.NewAccess)
}

func (p *program) clusterTalosconfig() *cobra.Command {
	cmd := p.credentialsCommand(credentialKind{
		name: "talosconfig", short: "Create an admin talosconfig",
		long:  "Create an admin talosconfig with the control planes as endpoints. talosctl queries one of them unless you specify a node.",
		fetch: func(c *client.Client) func(context.Context, string) ([]byte, error) { return c.Talosconfig },
		merge: creds.MergeTalosconfig, envVar: "TALOSCONFIG", homePath: []string{".talos", "config"}, api: "talos",
		addFlags: func(f *pflag.FlagSet, n *client.NewAccess) {
			f.StringSliceVar(&n.As, "role", nil, "Talos roles: os:admin, os:operator, os:reader, os:etcd:backup (default os:admin)")
			f.StringVar(&n.For, "user", "", "user to show in cluster access list")
			f.StringSliceVar(&n.Endpoints, "endpoints", nil, "addresses that talosctl connects to (default the control planes)")
			f.StringSliceVar(&n.Nodes, "nodes", nil, "default nodes for talosctl")
		},
	})
	completeFlagValues(cmd, "role", machineconfig.TalosRoles()...)
	p.markServerFlag(cmd, "nodes", clusterServer)
	return cmd
}

func (p *program) clusterKubeconfig() *cobra.Command {
	var login bool
	var cmd *cobra.Command
	cmd = p.credentialsCommand(credentialKind{
		name: "kubeconfig", short: "Fetch a kubeconfig",
		long: `With --login, fetch a kubeconfig without secrets: kubectl gets 30-minute certificates from the manager, with
your role's permissions. This is available to every role.

With --user, issue a long-lived kubeconfig. With neither flag, fetch an admin kubeconfig from a control plane.`,
		fetch: func(c *client.Client) func(context.Context, string) ([]byte, error) {
			if login {
				merge, _ := cmd.Flags().GetBool("merge")
				return func(ctx context.Context, cluster string) ([]byte, error) {
					return p.loginKubeconfig(ctx, c, cluster, merge)
				}
			}
			return c.Kubeconfig
		},
		merge: creds.MergeKubeconfig, envVar: "KUBECONFIG", homePath: []string{".kube", "config"}, api: "kubernetes",
		addFlags: func(f *pflag.FlagSet, n *client.NewAccess) {
			f.BoolVar(&login, "login", false, "use your manager login instead of a long-lived certificate")
			f.StringVar(&n.For, "user", "", "issue it for this user, with permissions from --role or your own RBAC bindings")
			f.StringVar(&n.Rights, "role", "", "the user's role: view, edit or admin; the manager creates the binding")
			f.StringVar(&n.Namespace, "namespace", "", "namespace for --role (default cluster-wide); required for edit")
			f.StringSliceVar(&n.As, "group", nil, "Kubernetes groups for --user")
		},
	})
	cmd.Example = "  talos-manager cluster kubeconfig prod --login --merge\n" + cmd.Example +
		"\n  talos-manager cluster kubeconfig prod --user anna --role edit --namespace shop --expires 30d -f prod-anna.yaml"
	completeFlagValues(cmd, "role", fleet.KubernetesRoles()...)
	for _, flag := range []string{"user", "role", "namespace", "group", "expires"} {
		cmd.MarkFlagsMutuallyExclusive("login", flag)
	}
	return cmd
}

// credentialsCommand returns the command that issues a talosconfig or kubeconfig.
func (p *program) credentialsCommand(kind credentialKind) *cobra.Command {
	var file string
	var force, merge bool
	request := client.NewAccess{Opens: kind.api}
	cmd := &cobra.Command{
		Use: kind.name + " CLUSTER", Short: kind.short,
		Long: fmt.Sprintf(`%s An event records who fetched it.

It is printed, or written to a file that only you can read. --merge adds it as the current context to the file set by -f
or %s, or else to ~/%s.`, kind.long, kind.envVar, strings.Join(kind.homePath, "/")),
		Example: fmt.Sprintf("  talos-manager cluster %s prod --merge\n  talos-manager cluster %s prod -f %s", kind.name, kind.name, kind.name), Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			if merge && file == "" {
				if file, err = creds.PrepareConfigPath(kind.envVar, kind.homePath...); err != nil {
					return err
				}
			}
			if err := creds.CheckDestination(file, force || merge); err != nil {
				return err
			}
			var text []byte
			if merge && !creds.IsSpecialFile(file) {
				text, err = kind.issueAndMerge(ctx, c, args[0], request, file, force)
			} else {
				text, err = kind.issue(ctx, c, args[0], request)
			}
			if err != nil {
				return kind.addOwnRoleHint(err, args[0])
			}
			if kind.api == "kubernetes" {
				p.warnIfEndpointDown(ctx, c, args[0])
			} else {
				p.warnIfTalosClosed(ctx, c, args[0])
			}
			if slices.Contains(request.As, "os:reader") || slices.Contains(request.As, "os:operator") {
				p.Notef("warning: its holder can read the join token and the Secrets of inline manifests")
			}
			if file == "" {
				_, err = p.Out.Write(text)
				return err
			}
			if err := creds.SavePrivateFile(file, text, force || merge); err != nil {
				return err
			}
			if merge {
				p.Notef("%s for %s merged into %s as the current context", kind.name, args[0], file)
			} else {
				p.Notef("%s for %s written to %s", kind.name, args[0], file)
			}
			return nil
		}),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "write it to this file")
	cmd.Flags().BoolVar(&merge, "merge", false, "merge it into the file, keeping other clusters")
	kind.addFlags(cmd.Flags(), &request)
	cmd.Flags().StringVar(&request.Lasts, "expires", "", "lifetime, such as 12h or 30d (default one year)")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite the file; with --merge, only a different cluster of the same name")
	must(cmd.MarkFlagFilename("file"))
	return cmd
}

// addOwnRoleHint shows the way that every role has to somebody who may not have a file that lasts.
func (k credentialKind) addOwnRoleHint(err error, cluster string) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Kind == client.Forbidden {
		way := fleet.Command("cluster kubeconfig", cluster, "--login", "--merge")
		if k.api == "talos" {
			way = fleet.Command("talosctl", cluster, "--", "version")
			e.Hint = `use the "node" commands if you lack permission to read secrets, or ` + e.Hint
		}
		e.Hint = "use your own role: " + way.Command + ". Or " + e.Hint
	}
	return err
}

// warnIfTalosClosed warns if the firewall admits no user to the Talos API.
func (p *program) warnIfTalosClosed(ctx context.Context, c *client.Client, ref string) {
	f, err := c.Firewall(ctx, ref)
	admitsNobody := len(f.Settings.Talos) == 0 || slices.Equal(f.Settings.Talos, []string{"nobody"})
	if err == nil && f.Settings.On && len(f.Manager) > 0 && admitsNobody { // the warning is optional
		p.Notef("warning: the firewall admits only the manager (%s) to the Talos API. To use talosctl from elsewhere: %s",
			strings.Join(f.Manager, ", "), fleet.Command("cluster firewall", ref, "on", "--talos-cidr", "CIDR"))
	}
}

// warnIfEndpointDown warns if the kubeconfig's endpoint did not respond at the manager's last check.
func (p *program) warnIfEndpointDown(ctx context.Context, c *client.Client, ref string) {
	cluster, err := c.Cluster(ctx, ref)
	if err != nil || cluster.Vitals == nil { // the warning is optional
		return
	}
	for _, v := range []*client.Vital{cluster.Vitals.API, cluster.Vitals.Endpoint} {
		if v != nil && !v.OK {
			p.Notef("warning: this kubeconfig points to %s, which the manager cannot reach. For details: %s", cluster.Endpoint, fleet.Command("cluster health", cluster.Name))
			return
		}
	}
}

// issue fetches an admin file, or has the manager create a file with the requested rights.
func (k credentialKind) issue(ctx context.Context, c *client.Client, cluster string, request client.NewAccess) ([]byte, error) {
	if reflect.DeepEqual(request, client.NewAccess{Opens: k.api}) {
		return k.fetch(c)(ctx, cluster)
	}
	if k.api == "kubernetes" && request.For == "" {
		return nil, &term.UsageError{Text: "--role, --group and --expires require --user: the admin kubeconfig is issued by a control plane", Hint: "add --user NAME"}
	}
	issued, err := c.GiveAccess(ctx, cluster, request)
	return []byte(issued.Config), err
}

// issueAndMerge issues credentials, and returns the contents of file with them merged in. It writes nothing. Credentials cannot be
// revoked and stay in the cluster's list, so it first checks that the file can take them.
func (k credentialKind) issueAndMerge(ctx context.Context, c *client.Client, ref string, request client.NewAccess, file string, force bool) ([]byte, error) {
	cluster, err := c.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	existing, err := creds.ReadMergeTarget(file)
	if err == nil && existing != nil {
		err = k.checkMergeable(existing, cluster, force)
	}
	if err != nil {
		return nil, creds.WrapMergeError(file, err)
	}

	text, err := k.issue(ctx, c, ref, request)
	if err != nil {
		return nil, err
	}
	k.merge = creds.AllowingRotatedCAs(k.merge, cluster.FormerAuthorities)
	return creds.MergeWithFile(k.merge, file, text, force)
}

// checkMergeable returns the error that merging the credentials of a cluster into existing would end with.
func (k credentialKind) checkMergeable(existing []byte, cluster client.Cluster, force bool) error {
	if _, err := k.merge(existing, []byte("{}"), force); err != nil {
		return fleet.Errorf(fleet.Invalid, "not a valid %s: %w", k.name, cmp.Or(incoming.CheckSyntax(existing), err)).WithHint("fix the file, or specify another with -f")
	}
	if force || len(cluster.Authorities) == 0 { // an older manager does not name them
		return nil
	}
	own := slices.Concat(cluster.Authorities, cluster.FormerAuthorities)
	if cas, found := creds.CAFingerprints(existing)[cluster.Name]; found && !slices.ContainsFunc(cas, func(ca string) bool { return slices.Contains(own, ca) }) {
		return creds.NameConflictError(cluster.Name)
	}
	return nil
}
