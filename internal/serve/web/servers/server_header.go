package servers

import (
	"context"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

var (
	overviewTab = page.Tab{Name: "Overview", Path: ""}
	configTab   = page.Tab{Name: "Machine config", Path: "/config"}
	disksTab    = page.Tab{Name: "Disks", Path: "/disks"}
	servicesTab = page.Tab{Name: "Services", Path: "/services"}
	historyTab  = page.Tab{Name: "History", Path: "/history"}
	logsTab     = page.Tab{Name: "Logs", Path: "/logs"} // a button in the header, not in the row of tabs
)

// serverHeaderData holds the data that all pages of a server show at the top.
type serverHeaderData struct {
	Server  fleet.Server
	Order   fleet.Order // zero unless the manager has created it
	Cost    client.CostSum
	Row     records.ServerRow
	Code    condition.Code
	Tab     page.Tab
	Actions []page.Action
	Causes  []condition.Cause
}

// loadServerHeader loads the header of the server that r names. If a person has opened the page, it also requests a check of the
// cluster, whose result arrives by the stream.
func (s *Site) loadServerHeader(r *http.Request, tab page.Tab) (d serverHeaderData, err error) {
	ctx := r.Context()
	d.Tab = tab
	if d.Server, err = s.Store.Server(ctx, r.PathValue("ref")); err != nil {
		return d, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return d, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return d, err
	}
	d.Row = records.ServerRows([]fleet.Server{d.Server}, clusters, standing)[0]
	d.Code = standing.ServerCondition(d.Server).Code
	owners, err := s.ExtensionOwners(ctx)
	if err != nil {
		return d, err
	}
	if d.Order, err = s.OrderOf(ctx, d.Server); err != nil {
		return d, err
	}
	if d.Cost, err = s.Manager.ServerCost(ctx, d.Server); err != nil {
		return d, err
	}
	subject := records.ServerSubject(&d.Server, standing)
	subject.HasExtension, subject.HasOrder = owners[d.Server.ID], d.Order.ID != ""
	d.Actions = page.Actions(ctx, subject)

	causes, err := s.FleetCauses(ctx)
	if err != nil {
		return d, err
	}
	for _, c := range causes {
		if slices.Contains(c.ServerIDs, d.Server.ID) {
			d.Causes = append(d.Causes, c)
		}
	}
	if d.Server.IsNode() && !page.IsStream(r) {
		s.Reconciler.RequestCheckup(d.Row.ClusterID)
	}
	return d, nil
}

func (d serverHeaderData) href(path string) string { return "/servers/" + d.Server.ID + path }

// may reports whether the viewer may do an action to the server.
func (d serverHeaderData) may(ctx context.Context, action string) bool {
	return page.May(ctx, action, d.Server.Assignment.ClusterID)
}

// newView returns a view with the title, breadcrumbs, address and the header's live parts set.
func (d serverHeaderData) newView() page.View {
	s := d.Server
	v := page.View{
		Title: s.Name, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.href(d.Tab.Path),
		Parts: []page.Part{
			{ID: "server-head", Key: page.HashKey([]any{d.Row, d.Cost, d.Actions, len(d.Causes), s.Locked, s.TalosVersion}), Component: serverTitle(d)},
			d.causesPart(),
		},
		ReloadOn: reloadOn(), RefreshInterval: page.CauseRefreshInterval,
	}
	if d.Tab != overviewTab {
		v.Title, v.Crumbs = d.Tab.Name, append(v.Crumbs, page.Crumb{Name: s.Name, Href: d.href("")})
	}
	return v
}

// reloadOn returns a filter for changes to the header's tables and to the given ones.
func reloadOn(tables ...string) func(store.Change) bool {
	return page.MatchTables(append(tables, "servers", "clusters")...)
}

func (d serverHeaderData) causesPart() page.Part { return page.CausesPart(d.Causes, "") }

// action returns the action with this command. Its Href is empty if the server does not offer it now.
func (d serverHeaderData) action(command string) page.Action {
	return page.FindAction(d.Actions, command)
}

// setupAction returns the action that makes the server a node. Its Href is empty if there is none.
func (d serverHeaderData) setupAction() page.Action {
	switch d.Code {
	case condition.Unadopted:
		return d.action("server adopt")
	case condition.Free, condition.NotInstalled, condition.InRescue:
		return d.action("server install")
	}
	return page.Action{}
}
