package clusters

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// accessData holds no secrets: files are made when they are downloaded.
type accessData struct {
	ID, Name, Endpoint string
	Bootstrapped       bool
	TalosEndpoints     []string // addresses of the control planes

	ManagerURL                 string // as the viewer reaches it
	KubernetesGroup, TalosRole string // of the viewer; TalosRole is "" without access
}

// grantList is who has downloaded a talosconfig or a kubeconfig, and who may know the keys of the CAs.
type grantList struct {
	KeyHolders []client.RemainingAccess
	Grants     []fleet.Grant
	Downloads  []fleet.Event // from releases that recorded no grants
	Actions    []page.Action
}

// LoadAccessPage loads the tab with a cluster's talosconfigs, kubeconfigs and secrets.
func (s *Site) LoadAccessPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	c := f.Cluster
	d := accessData{ID: c.ID, Name: c.Name, Endpoint: c.Endpoint, Bootstrapped: f.header.Bootstrapped}
	level := rights.CallerOf(ctx).Rights.In(c.ID)
	d.KubernetesGroup, d.TalosRole = manage.ClusterRole(fleet.KubernetesAPI, level), manage.ClusterRole(fleet.TalosAPI, level)
	d.ManagerURL = managerURL(r)
	controlPlanes, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Role: fleet.ControlPlane, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return page.View{}, err
	}
	for _, n := range controlPlanes {
		if n.Address() != "" {
			d.TalosEndpoints = append(d.TalosEndpoints, n.Address())
		}
	}

	grants, err := s.loadGrants(ctx, f)
	if err != nil {
		return page.View{}, err
	}
	secrets := secretsData{ID: c.ID, Name: c.Name}
	if secrets.InUseReason, err = s.Manager.InUseReason(ctx, c); err != nil {
		return page.View{}, err
	}

	v := f.view("/access", accessTab(d, grants, secrets),
		page.NewPart("cluster-access", d, downloadCards), page.NewPart("cluster-grants", grants, grantsCard), page.NewPart("cluster-secrets", secrets, secretsCard))
	v.ReloadOn, v.Commands = reloadOn("events"), accessCommands(c.Name)
	return v, nil
}

// managerURL returns the address at which the sender of r reaches the manager. Servers may know it by another one.
func managerURL(r *http.Request) string {
	if access.IsHTTPS(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

func (s *Site) loadGrants(ctx context.Context, f frame) (list grantList, err error) {
	list.Actions = f.header.Actions
	if list.Grants, err = s.Store.Grants(ctx, f.Cluster.ID); err != nil {
		return list, err
	}
	remaining, err := s.Manager.RemainingAccess(ctx, client.RemainingAccessFilter{Cluster: f.Cluster.ID})
	if err != nil {
		return list, err
	}
	list.KeyHolders = slices.DeleteFunc(remaining, func(a client.RemainingAccess) bool { return a.Through == client.ThroughFile })

	events, err := s.Store.Events(ctx, store.EventFilter{Subject: "cluster", TargetID: f.Cluster.ID, Verb: "cluster.", Limit: 200})
	for _, e := range events {
		if n := len(list.Grants); n > 0 && !e.At.Before(list.Grants[n-1].At) {
			continue
		}
		if (e.Verb == "cluster.talosconfig" || e.Verb == "cluster.kubeconfig") && len(list.Downloads) < page.HistoryLength {
			list.Downloads = append(list.Downloads, e)
		}
	}
	return list, err
}

func accessCommands(name string) []page.Command {
	path := "/api/v1/clusters/" + name
	return []page.Command{
		{Label: "Use kubectl with your own role", CLI: "cluster kubeconfig " + name + " --login --merge"},
		{Label: "Create an admin talosconfig", CLI: "cluster talosconfig " + name + " -f talosconfig", API: "GET " + path + "/talosconfig"},
		{Label: "Create a read-only talosconfig for a month", CLI: "cluster talosconfig " + name + " --role os:reader --expires 30d -f talosconfig", API: "POST " + path + `/access {"opens": "talos", "as": ["os:reader"], "lasts": "30d"}`},
		{Label: "Fetch an admin kubeconfig", CLI: "cluster kubeconfig " + name + " -f kubeconfig", API: "GET " + path + "/kubeconfig"},
		{Label: "List who has access", CLI: "cluster access list " + name, API: "GET " + path + "/access"},
		{Label: "List outstanding credentials", CLI: "cluster access remaining " + name, API: "GET /api/v1/remaining-access?cluster=" + name},
		{Label: "Replace its secrets before the first install", CLI: "cluster replace-secrets " + name + " --secrets @secrets.yaml", API: "PUT " + path + `/secrets {"secrets": "…"}`},
		{Label: "Create a secrets bundle from a control plane’s machine config", CLI: "secrets generate --from-controlplane-config controlplane.yaml -o secrets.yaml"},
	}
}

// DownloadLoginKubeconfig sends a kubeconfig without secrets.
func (s *Site) DownloadLoginKubeconfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	config, err := manage.LoginKubeconfig(&c, managerURL(r))
	if err != nil {
		return err
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", c.Name+"-login.yaml", config)
	return nil
}

// DownloadTalosconfig issues a talosconfig. It is a POST, because it is audited and no browser may prefetch it.
func (s *Site) DownloadTalosconfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	lifetime, err := parseLifetime(r.PostFormValue("days"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccessPage, err)
	}
	grant := manage.GrantRequest{API: fleet.TalosAPI, Holder: r.PostFormValue("for"), Lifetime: lifetime}
	if role := r.PostFormValue("role"); role != "" {
		grant.Roles = []string{role}
	}

	config, err := s.Manager.IssueGrant(r.Context(), access.Actor(r.Context()), c.ID, grant)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccessPage, err)
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", manage.GrantFileName(c.Name, fleet.TalosAPI, grant.Holder), config)
	return nil
}

// DownloadKubeconfig issues a kubeconfig for the form's user. Without a user, it fetches the administrator's from a control plane.
func (s *Site) DownloadKubeconfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	config, err := s.issueKubeconfig(r, c)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccessPage, err)
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", manage.GrantFileName(c.Name, fleet.KubernetesAPI, r.PostFormValue("user")), config)
	return nil
}

func (s *Site) issueKubeconfig(r *http.Request, c fleet.Cluster) ([]byte, error) {
	ctx, user := r.Context(), strings.TrimSpace(r.PostFormValue("user"))
	if user == "" {
		config, err := s.Operations.FetchKubeconfig(ctx, c.ID)
		if err != nil {
			return nil, err
		}
		return config, s.Manager.RecordAdminKubeconfig(ctx, access.Actor(ctx), c, config)
	}

	lifetime, err := parseLifetime(r.PostFormValue("days"))
	if err != nil {
		return nil, err
	}
	groups := strings.FieldsFunc(r.PostFormValue("groups"), isListSeparator)
	return s.Manager.IssueGrant(ctx, access.Actor(ctx), c.ID, manage.GrantRequest{
		API: fleet.KubernetesAPI, Holder: user, Roles: groups, Lifetime: lifetime,
		Rights: fleet.KubernetesRights{Role: r.PostFormValue("rights"), Namespace: strings.TrimSpace(r.PostFormValue("namespace"))},
	})
}

// parseLifetime parses a number of days. It returns 0, which means the default of a year, for "".
func parseLifetime(days string) (time.Duration, error) {
	if days == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(days))
	if err != nil || n < 1 || n > 10*366 {
		return 0, fleet.Errorf(fleet.Invalid, "%q is not a number of days", days).WithHint("enter a number, such as 30")
	}
	return time.Duration(n) * 24 * time.Hour, nil
}

func talosRoleOptions() []page.Option {
	return page.BuildOptions(nil, manage.TalosRoles(), func(role string) page.Option { return page.Option{Value: role, Name: role} })
}

func kubernetesRightsOptions() []page.Option {
	return []page.Option{
		{Value: "view", Name: "View: read everything except Secrets"},
		{Value: "edit", Name: "Edit: change workloads and Secrets"},
		{Value: "admin", Name: "Admin: also manage RBAC"},
		{Value: "", Name: "None: create the binding yourself"},
	}
}

func holderOf(a client.RemainingAccess) string { return a.Holder }

func describeExpiry(g fleet.Grant) string {
	day, left := g.ExpiresAt.UTC().Format(time.DateOnly), time.Until(g.ExpiresAt)
	switch {
	case left < 0:
		return "expired on " + day
	case left < fleet.GrantRenewalWindow:
		return "expires on " + day + ", in " + fleet.FormatDuration(left.Truncate(time.Hour)+time.Hour)
	}
	return "until " + day
}

// loginCommands returns the commands that set up and try the viewer's own access.
func (d accessData) loginCommands() string {
	commands := "talos-manager login --url " + page.ShellQuote(d.ManagerURL) +
		"\ntalos-manager cluster kubeconfig " + d.Name + " --login --merge\nkubectl get nodes"
	if d.TalosRole == "" {
		return commands
	}
	return commands + "\ntalos-manager talosctl " + d.Name + " -- get members"
}

// exampleNode returns a node's address for the example commands.
func (d accessData) exampleNode() string {
	if len(d.TalosEndpoints) == 0 {
		return "ADDRESS"
	}
	return d.TalosEndpoints[0]
}
