package records

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// extensionList is the card with the own extensions of a cluster or a server. The card is hidden without rows.
type extensionList struct {
	Rows    []extensionRow
	Install page.Action // zero if it is not possible now
}

type extensionRow struct {
	Name, Version string
	Status        page.Status   // without a tone if nothing is expected or known yet
	Owners        []page.Option // links to the clusters or servers that have the setting, unless the page is theirs
	MoreOwners    int
	OwnersLabel   string
	Services      []page.Option // links to their logs on a node that runs the extension
	RemoveURL     string        // "" if the setting belongs to Owners
}

// maxOwnersShown limits the servers that a row names.
const maxOwnersShown = 5

func extensionsPart(l extensionList) page.Part {
	return page.NewPart("own-extensions", l, extensionsCard)
}

// ExtensionOwners returns the IDs of the clusters and servers that have an extension in their own settings.
func (s *Site) ExtensionOwners(ctx context.Context) (map[string]bool, error) {
	uses, err := s.Store.ExtensionUses(ctx)
	owners := map[string]bool{}
	for _, u := range uses {
		owners[u.OwnerID] = true
	}
	return owners, err
}

// ClusterExtensionsPart returns the card of a cluster's extensions. Extensions of single servers come last.
func (s *Site) ClusterExtensionsPart(ctx context.Context, c fleet.Cluster) (page.Part, error) {
	uses, err := s.Store.ExtensionUses(ctx)
	uses = slices.DeleteFunc(uses, func(u fleet.ExtensionUse) bool { return u.Scope == fleet.ScopeCluster && u.OwnerID != c.ID })
	if err != nil || len(uses) == 0 {
		return extensionsPart(extensionList{}), err
	}
	servers, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return page.Part{}, err
	}

	l := extensionList{Install: page.FindAction(page.Actions(ctx, page.Subject{Cluster: &c}), verb.InstallClusterExtension.Command())}
	groups := groupByExtension(servers, uses)
	for _, g := range groups {
		row := newExtensionRow(g.use.Extension, g.servers)
		if g.use.Scope == fleet.ScopeCluster {
			row.RemoveURL = removeExtensionURL(verb.RemoveClusterExtension, g.use)
		} else {
			row.OwnersLabel, row.MoreOwners = "Only for", max(0, len(g.servers)-maxOwnersShown)
			for _, v := range g.servers[:len(g.servers)-row.MoreOwners] {
				row.Owners = append(row.Owners, page.Option{Value: "/servers/" + v.ID, Name: v.Name})
			}
		}
		l.Rows = append(l.Rows, row)
	}
	return extensionsPart(l), nil
}

// extensionGroup is a cluster's use of an extension, or the uses of one extension by servers, with the servers that follow it.
type extensionGroup struct {
	use     fleet.ExtensionUse
	servers []fleet.Server
}

// groupByExtension returns a group for each use by a cluster, even if no server follows it, and then the groups of servers.
func groupByExtension(servers []fleet.Server, uses []fleet.ExtensionUse) (groups []extensionGroup) {
	for _, u := range uses {
		if u.Scope == fleet.ScopeCluster {
			groups = append(groups, extensionGroup{use: u})
		}
	}
	for _, v := range servers {
		for _, u := range usesOf(v, uses) {
			i := slices.IndexFunc(groups, func(g extensionGroup) bool {
				return g.use.Scope == u.Scope && g.use.Extension.Digest == u.Extension.Digest
			})
			if i < 0 {
				i, groups = len(groups), append(groups, extensionGroup{use: u})
			}
			groups[i].servers = append(groups[i].servers, v)
		}
	}
	return groups
}

// usesOf returns, for each extension that a server should run, the use that gives it.
func usesOf(v fleet.Server, uses []fleet.ExtensionUse) (all []fleet.ExtensionUse) {
	for _, e := range fleet.ExtensionsOf(v, uses) {
		use := fleet.ExtensionUse{Scope: fleet.ScopeCluster, OwnerID: v.Assignment.ClusterID, Extension: e}
		if slices.ContainsFunc(uses, func(u fleet.ExtensionUse) bool { return u.OwnerID == v.ID && u.Extension.Name == e.Name }) {
			use.Scope, use.OwnerID = fleet.ScopeServer, v.ID
		}
		all = append(all, use)
	}
	return all
}

// ServerExtensionsPart returns the card with the extensions that a server should run. actions are those of its page.
func (s *Site) ServerExtensionsPart(ctx context.Context, v fleet.Server, cluster string, actions []page.Action) (page.Part, error) {
	uses, err := s.Store.ExtensionUses(ctx)
	l := extensionList{Install: page.FindAction(actions, verb.InstallServerExtension.Command())}
	for _, u := range usesOf(v, uses) {
		e := u.Extension
		row := extensionRow{Name: e.Name, Version: e.Version, Status: extensionStatusOn(v, e)}
		if u.Scope == fleet.ScopeServer {
			row.RemoveURL = removeExtensionURL(verb.RemoveServerExtension, u)
		} else {
			row.OwnersLabel, row.Owners = "From cluster", []page.Option{{Value: "/clusters/" + u.OwnerID, Name: cluster}}
		}
		if v.Image.HasOwnExtension(e.ID()) {
			for _, id := range e.Services {
				row.Services = append(row.Services, page.Option{Value: "/servers/" + v.ID + "/logs?log=" + url.QueryEscape(id), Name: id})
			}
		}
		l.Rows = append(l.Rows, row)
	}
	return extensionsPart(l), err
}

func removeExtensionURL(v verb.Verb, u fleet.ExtensionUse) string {
	return page.ActionURL(v, u.OwnerID, url.Values{"extension": {u.Extension.Name}})
}

// newExtensionRow counts the nodes among servers that were last seen with the extension.
func newExtensionRow(e fleet.Extension, servers []fleet.Server) extensionRow {
	nodes, running := 0, 0
	for _, v := range servers {
		if v.IsNode() {
			nodes++
		}
		if v.Image.HasOwnExtension(e.ID()) {
			running++
		}
	}

	status := page.Status{Tone: page.Ok, Label: fmt.Sprintf("On %d of %s", running, fleet.FormatCount(nodes, "node"))}
	switch {
	case nodes == 0:
		status = page.Status{Label: "Not on any node yet"}
	case running < nodes:
		status.Tone = page.Attention
	}
	return extensionRow{Name: e.Name, Version: e.Version, Status: status}
}

func extensionStatusOn(v fleet.Server, e fleet.Extension) page.Status {
	switch {
	case !v.IsNode():
		return page.Status{Label: "Pending install"}
	case v.Image == nil:
		return page.Status{Label: "Not checked yet"}
	case v.Image.HasOwnExtension(e.ID()):
		return page.Status{Tone: page.Ok, Label: "Installed"}
	case slices.ContainsFunc(v.Image.OwnExtensions, func(id string) bool { name, _, _ := fleet.ParseExtensionID(id); return name == e.Name }):
		return page.Status{Tone: page.Attention, Label: "Version mismatch"}
	}
	return page.Status{Tone: page.Attention, Label: "Not installed"}
}
