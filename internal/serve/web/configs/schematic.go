package configs

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// factoryTimeout limits how long a page waits for the image factory. Responses are cached, so few pages wait at all.
const factoryTimeout = 4 * time.Second

type schematicData struct {
	Schematic    fleet.Schematic
	Row          schematicRow
	Parts        fleet.Customization
	ParseError   string
	Clusters     []fleet.Cluster
	Servers      []schematicServer
	Upgrades     []fleet.PendingUpgrade
	Version      string // the selected Talos version
	Versions     []page.Option
	Reports      []client.SchematicReport
	FactoryError string // why the factory check failed
	Images       []schematicImage
}

// schematicServer is a server that uses the schematic.
type schematicServer struct {
	ID, Name, Cluster string
	Direct            bool // assigned to the server, not inherited from its cluster
}

// schematicImage holds the installer and disk image URLs for one platform.
type schematicImage struct {
	ID, Title, Installer, Image string
}

// maxListedServers limits the servers that a page lists. The export has all of them.
const maxListedServers = 100

func (s *Site) LoadSchematicPage(r *http.Request) (page.View, error) {
	d, err := s.loadSchematicData(r.Context(), r.PathValue("ref"), r.URL.Query().Get("version"))
	if err != nil {
		return page.View{}, err
	}

	address := "/schematics/" + d.Schematic.ID
	if d.Version != "" {
		address += "?version=" + d.Version
	}
	name := page.ShellQuote(d.Schematic.Name)
	return page.View{
		Title: d.Schematic.Name, Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Schematics", Href: "/schematics"}}, Address: address,
		Body: func([]fleet.LogLine) templ.Component { return schematicPage(d) },
		Parts: []page.Part{
			page.NewPart("schematic-facts", d, schematicFacts), page.NewPart("schematic-check", d, schematicVersionsCard),
			page.NewPart("schematic-users", d, schematicUsageCard),
		},
		ReloadOn: page.MatchTables("schematics", "clusters", "servers"),
		Sheet:    func() (page.Sheet, error) { return d.sheet(), nil },
		Commands: []page.Command{
			{Label: "Show it", CLI: "schematic show " + name, API: "GET /api/v1/schematics/" + d.Schematic.ID},
			{Label: "Check it against Talos versions", CLI: "schematic check " + name, API: "GET /api/v1/schematics/" + d.Schematic.ID + "/check"},
			{Label: "Delete it", CLI: "schematic delete " + name, API: "DELETE /api/v1/schematics/" + d.Schematic.ID},
		},
	}, nil
}

func (s *Site) loadSchematicData(ctx context.Context, ref, version string) (d schematicData, err error) {
	if d.Schematic, err = s.Store.Schematic(ctx, ref); err != nil {
		return d, err
	}
	uses, err := s.Manager.SchematicUses(ctx)
	if err != nil {
		return d, err
	}

	twins, err := s.Manager.DuplicateSchematics(ctx)
	if err != nil {
		return d, err
	}
	use := uses[d.Schematic.ID]
	d.Version, d.Clusters, d.Row = version, use.Clusters, s.schematicRow(d.Schematic, use, twins[d.Schematic.ID])

	if d.Parts, err = s.Manager.ParseCustomization(d.Schematic); err != nil {
		d.ParseError = err.Error()
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return d, err
	}

	if d.Upgrades, err = s.Manager.Renderer.PendingUpgrades(ctx, use.Servers); err != nil {
		return d, err
	}
	for _, v := range use.Servers {
		d.Servers = append(d.Servers, schematicServer{v.ID, v.Name, clusters[v.Assignment.ClusterID], v.Assignment.SchematicID != ""})
	}
	if d.Versions, err = s.talosVersionOptions(ctx, page.Option{Value: "", Name: "Versions in use"}); err != nil {
		return d, err
	}

	d.fetchReports(ctx, s.Manager)
	if d.Row.FactoryID != "" {
		d.Images = s.schematicImages(d.Row.FactoryID, cmp.Or(version, d.newestUsedVersion()))
	}
	return d, nil
}

// fetchReports queries the factory for the parts of the schematic that each version lacks.
func (d *schematicData) fetchReports(ctx context.Context, m *manage.Manager) {
	if d.ParseError != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, factoryTimeout)
	defer cancel()
	var err error
	if d.Reports, err = m.CheckSchematic(ctx, d.Schematic.ID, d.Version); err != nil {
		d.FactoryError = page.PatternRedactor.Error(err).Error()
	}
}

// newestUsedVersion returns the newest Talos version among the schematic's clusters, or the newest known version.
func (d *schematicData) newestUsedVersion() string {
	newest := ""
	for _, c := range d.Clusters {
		if newest == "" || fleet.IsNewerMinor(c.TalosVersion, newest) {
			newest = c.TalosVersion
		}
	}
	return cmp.Or(newest, machineconfig.NewestTalos())
}

// schematicImages returns the factory's image URLs for each platform that Hetzner offers.
func (s *Site) schematicImages(id, version string) []schematicImage {
	f := s.Manager.Factory
	var out []schematicImage
	for _, p := range []struct{ platform, arch, title string }{
		{"metal", "amd64", "Dedicated server, amd64"},
		{"metal", "arm64", "Dedicated server, arm64"},
		{"hcloud", "amd64", "Cloud server, amd64"},
		{"hcloud", "arm64", "Cloud server, arm64"},
	} {
		out = append(out, schematicImage{
			ID: p.platform + "-" + p.arch, Title: p.title + ", Talos " + version,
			Installer: f.InstallerImage(id, version, p.platform), Image: f.ImageURL(id, version, p.platform, p.arch),
		})
	}
	return out
}

func (d *schematicData) sheet() page.Sheet {
	out := page.Sheet{Name: "schematic-" + d.Schematic.Name, NoFooterLink: len(d.Servers) <= maxListedServers, Columns: []string{"server", "cluster", "given to"}}
	for _, v := range d.Servers {
		out.Rows = append(out.Rows, []string{v.Name, v.Cluster, v.assignedTo()})
	}
	return out
}

func (v schematicServer) assignedTo() string {
	if v.Direct {
		return "the server"
	}
	return "its cluster"
}

// extraFacts returns the schematic's short settings as label and value pairs.
func (d schematicData) extraFacts() [][2]string {
	p := d.Parts
	var out [][2]string
	add := func(name, value string) {
		if value != "" {
			out = append(out, [2]string{name, value})
		}
	}
	add("Overlay", p.Overlay.Name)
	add("Bootloader", p.Bootloader)
	add("Secure Boot key enrollment", p.SecureBoot.EnrollKeys)

	if p.SecureBoot.WellKnownCertificates {
		add("Secure Boot certificates", "Include Microsoft’s")
	}
	if p.SectorSize > 0 {
		add("Disk image sector size", strconv.Itoa(int(p.SectorSize))+" bytes")
	}

	for _, m := range p.Meta {
		add("META key "+strconv.Itoa(int(m.Key)), m.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(p.Overlay.Options)) {
		add("Overlay option "+name, formatFieldValue(p.Overlay.Options[name]))
	}
	return out
}

// reportStatus returns whether a Talos version supports all of a schematic, as a status.
func reportStatus(r client.SchematicReport) page.Status {
	switch {
	case len(r.Missing) > 0:
		return page.Status{Tone: page.Broken, Label: fleet.FormatCount(len(r.Missing), "missing item"), Detail: "the Image Factory cannot build it"}
	case len(r.Renamed) > 0:
		return page.Status{Tone: page.Ok, Label: "Compatible", Detail: fleet.FormatCount(len(r.Renamed), "extension") + " renamed"}
	}
	return page.Status{Tone: page.Ok, Label: "Compatible", Detail: ""}
}

// describeMissing returns the details and alternatives for an item that a version lacks.
func describeMissing(m client.MissingPart) string {
	text := ""
	if m.Text != "" {
		text = ": " + m.Text
	}
	if len(m.Nearest) > 0 {
		text += ". Closest match: " + strings.Join(m.Nearest, ", ")
	}
	return text
}

func (s *Site) DeleteSchematic(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Schematic(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "delete schematic "+v.Name, v.Name); err != nil {
		return s.RejectForm(w, r, s.LoadSchematicPage, err)
	}
	if err := s.Manager.DeleteSchematic(r.Context(), access.Actor(r.Context()), v.ID); err != nil {
		return s.RejectForm(w, r, s.LoadSchematicPage, err)
	}
	return s.RedirectDone(w, r, "/schematics", "Deleted schematic "+v.Name)
}
