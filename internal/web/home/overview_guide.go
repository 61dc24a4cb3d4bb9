package home

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// guide leads a new user from nothing to the first cluster; it is gone when the first node is Ready.
type guide struct {
	Key                                          records.SSHKey
	Accounts, Servers, Clusters, Assigned, Ready int
	Installing                                   int // servers on the way
	Talos, Kubernetes                            string
	Suggested                                    string      // endpoint of the first server that could be a control plane
	Cluster                                      page.Option // the first
	Free                                         []guideServer
	Install                                      string // address of the wizard for the assigned servers
}

// guideServer is a server to be given a role.
type guideServer struct {
	ID, Name, Product, Location string
	Role                        fleet.Role // that its name says
}

const guideFree = 12 // servers to choose roles for; the table has all

// step is the first one that is not done, counted from 1; 0 when all are.
func (g guide) step() int {
	if g.Ready > 0 {
		return 0
	}
	for i, done := range []bool{g.Key.Line != "", g.Accounts > 0, g.Servers > 0, g.Clusters > 0, g.Assigned > 0} {
		if !done {
			return i + 1
		}
	}
	return guideSteps
}

const guideSteps = 6

func (s *Site) guideOf(r *http.Request, briefs []store.ServerBrief, existing []fleet.Cluster, accounts []fleet.Account) (guide, error) {
	g := guide{Accounts: len(accounts), Clusters: len(existing), Key: records.PublicSSHKey(s.RescueKey), Talos: s.Manager.DefaultTalos(r.Context())}
	g.Kubernetes = machineconfig.DefaultKubernetesFor(g.Talos)
	install := url.Values{}
	for _, v := range briefs {
		if v.Missing {
			continue
		}
		g.Servers++
		switch v.State {
		case fleet.Ready, fleet.Unhealthy: // it was Ready once
			g.Ready++
		case fleet.Installing, fleet.Configured:
			g.Installing++
		}
		switch {
		case v.ClusterID != "":
			g.Assigned++
			if v.State == fleet.Known && len(install["server"]) < page.MaxWizardServers {
				install.Add("server", v.ID)
			}
		case len(g.Free) < guideFree:
			g.Free = append(g.Free, guideServer{v.ID, v.Name, v.Product, v.Location, fleet.GuessRole(v.Name)})
		}
	}

	if len(install) > 0 {
		g.Install = "/install?" + install.Encode()
	}
	if g.step() == 0 {
		return guide{Ready: g.Ready}, nil
	}

	if len(existing) > 0 {
		g.Cluster = page.Option{Value: existing[0].ID, Name: existing[0].Name}
	}
	free, err := s.Store.Servers(r.Context(), store.ServerFilter{Unassigned: true, WithoutFacts: true, Limit: page.PerPage})
	g.Suggested = records.SuggestEndpoint(free)
	return g, err
}

// GuideAccount adds the first account.
func (s *Site) GuideAccount(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	account, err := records.ParseAccountForm(r)
	if err != nil {
		return s.RejectForm(w, r, s.Overview, err)
	}
	a, err := s.Manager.AddAccount(ctx, access.Actor(ctx), account)
	if err != nil {
		return s.RejectForm(w, r, s.Overview, err)
	}
	n, err := s.Store.CountServers(ctx, store.ServerFilter{AccountID: a.ID})
	if err != nil {
		return err
	}
	return s.RedirectDone(w, r, "/", "Added "+a.Name+": it lists "+page.FormatCount(n, "server"))
}

// GuideCluster creates the first cluster.
func (s *Site) GuideCluster(w http.ResponseWriter, r *http.Request) error {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	c, err := s.Manager.CreateCluster(r.Context(), access.Actor(r.Context()), client.NewCluster{Name: value("name"), Endpoint: value("endpoint")})
	if err != nil {
		return s.RejectForm(w, r, s.Overview, err)
	}
	return s.RedirectDone(w, r, "/", "Created "+c.Name+": choose its servers now")
}

// GuideAssign gives free servers their roles in the first cluster.
func (s *Site) GuideAssign(w http.ResponseWriter, r *http.Request) error {
	cluster, refs := r.PostFormValue("cluster"), []string{}
	for name := range r.PostForm {
		if id, is := strings.CutPrefix(name, "role-"); is && r.PostFormValue(name) != "" {
			refs = append(refs, id)
		}
	}
	if len(refs) == 0 {
		return s.RejectForm(w, r, s.Overview, fleet.Errorf(fleet.Invalid, "no server was given a role").WithHint("a cluster needs one control plane at least; three survive the loss of one"))
	}
	slices.Sort(refs)
	refused := s.ForEachServer(r, refs, func(v fleet.Server) error {
		role := r.PostFormValue("role-" + v.ID)
		_, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), v.ID, client.AssignmentChange{Cluster: &cluster, Role: &role})
		return err
	})
	if refused.Err != nil {
		return s.RejectForm(w, r, s.Overview, refused.Err)
	}
	return s.RedirectDone(w, r, "/", page.FormatCount(len(refs), "server")+" assigned: install Talos on them now")
}
