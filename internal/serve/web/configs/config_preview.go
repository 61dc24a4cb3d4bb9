package configs

import (
	"cmp"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// configPreviewData holds the machine config of the selected server.
type configPreviewData struct {
	layerInfo
	Server  string // id of the selected server
	IsDraft bool
	Preview *patches.Preview
	Problem page.Notice // set if Preview is nil
}

// LoadPreviewPage shows a server's whole machine config and the patch that set each line.
func (s *Site) LoadPreviewPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), "/preview")
	if err != nil {
		return page.View{}, err
	}

	d := configPreviewData{layerInfo: h, Server: h.selectedServer(r), IsDraft: r.FormValue("of") == "draft" && h.Layer.Draft != ""}
	if d.Server != "" {
		var change patches.Change
		if d.IsDraft {
			change.Publish = []patches.LayerRef{h.Ref}
		}
		p, err := s.Manager.Preview(ctx, change, d.Server)
		switch {
		case err == nil:
			d.Preview = &p
		case fleet.KindOf(err) == fleet.Invalid:
			d.Problem = page.ErrorNotice(err)
		default:
			return page.View{}, err
		}
	}

	v := h.newView(
		"", configPreviewPage(d),
		page.Command{Label: "Show which patch set each line", CLI: "machine-config explain SERVER", API: "GET /api/v1/servers/" + cmp.Or(d.Server, "SERVER") + "/machine-config/explain"},
		page.Command{Label: "Print it, with its secrets", CLI: "machine-config show SERVER --show-secrets", API: "GET /api/v1/servers/" + cmp.Or(d.Server, "SERVER") + "/machine-config?secrets=true"},
	)

	if d.Server != "" {
		q := url.Values{"server": {d.Server}}
		if d.IsDraft {
			q.Set("of", "draft")
		}
		v.Address = page.LayerURL(h.Ref, "/preview", q)
	}
	return v.WithLiveParts(h.headerPart(), page.NewPart("config-preview", d, previewBody)), nil
}
