package configs

import (
	"context"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// layerAPIPath returns the base path and query of a layer in the REST API.
func layerAPIPath(l patches.LayerRef) (path, query string) {
	path = "/api/v1/layers/" + string(l.Scope) + "/" + url.PathEscape(l.Owner)
	if l.Role != "" {
		query = "?role=" + url.QueryEscape(string(l.Role))
	}
	return path, query
}

// layerOptions returns options for the layers of configs and clusters that the viewer may write. It adds chosen if that is a different layer.
func (s *Site) layerOptions(ctx context.Context, chosen string) ([]page.Option, error) {
	out := []page.Option{{Value: "", Name: "None (preview only)"}}
	configs, err := s.Store.Configs(ctx)
	if err != nil {
		return nil, err
	}

	for _, c := range configs {
		if page.MayAt(ctx, "apply-recipe", "/configs/"+c.ID) {
			out = append(out, page.Option{Value: "config/" + c.Name, Name: "Config " + c.Name})
		}
	}
	clusters, err := s.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}

	for _, c := range clusters {
		if !page.May(ctx, "apply-recipe", c.ID) {
			continue
		}
		out = append(out, page.Option{Value: "cluster/" + c.Name, Name: "Cluster " + c.Name + ": all servers"},
			page.Option{Value: "role/" + c.Name + "/controlplane", Name: "Cluster " + c.Name + ": control planes"},
			page.Option{Value: "role/" + c.Name + "/worker", Name: "Cluster " + c.Name + ": workers"})
	}

	known := false
	for _, o := range out {
		known = known || o.Value == chosen
	}
	if l, err := fleet.ParseLayerRef(chosen); err == nil && !known {
		out = append(out, page.Option{Value: chosen, Name: fleet.Capitalize(records.DescribeLayer(l))})
	}
	return append(out, page.Option{Value: serverLayerOption, Name: "A single server…"}), nil
}

// serverLayerOption is the layer option for a server that is named in a separate field.
const serverLayerOption = "server/"
