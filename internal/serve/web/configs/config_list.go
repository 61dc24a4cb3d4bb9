package configs

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// configsData lists all configs and the layers of clusters, roles and servers.
type configsData struct {
	Configs []configRow
	Layers  []configRow
	Drafts  []configRow
}

// configRow is a table row for one layer.
type configRow struct {
	Href            string
	Name            string
	Kind            string   // "Config", "Cluster", "Workers", "Server"
	Patches         []string // names
	DisabledPatches int
	Variables       int
	Servers         int
	Clusters        []string // clusters that assign the config to their servers
	SavedAt         time.Time
	Draft           string
	DraftStale      bool
}

func (s *Site) LoadConfigsPage(r *http.Request) (page.View, error) {
	all, err := s.Manager.ListLayers(r.Context())
	if err != nil {
		return page.View{}, err
	}
	clusters, err := s.Store.Clusters(r.Context())
	if err != nil {
		return page.View{}, err
	}

	var d configsData
	for _, l := range all {
		row := newConfigRow(l)
		for _, c := range clusters {
			if l.Scope == fleet.ScopeConfig && c.ConfigID == l.Owner {
				row.Clusters = append(row.Clusters, c.Name)
			}
		}
		if l.Scope == fleet.ScopeConfig {
			d.Configs = append(d.Configs, row)
		} else {
			d.Layers = append(d.Layers, row)
		}
		if row.Draft != "" {
			d.Drafts = append(d.Drafts, row)
		}
	}

	return page.View{
		Title: "Configs", Section: "/configs", Address: "/configs",
		Body:  func([]fleet.LogLine) templ.Component { return configsPage(d) },
		Sheet: func() (page.Sheet, error) { return configsSheet(d), nil },
		Commands: []page.Command{
			{Label: "List the configs", CLI: "config list", API: "GET /api/v1/configs"},
			{Label: "List the drafts", CLI: "layer drafts", API: "GET /api/v1/drafts"},
			{Label: "Create a config", CLI: "config create NAME", API: `POST /api/v1/configs {"name": "NAME"}`},
		},
	}.WithLiveParts(page.NewPart("configs-drafts", d.Drafts, draftsCard), page.NewPart("configs-table", d.Configs, configsTable), page.NewPart("configs-layers", d.Layers, layersTable)), nil
}

func newConfigRow(l patches.LayerSummary) configRow {
	row := configRow{
		Href: page.LayerURL(l.LayerRef, "", nil), Name: l.Name, Kind: layerKindLabel(l.LayerRef), Patches: l.Patches, DisabledPatches: l.Off, Variables: l.Variables,
		Servers: l.Servers, SavedAt: l.SavedAt, Draft: l.Draft, DraftStale: l.DraftIsStale,
	}
	return row
}

func layerKindLabel(ref patches.LayerRef) string {
	switch ref.Scope {
	case fleet.ScopeCluster:
		return "Cluster"
	case fleet.ScopeRole:
		return fleet.Capitalize(rolePlural(ref.Role))
	case fleet.ScopeServer:
		return "Server"
	}
	return "Config"
}

// summary counts the layer's patches and variables, e.g. "2 patches, 1 variable".
func (row configRow) summary() string {
	var all []string
	if n := len(row.Patches); n == 1 {
		all = append(all, "1 patch")
	} else if n > 1 {
		all = append(all, strconv.Itoa(n)+" patches")
	}
	if row.DisabledPatches > 0 {
		all = append(all, strconv.Itoa(row.DisabledPatches)+" disabled")
	}
	if row.Variables > 0 {
		all = append(all, fleet.FormatCount(row.Variables, "variable"))
	}
	return strings.Join(all, ", ")
}

func configsSheet(d configsData) page.Sheet {
	out := page.Sheet{Name: "configs", Columns: []string{"kind", "name", "patches", "variables", "servers", "saved", "draft"}}
	for _, rows := range [][]configRow{d.Configs, d.Layers} {
		for _, row := range rows {
			saved := ""
			if !row.SavedAt.IsZero() {
				saved = row.SavedAt.UTC().Format(time.RFC3339)
			}
			out.Rows = append(out.Rows, []string{row.Kind, row.Name, strings.Join(row.Patches, " "), strconv.Itoa(row.Variables), strconv.Itoa(row.Servers), saved, row.Draft})
		}
	}
	return out
}

// CreateConfig creates an empty config.
func (s *Site) CreateConfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Manager.SaveConfig(r.Context(), access.Actor(r.Context()), fleet.Config{Name: strings.TrimSpace(r.PostFormValue("name"))})
	if err != nil {
		return s.RejectForm(w, r, s.LoadConfigsPage, err)
	}
	return s.RedirectDone(w, r, "/configs/"+c.ID, "Created "+c.Name+". Add patches, then assign it to a cluster or servers")
}
