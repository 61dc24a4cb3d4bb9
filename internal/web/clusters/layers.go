package clusters

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// layersData links to the inputs of a cluster's machine configs.
type layersData struct {
	Cluster           string // its name
	Config, Schematic page.Option
	Drafts            []draftRow
}

// draftRow is a saved change that has no effect yet.
type draftRow struct{ Title, Note, Href string }

// ownLayers returns the layers that belong to a cluster.
func ownLayers(cluster string) []patches.LayerRef {
	return []patches.LayerRef{
		{Scope: fleet.ScopeCluster, Owner: cluster},
		{Scope: fleet.ScopeRole, Owner: cluster, Role: fleet.ControlPlane},
		{Scope: fleet.ScopeRole, Owner: cluster, Role: fleet.Worker},
	}
}

func (s *Site) loadLayersPart(ctx context.Context, f frame) (page.Part, error) {
	names, err := s.Store.Names(ctx)
	if err != nil {
		return page.Part{}, err
	}
	c := f.Cluster
	d := layersData{
		Cluster:   c.Name,
		Config:    page.Option{Value: "/configs/" + c.ConfigID, Name: names[c.ConfigID]},
		Schematic: page.Option{Value: "/schematics/" + c.SchematicID, Name: names[c.SchematicID]},
	}

	drafts, err := s.Manager.Drafts(ctx)
	for _, draft := range drafts {
		if appliesToCluster(draft.LayerRef, f, d.Config.Name) {
			d.Drafts = append(d.Drafts, newDraftRow(draft))
		}
	}
	for i := range f.nodes {
		if n := &f.nodes[i]; n.Assignment.Draft && len(d.Drafts) < maxLines {
			d.Drafts = append(d.Drafts, draftRow{Title: "Server " + n.Name, Note: "It is assigned, but gets no config yet", Href: "/servers/" + n.ID})
		}
	}
	return page.NewPart("cluster-layers", d, layersCard), err
}

// appliesToCluster reports whether a layer belongs to the cluster, to its config or to one of its servers.
func appliesToCluster(layer patches.LayerRef, f frame, config string) bool {
	switch layer.Scope {
	case fleet.ScopeConfig:
		return layer.Owner == config
	case fleet.ScopeServer:
		return slices.ContainsFunc(f.nodes, func(n fleet.Server) bool { return n.ID == layer.Owner })
	}
	return layer.Owner == f.Cluster.Name
}

func newDraftRow(draft patches.Draft) draftRow {
	row := draftRow{Title: page.Capitalize(draft.Title), Note: "It has no effect until you publish it", Href: page.LayerURL(draft.LayerRef, "", nil)}
	if draft.Stale {
		row.Note = "Its base changed: save it again before you publish it"
	}
	return row
}
