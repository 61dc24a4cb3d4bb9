package api

import (
	"context"
	"maps"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// names maps record IDs to names.
type names map[string]string

// ref returns a reference to a record. A deleted record has no name.
func (n names) ref(id string) client.Ref { return client.Ref{ID: id, Name: n[id]} }

// optionalRef is like ref, but returns nil for an empty ID.
func (n names) optionalRef(id string) *client.Ref {
	if id == "" {
		return nil
	}
	r := n.ref(id)
	return &r
}

func (a *api) loadNames(ctx context.Context) (names, error) { return a.store.Names(ctx) }

// loadOperationNames returns the names of the servers and clusters that the operations refer to.
func (a *api) loadOperationNames(ctx context.Context, all ...fleet.Operation) (names, error) {
	n := names{}
	clusters, err := a.store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range clusters {
		n[v.ID] = v.Name
	}
	var ids []string
	for _, o := range all {
		if o.ServerID != "" {
			ids = append(ids, o.ServerID)
		}
	}
	servers, err := a.store.ServerNames(ctx, ids)
	maps.Copy(n, servers)
	return n, err
}

// activeOperations returns each server's unfinished operation, by server ID.
func (a *api) activeOperations(ctx context.Context, f store.OperationFilter) (map[string]*client.Active, error) {
	f.Active = true
	all, err := a.store.Operations(ctx, f)
	out := map[string]*client.Active{}
	for _, o := range all {
		if o.ServerID != "" {
			out[o.ServerID] = &client.Active{ID: o.ID, Kind: o.Kind, State: string(o.State), Step: o.Step}
		}
	}
	return out, err
}
