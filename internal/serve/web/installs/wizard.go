package installs

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	serversPath = "/install"
	planPath    = "/install/plan"
)

// selection holds the servers that a request names.
type selection struct {
	Servers []fleet.Server // in the order of the request
	LeftOut []leftOut
	active  map[string]fleet.Operation // by server id

	mayAssign func(clusterID string) bool
}

// leftOut is a server that Talos cannot be installed on now.
type leftOut struct {
	ID, Name, Reason string
	OperationID      string // of the operation that runs on it, or ""
}

func (s *Site) loadSelection(ctx context.Context, refs []string) (selected selection, err error) {
	if len(refs) > page.MaxWizardServers {
		return selected, fleet.Errorf(fleet.Invalid, "install Talos on %d servers: the limit is %d at a time", len(refs), page.MaxWizardServers).
			WithHint("select fewer, and install the rest once these have started")
	}
	selected.mayAssign = func(clusterID string) bool { return page.May(ctx, "assign-server", clusterID) }
	if selected.active, err = s.loadActiveOperations(ctx); err != nil {
		return selected, err
	}

	servers, err := s.loadServers(ctx, refs)
	if err != nil {
		return selected, err
	}

	seen := map[string]bool{} // a server may be given both by name and by id
	for _, v := range servers {
		if seen[v.ID] {
			continue
		}
		seen[v.ID] = true
		if reason := selected.obstacle(v); reason != "" {
			selected.LeftOut = append(selected.LeftOut, leftOut{v.ID, v.Name, reason, selected.active[v.ID].ID})
		} else {
			selected.Servers = append(selected.Servers, v)
		}
	}
	return selected, nil
}

// loadServers returns the server of each ref. IDs share one query; a name costs its own.
func (s *Site) loadServers(ctx context.Context, refs []string) ([]fleet.Server, error) {
	if len(refs) == 0 {
		return nil, nil // an empty filter matches all servers
	}
	found, err := s.Store.Servers(ctx, store.ServerFilter{IDs: refs, IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	indexes := map[string]int{}
	for i := range found {
		indexes[found[i].ID] = i
	}

	servers := make([]fleet.Server, len(refs))
	for i, ref := range refs {
		if j, ok := indexes[ref]; ok {
			servers[i] = found[j]
		} else if servers[i], err = s.Store.Server(ctx, ref); err != nil {
			return nil, err
		}
	}
	return servers, nil
}

// loadActiveOperations returns the unfinished operations by server id.
func (s *Site) loadActiveOperations(ctx context.Context) (map[string]fleet.Operation, error) {
	all, err := s.Store.Operations(ctx, store.OperationFilter{Active: true})
	byServer := map[string]fleet.Operation{}
	for _, op := range all {
		byServer[op.ServerID] = op
	}
	return byServer, err
}

// obstacle returns why the wizard must not touch v, or "".
func (s selection) obstacle(v fleet.Server) string {
	op, busy := s.active[v.ID]
	switch {
	case busy && op.Kind == verb.Install.Kind:
		return "An install is already running, started by " + op.Actor
	case busy && !s.isReading(v):
		return "Another operation is running: " + page.KindTitle(op.Kind)
	case v.IsNode():
		return "It is a node; detach it from its cluster first"
	case v.IsUnadopted() && !v.WasNode():
		return "It is already running in its cluster; adopt it instead"
	case !v.MissingAt.IsZero():
		return "Its account no longer lists it"
	case (!v.Assignment.Assigned() || v.Assignment.Draft) && !s.mayAssign(v.Assignment.ClusterID):
		return "An administrator must assign it to a cluster first"
	}
	return ""
}

// isReading reports whether an operation is reading the disks of v.
func (s selection) isReading(v fleet.Server) bool { return s.active[v.ID].Kind == verb.Rescue.Kind }

// needsReading reports whether the disks of v are unknown, and no operation reads them.
func (s selection) needsReading(v fleet.Server) bool { return v.Facts.At.IsZero() && !s.isReading(v) }

// checkUnchanged refuses a form without servers, and one whose servers became unavailable after its page was shown.
func (s selection) checkUnchanged() error {
	if len(s.LeftOut) > 0 {
		return fleet.Errorf(fleet.Conflict, "server %s: %s", s.LeftOut[0].Name, s.LeftOut[0].Reason).WithHint("nothing was started")
	}
	if len(s.Servers) == 0 {
		return fleet.Errorf(fleet.Invalid, "no servers selected").WithHint("select the servers to install Talos on")
	}
	return nil
}

// commonCluster returns the id of the cluster of the assigned servers. It returns "" if there are none, or several.
func commonCluster(servers []fleet.Server) (id string, several bool) {
	for _, v := range servers {
		switch cluster := v.Assignment.ClusterID; {
		case cluster == "" || cluster == id:
		case id != "":
			return "", true
		default:
			id = cluster
		}
	}
	return id, false
}

func allAssigned(servers []fleet.Server) bool {
	return !slices.ContainsFunc(servers, func(v fleet.Server) bool { return !v.Assignment.Assigned() })
}

func serverRefs(servers []fleet.Server) (refs []string) {
	for _, v := range servers {
		refs = append(refs, v.Ref())
	}
	return refs
}

// serversURL returns the address of the wizard's page at path for these servers.
func serversURL(path string, refs []string) string {
	return page.WithQuery(path, url.Values{"server": refs})
}

// withRowErrors attaches the errors of single servers to r, so that the rejected page shows them in their rows.
func withRowErrors(r *http.Request, byServer map[string]page.Notice) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), page.RowErrorsKey{}, byServer))
}

func findRowError(ctx context.Context, serverID string) (page.Notice, bool) {
	all, _ := ctx.Value(page.RowErrorsKey{}).(map[string]page.Notice)
	n, ok := all[serverID]
	return n, ok
}
