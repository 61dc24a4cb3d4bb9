package clusters

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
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
	d.Drafts, err = s.loadDrafts(ctx, c, d.Config.Name)
	for _, g := range f.nodes {
		if g.Sample.Assignment.Draft && len(d.Drafts) < page.MaxNodeRows {
			d.Drafts = append(d.Drafts, draftRow{Title: "Assignment of " + g.Sample.Name, Note: "The server gets no config yet", Href: "/servers/" + g.Sample.ID})
		}
	}
	return page.NewPart("cluster-layers", d, layersCard), err
}

// loadDrafts lists the drafts of the layers that the cluster's servers get. config is the name of its config.
func (s *Site) loadDrafts(ctx context.Context, c fleet.Cluster, config string) (rows []draftRow, err error) {
	drafts, err := s.Manager.Drafts(ctx)
	if err != nil {
		return nil, err
	}
	for _, draft := range drafts {
		applies := draft.Owner == c.Name
		switch draft.Scope {
		case fleet.ScopeConfig:
			applies = draft.Owner == config
		case fleet.ScopeServer:
			n, err := s.Store.CountServers(ctx, store.ServerFilter{ClusterID: c.ID, IDs: []string{draft.Owner}, IncludeMissing: true})
			if err != nil {
				return nil, err
			}
			applies = n > 0
		}
		if applies {
			rows = append(rows, newDraftRow(draft))
		}
	}
	return rows, nil
}

func newDraftRow(draft patches.Draft) draftRow {
	row := draftRow{Title: fleet.Capitalize(draft.Title), Note: "It has no effect until you publish it", Href: page.LayerURL(draft.LayerRef, "", nil)}
	if draft.Stale {
		row.Note = "Its base changed: save it again before publishing"
	}
	return row
}
