package configs

import (
	"net/http"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type schematicRow struct {
	ID, Name   string
	FactoryID  string // "" if the YAML cannot be parsed
	Extensions []string
	KernelArgs []string
	Overlay    string
	Clusters   []string
	Servers    int
	SameAs     []string
	Created    time.Time
}

func (s *Site) LoadSchematicsPage(r *http.Request) (page.View, error) {
	rows, err := s.schematicRows(r)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Schematics", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: "/schematics",
		Body:  func([]fleet.LogLine) templ.Component { return schematicsPage(rows) },
		Parts: []page.Part{page.NewPart("schematics-table", rows, schematicsTable)}, ReloadOn: page.MatchTables("schematics", "clusters", "servers"),
		Sheet: func() (page.Sheet, error) { return schematicsSheet(rows), nil },
		Commands: []page.Command{
			{Label: "List the schematics", CLI: "schematic list", API: "GET /api/v1/schematics"},
			{Label: "Create one", CLI: "schematic create NAME --extension EXTENSION", API: `POST /api/v1/schematics {"name":"NAME","parts":{"extensions":["EXTENSION"]}}`},
		},
	}, nil
}

func (s *Site) schematicRows(r *http.Request) ([]schematicRow, error) {
	all, err := s.Store.Schematics(r.Context())
	if err != nil {
		return nil, err
	}
	twins, err := s.Manager.DuplicateSchematics(r.Context())
	if err != nil {
		return nil, err
	}
	uses, err := s.Manager.SchematicUses(r.Context())
	if err != nil {
		return nil, err
	}
	rows := make([]schematicRow, 0, len(all))
	for _, v := range all {
		rows = append(rows, s.schematicRow(v, uses[v.ID], twins[v.ID]))
	}
	return rows, nil
}

func (s *Site) schematicRow(v fleet.Schematic, use manage.SchematicUse, twins []string) schematicRow {
	row := schematicRow{ID: v.ID, Name: v.Name, Servers: len(use.Servers), SameAs: twins, Created: v.CreatedAt}
	for _, c := range use.Clusters {
		row.Clusters = append(row.Clusters, c.Name)
	}
	if id, err := s.Manager.Factory.SchematicID(v.YAML); err == nil {
		row.FactoryID = id
	}
	if c, err := s.Manager.ParseCustomization(v); err == nil {
		row.Extensions, row.KernelArgs, row.Overlay = c.Extensions, c.KernelArgs, c.Overlay.Name
	}
	return row
}

func schematicsSheet(rows []schematicRow) page.Sheet {
	out := page.Sheet{Name: "schematics", Columns: []string{"name", "factory id", "extensions", "kernel arguments", "overlay", "clusters", "servers", "created"}}
	for _, v := range rows {
		out.Rows = append(out.Rows, []string{
			v.Name, v.FactoryID, strings.Join(v.Extensions, " "), strings.Join(v.KernelArgs, " "), v.Overlay, strings.Join(v.Clusters, " "), fleet.FormatCount(v.Servers, "server"), page.FormatTimestamp(v.Created),
		})
	}
	return out
}

// shortExtension strips the "siderolabs/" prefix that all official extensions share.
func shortExtension(name string) string { return strings.TrimPrefix(name, "siderolabs/") }

func shortExtensions(names []string) []string {
	return lists.Map(names, shortExtension)
}

// describeUsage lists the clusters and counts the servers that use the schematic.
func (v schematicRow) describeUsage() string {
	var parts []string
	if len(v.Clusters) > 0 {
		parts = append(parts, fleet.JoinTruncated(v.Clusters, 3))
	}
	if v.Servers > 0 {
		parts = append(parts, fleet.FormatCount(v.Servers, "server"))
	}
	return strings.Join(parts, ", ")
}
