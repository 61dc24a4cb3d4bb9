package cli

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

func (p *program) clusterAccess() *cobra.Command {
	return p.newGroupCommand("access", "List and renew issued talosconfigs and kubeconfigs",
		`Issued talosconfigs and kubeconfigs are valid until they expire. They cannot be revoked individually:
"cluster rotate-ca" revokes all of them. For short-lived credentials, see "cluster kubeconfig --login" and "talosctl".`,
		accessList.build(p), p.accessRemaining(), p.accessInfo(), p.accessRenew(), p.accessDismiss())
}

var accessList = listCommand[client.Access]{
	Use:     "list CLUSTER",
	Short:   "List a cluster's issued talosconfigs and kubeconfigs",
	Example: "  talos-manager cluster access list prod",
	Names:   clusterNames,
	ListIn:  (*client.Client).Accesses,
	Noun:    "talosconfigs or kubeconfigs",
	HintIn: func(cluster string) string {
		return "talos-manager cluster talosconfig " + cluster + " --role os:reader --expires 30d"
	},
	Write: func(t *term.Table, all []client.Access) {
		t.Header("FOR", "OPENS", "AS", "ENDS", "FETCHED BY", "ID")
		for _, a := range all {
			t.Row(a.For, a.Opens, strings.Join(a.As, ", "), formatExpiry(t, a.Until), a.By, a.ID)
		}
	},
}

// formatExpiry formats an expiry date and notes if it is near or past.
func formatExpiry(t *term.Table, at time.Time) string {
	day, remaining := at.Local().Format(time.DateOnly), time.Until(at)
	switch {
	case remaining < 0:
		return day + t.Label(" (ended)", " (expired)")
	case remaining < fleet.GrantRenewalWindow:
		return day + " (in " + fleet.FormatDuration(remaining.Truncate(time.Minute)) + ")"
	}
	return day
}

func (p *program) accessInfo() *cobra.Command {
	return &cobra.Command{
		Use: "info FILE", Short: "Show the users, roles and expiry in a talosconfig or kubeconfig", Example: "  talos-manager cluster access info ~/.talos/config",
		Args: expectArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := p.readCredentialContexts(inputPath(args[0]))
			if err != nil {
				return err
			}
			return p.show(all, func(t *term.Table) {
				t.Row("CONTEXT", "API", "USER", "ROLES", "EXPIRES", "ENDPOINT")
				for _, identity := range all {
					name, until := identity.Context, identity.UnknownReason
					if identity.Current {
						name = "* " + name
					}
					if until == "" {
						until = formatExpiry(t, identity.NotAfter)
					}
					t.Row(name, string(identity.API), identity.Name, strings.Join(identity.Roles, ", "), until, strings.Join(identity.Endpoints, ", "))
				}
			})
		},
	}
}

func (p *program) readCredentialContexts(file string) ([]machineconfig.ContextIdentity, error) {
	text, err := p.readInput(file)
	if err != nil {
		return nil, clierr.WithFileName(file, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("specify a talosconfig or kubeconfig file"))
	}
	all, err := machineconfig.ParseIdentities(incoming.Normalize(text))
	if _, asItIs := machineconfig.ParseIdentities(text); err == nil && asItIs != nil {
		p.Notef("warning: talosctl and kubectl cannot read %s as it is: %v", file, asItIs)
	}
	return all, clierr.WithFileName(file, err)
}

func (p *program) accessRenew() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "renew CLUSTER FILE", Short: "Renew the certificate in a talosconfig or kubeconfig",
		Long: `Renew the certificate in a talosconfig or kubeconfig, with the same permissions and lifetime. Other
clusters' contexts in the file are not changed. This also works after a CA rotation.`,
		Example: "  talos-manager cluster access renew prod ~/.talos/config", Args: expectArgs("CLUSTER", "FILE"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			cluster, file := args[0], inputPath(args[1])
			if file == stdinName {
				return &term.UsageError{Text: "cluster access renew: cannot read stdin, because the file is updated in place", Hint: "specify a file"}
			}
			all, err := p.readCredentialContexts(file)
			if err != nil {
				return err
			}
			current, err := findClusterContext(all, cluster)
			if err != nil {
				return clierr.WithFileName(file, err)
			}
			kind := credentialKind{name: "talosconfig", api: string(current.API), merge: creds.MergeTalosconfig, fetch: func(c *client.Client) func(context.Context, string) ([]byte, error) { return c.Kubeconfig }}
			request := client.NewAccess{Opens: kind.api}
			if current.API == fleet.KubernetesAPI {
				kind.name, kind.merge = "kubeconfig", creds.MergeKubeconfig
			} else {
				request.Endpoints, request.Nodes = current.Endpoints, current.Nodes
			}
			issued, err := findIssuedAccess(ctx, c, cluster, current)
			if err != nil {
				return err
			}
			known := force || issued.Opens != ""
			if !known {
				if known, err = pointsAtCluster(ctx, c, cluster, current); err != nil {
					return err
				}
			}
			if current.API == fleet.TalosAPI { // a Talos certificate does not name its user
				request.For = issued.For
			}
			if !current.isAdmin() {
				request.For, request.As, request.Lasts = cmp.Or(current.Name, request.For), current.Roles, lifetimeOf(current).String()
			}
			if err := creds.CheckDestination(file, true); err != nil {
				return err
			}
			kind.merge = creds.KeepingCurrentContext(kind.merge)
			text, err := kind.issueAndMerge(ctx, c, cluster, request, file, known)
			if fleet.KindOf(err) == fleet.Refused {
				return fleet.Errorf(fleet.Refused, "%w", err).WithHint("if it is the same cluster, from before a CA rotation, add --force")
			}
			if err != nil {
				return err
			}
			if err := creds.SavePrivateFile(file, text, true); err != nil {
				return err
			}
			p.Notef("updated %s with a new certificate for %s", file, cluster)
			if issued.ID != "" { // an older manager has no IDs
				_, err = c.DismissAccess(ctx, cluster, issued.ID)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace the context even if it seems to belong to another cluster with the same name")
	return cmd
}

// findIssuedAccess looks up a context's certificate among the cluster's issued credentials. It returns the zero value if there
// is no match.
func findIssuedAccess(ctx context.Context, c *client.Client, cluster string, current credentialContext) (client.Access, error) {
	l, err := c.Accesses(ctx, cluster)
	for _, a := range l.Items {
		if a.Certificate == current.Certificate || a.Certificate == "" && a.Opens == string(current.API) && a.Until.Equal(current.NotAfter) {
			return a, err
		}
	}
	return client.Access{}, err
}

// lifetimeOf rounds away the few minutes by which a certificate is backdated.
func lifetimeOf(c credentialContext) time.Duration {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	return cmp.Or(lifetime.Round(time.Hour), lifetime.Round(time.Second))
}

func (p *program) accessDismiss() *cobra.Command {
	return &cobra.Command{
		Use: "dismiss CLUSTER ID", Short: "End the expiry warning of a talosconfig or kubeconfig",
		Long: `End the expiry warning of a file that is no longer used. The warning and the list have its ID. The file
stays valid until it expires.`,
		Example: "  talos-manager cluster access dismiss prod ID", Args: expectArgs("CLUSTER", "ID"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			a, err := c.DismissAccess(ctx, args[0], args[1])
			if err != nil {
				return err
			}
			p.Notef("the expiry of the file of %s no longer causes a warning", a.For)
			return p.show(a, func(*term.Table) {})
		}),
	}
}

// pointsAtCluster reports whether a context uses the cluster's endpoint or the public address of a control plane. Private
// addresses prove little, because many networks share them.
func pointsAtCluster(ctx context.Context, c *client.Client, cluster string, current credentialContext) (bool, error) {
	v, err := c.Cluster(ctx, cluster)
	if err != nil {
		return false, err
	}
	l, err := c.Servers(ctx, client.ServerFilter{Cluster: cluster, Role: client.ControlPlane})
	hosts := []string{hostOf(v.Endpoint)}
	for _, s := range l.Items {
		hosts = append(hosts, s.IPv4, s.IPv6)
	}
	return slices.ContainsFunc(current.Endpoints, func(endpoint string) bool { return hostOf(endpoint) != "" && slices.Contains(hosts, hostOf(endpoint)) }), err
}

// hostOf returns the host of an address that may have a scheme and a port.
func hostOf(address string) string {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	address, _, _ = strings.Cut(address, "/")
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// credentialContext is one context of a talosconfig or kubeconfig.
type credentialContext machineconfig.ContextIdentity

// isAdmin reports whether this is an admin kubeconfig, as control planes issue it.
func (c credentialContext) isAdmin() bool {
	return c.API == fleet.KubernetesAPI && len(c.Roles) == 1 && c.Roles[0] == "system:masters"
}

// findClusterContext finds a cluster's context by the name that talos-manager and talosctl give it.
func findClusterContext(all []machineconfig.ContextIdentity, cluster string) (credentialContext, error) {
	var names []string
	var unusable error // a file can have a context from --login besides one with a certificate
	for _, identity := range all {
		names = append(names, identity.Context)
		if _, suffix, _ := strings.Cut(identity.Context, "@"); identity.Context != cluster && suffix != cluster {
			continue
		}
		if identity.UnknownReason == "" {
			return credentialContext(identity), nil
		}
		unusable = fleet.Errorf(fleet.Refused, "context %s cannot be renewed: %s", identity.Context, identity.UnknownReason).WithHint("fetch a new one: talos-manager cluster talosconfig %s --merge", cluster)
	}
	if unusable != nil {
		return credentialContext{}, unusable
	}
	return credentialContext{}, fleet.Errorf(fleet.NotFound, "no context for cluster %s", cluster).WithHint("available contexts: %s", strings.Join(names, ", "))
}
