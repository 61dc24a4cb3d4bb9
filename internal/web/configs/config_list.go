package configs

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// configsData is the page of all configs, and of the layers of clusters, roles and servers.
type configsData struct {
	Configs []configRow
	Layers  []configRow
	Drafts  []configRow
}

// configRow is one layer in a table.
type configRow struct {
	Href      string
	Name      string
	Kind      string   // "Config", "Cluster", "Workers", "Server"
	Patches   []string // names
	Off       int
	Variables int
	Servers   int
	Clusters  []string // that give it to their servers
	SavedAt   time.Time
	Draft     string
	Behind    bool
}

// ConfigList is the page of all configs.
func (s *Site) ConfigList(r *http.Request) (page.View, error) {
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
		row := configRowOf(l)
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
		Same: []page.Command{
			{What: "List the configs", CLI: "config list", API: "GET /api/v1/configs"},
			{What: "List the drafts", CLI: "layer drafts", API: "GET /api/v1/drafts"},
			{What: "Create a config", CLI: "config create NAME", API: `POST /api/v1/configs {"name": "NAME"}`},
		},
	}.Live(page.PartOf("configs-drafts", d.Drafts, configsDrafts), page.PartOf("configs-table", d.Configs, configsTable), page.PartOf("configs-layers", d.Layers, configsLayers)), nil
}

func configRowOf(l patches.LayerSummary) configRow {
	row := configRow{
		Href: page.LayerPage(l.LayerRef, "", nil), Name: l.Name, Kind: layerKind(l.LayerRef), Patches: l.Patches, Off: l.Off, Variables: l.Variables,
		Servers: l.Servers, SavedAt: l.SavedAt, Draft: l.Draft, Behind: l.DraftIsStale,
	}
	return row
}

// layerKind says what a layer is for.
func layerKind(ref patches.LayerRef) string {
	switch ref.Scope {
	case fleet.ScopeCluster:
		return "Cluster"
	case fleet.ScopeRole:
		return page.Upper(roleWords(ref.Role))
	case fleet.ScopeServer:
		return "Server"
	}
	return "Config"
}

// holds says in words what a layer has.
func (row configRow) holds() string {
	var all []string
	if n := len(row.Patches); n == 1 {
		all = append(all, "1 patch")
	} else if n > 1 {
		all = append(all, strconv.Itoa(n)+" patches")
	}
	if row.Off > 0 {
		all = append(all, strconv.Itoa(row.Off)+" switched off")
	}
	if row.Variables > 0 {
		all = append(all, page.Count(row.Variables, "variable"))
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

// CreateConfig keeps a new config, empty.
func (s *Site) CreateConfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Manager.SaveConfig(r.Context(), access.Actor(r.Context()), fleet.Config{Name: strings.TrimSpace(r.PostFormValue("name"))})
	if err != nil {
		return s.Again(w, r, s.ConfigList, err)
	}
	return s.Done(w, r, "/configs/"+c.ID, "Created "+c.Name+". Add patches, then choose it for a cluster or for servers")
}
