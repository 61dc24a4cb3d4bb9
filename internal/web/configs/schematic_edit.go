package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// schematicForm names the form of a schematic.
const schematicForm = "schematic"

// schematicEdit is the page on which a schematic is made or changed.
type schematicEdit struct {
	ID, Name   string // "" for a new one
	Based      string // what the factory calls it now
	Parts      fleet.Customization
	YAML       string
	AsYAML     bool
	Search     string
	Version    string // of the list
	Versions   []page.Option
	Extensions []offeredExtension
	Overlays   []page.Option
	Silent     string // why there is no list
}

// offeredExtension is one that the factory has, or that is chosen although it has not.
type offeredExtension struct {
	Name, Tag, About      string
	Chosen, Shown, Absent bool
}

// NewSchematic is the page that makes one.
func (s *Site) NewSchematic(r *http.Request) (page.View, error) {
	d := schematicEdit{}
	if err := s.schematicOffers(r, &d); err != nil {
		return page.View{}, err
	}
	return s.schematicEditView(d), nil
}

// EditedSchematic is the page that changes one.
func (s *Site) EditedSchematic(r *http.Request) (page.View, error) {
	v, err := s.Store.Schematic(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := schematicEdit{ID: v.ID, Name: v.Name, YAML: v.YAML}
	if id, err := s.Manager.Factory.SchematicID(v.YAML); err == nil {
		d.Based = id
	}
	if d.Parts, err = s.Manager.Customization(v); err != nil {
		d.AsYAML = true // by parts it cannot be shown
	}
	if err := s.schematicOffers(r, &d); err != nil {
		return page.View{}, err
	}
	return s.schematicEditView(d), nil
}

func (s *Site) schematicEditView(d schematicEdit) page.View {
	v := page.View{
		Title: "Create a schematic", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Schematics", Href: "/schematics"}}, Address: "/schematics/new",
		Body: func([]fleet.LogLine) templ.Component { return schematicEditPage(d) }, Scripts: []string{"gallery.js"}, Wants: page.ChangeOf(),
		Same: []page.Command{
			{What: "Create it", CLI: "schematic create NAME --extension EXTENSION --kernel-arg ARGUMENT", API: `POST /api/v1/schematics {"name":"NAME","parts":{"extensions":["EXTENSION"]}}`},
			{What: "Search the extensions", CLI: "schematic extensions --search TEXT", API: "GET /api/v1/factory/extensions?search=TEXT"},
			{What: "List the overlays", CLI: "schematic overlays", API: "GET /api/v1/factory/overlays"},
		},
	}
	if d.ID != "" {
		v.Title, v.Address = "Change "+d.Name, d.action()+"/edit"
		v.Crumbs = append(v.Crumbs, page.Crumb{Name: d.Name, Href: d.action()})
		v.Same[0] = page.Command{What: "Change it", CLI: "schematic update " + page.ShellWord(d.Name) + " --extension EXTENSION --remove-extension OTHER", API: "PUT /api/v1" + d.action() + ` {"parts":{"extensions":["EXTENSION"]}}`}
	}
	if d.AsYAML {
		v.Address += "?as=yaml"
	}
	return v
}

// action is where the form is sent.
func (d *schematicEdit) action() string {
	if d.ID == "" {
		return "/schematics"
	}
	return "/schematics/" + d.ID
}

// page is where the form is; asYAML is its other form.
func (d *schematicEdit) page(asYAML bool) string {
	to := "/schematics/new"
	if d.ID != "" {
		to = d.action() + "/edit"
	}
	if asYAML {
		to += "?as=yaml"
	}
	return to
}

// schematicOffers reads what there is to choose from, and what is chosen: what was typed, or what it has.
func (s *Site) schematicOffers(r *http.Request, d *schematicEdit) (err error) {
	ctx := r.Context()
	if d.Versions, err = s.talosVersions(ctx); err != nil {
		return err
	}
	d.AsYAML = d.AsYAML || page.Typed(ctx, schematicForm, "as", r.URL.Query().Get("as")) == "yaml"
	d.Search = page.Typed(ctx, schematicForm, "search", r.URL.Query().Get("search"))
	d.Version = cmp.Or(page.Typed(ctx, schematicForm, "version", r.URL.Query().Get("version")), d.Versions[0].Value)
	asking, cancel := context.WithTimeout(ctx, factoryPatience)
	defer cancel()
	s.offerExtensions(asking, d, typedAll(ctx, schematicForm, "extension", d.Parts.Extensions))
	s.offerOverlays(asking, d, page.Typed(ctx, schematicForm, "overlay", d.Parts.Overlay.Name))
	return nil
}

// offerExtensions lists what the factory has, and what is chosen although it has not; what is chosen comes first.
func (s *Site) offerExtensions(ctx context.Context, d *schematicEdit, chosen []string) {
	_, all, err := s.Manager.SearchExtensions(ctx, d.Version, "")
	if err != nil {
		d.Silent = page.ByForm.Error(err).Error()
	}
	known := map[string]bool{}
	for _, e := range all {
		known[e.Name] = true
		_, tag, _ := strings.Cut(e.Ref[strings.LastIndex(e.Ref, "/")+1:], ":")
		d.offer(offeredExtension{Name: e.Name, Tag: tag, About: oneLine(e.Description), Chosen: slices.Contains(chosen, e.Name)})
	}
	for _, name := range chosen {
		if !known[name] {
			known[name] = true
			d.offer(offeredExtension{Name: name, Chosen: true, Absent: err == nil})
		}
	}
	slices.SortStableFunc(d.Extensions, func(a, b offeredExtension) int { return strings.Compare(yesNo(b.Chosen), yesNo(a.Chosen)) })
}

func (s *Site) offerOverlays(ctx context.Context, d *schematicEdit, chosen string) {
	d.Overlays = []page.Option{{Value: "", Name: "None"}}
	_, all, err := s.Manager.SearchOverlays(ctx, d.Version, "")
	if err != nil && d.Silent == "" {
		d.Silent = page.ByForm.Error(err).Error()
	}
	for _, o := range all {
		d.Overlays = append(d.Overlays, page.Option{Value: o.Name, Name: o.Name})
	}
	if !slices.ContainsFunc(d.Overlays, func(o page.Option) bool { return o.Value == chosen }) {
		d.Overlays = append(d.Overlays, page.Option{Value: chosen, Name: chosen})
	}
}

// offer adds an extension to the list. All are in the page, so that none that is chosen is lost by a search.
func (d *schematicEdit) offer(e offeredExtension) {
	e.Shown = e.Chosen || matches(d.Search, e.Name+" "+e.About)
	d.Extensions = append(d.Extensions, e)
}

// matches says whether a text has all words of a search, in any case.
func matches(search, text string) bool {
	text = strings.ToLower(text)
	for word := range strings.FieldsSeq(strings.ToLower(search)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// none says that a search finds nothing.
func (d schematicEdit) none() bool {
	return !slices.ContainsFunc(d.Extensions, func(e offeredExtension) bool { return e.Shown })
}

// typedAll is typed for a field that can be sent several times.
func typedAll(ctx context.Context, form, field string, standing []string) []string {
	if !page.Refused(ctx, form) {
		return standing
	}
	values, _ := ctx.Value(page.TypedKey{}).(url.Values)
	return slices.Concat(values[field], wordsOf(values.Get("otherExtensions")))
}

// wordsOf splits at white space and commas.
func wordsOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n,", r) })
}

// CreateSchematic keeps a new schematic.
func (s *Site) CreateSchematic(w http.ResponseWriter, r *http.Request) error {
	if r.PostFormValue("do") == "filter" {
		return s.Preview(w, r, "/schematics/new", s.NewSchematic)
	}
	edit, err := schematicEditOf(r.PostForm, fleet.Customization{})
	if err != nil {
		return s.Again(w, r, s.NewSchematic, err)
	}
	v, err := s.Manager.CreateSchematic(r.Context(), access.Actor(r.Context()), edit)
	if err != nil {
		return s.Again(w, r, s.NewSchematic, err)
	}
	return s.Done(w, r, "/schematics/"+v.ID, "Created schematic "+v.Name)
}

// UpdateSchematic changes a schematic.
func (s *Site) UpdateSchematic(w http.ResponseWriter, r *http.Request) error {
	if r.PostFormValue("do") == "filter" {
		return s.Preview(w, r, "/schematics/"+r.PathValue("ref")+"/edit", s.EditedSchematic)
	}
	v, err := s.Store.Schematic(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	standing, err := s.Manager.Customization(v)
	if err != nil && r.PostFormValue("as") != "yaml" {
		return s.Again(w, r, s.EditedSchematic, err)
	}
	edit, err := schematicEditOf(r.PostForm, standing)
	if err != nil {
		return s.Again(w, r, s.EditedSchematic, err)
	}
	if v, err = s.Manager.UpdateSchematic(r.Context(), access.Actor(r.Context()), v.ID, edit); err != nil {
		return s.Again(w, r, s.EditedSchematic, err)
	}
	return s.Done(w, r, "/schematics/"+v.ID, "Changed schematic "+v.Name+". Servers get it with their next install or upgrade")
}

// schematicEditOf reads the form. What it does not show of a schematic stays.
func schematicEditOf(form url.Values, standing fleet.Customization) (manage.SchematicEdit, error) {
	value := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	edit := manage.SchematicEdit{Name: value("name"), BaseID: value("based"), Unchecked: value("unchecked") == "true"}
	if value("as") == "yaml" {
		text := strings.ReplaceAll(form.Get("yaml"), "\r\n", "\n")
		edit.YAML = &text
		return edit, nil
	}

	c := standing
	c.Extensions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(form["extension"], wordsOf(value("otherExtensions"))))))
	c.KernelArgs = nil
	for line := range strings.Lines(strings.ReplaceAll(form.Get("kernelArgs"), "\r\n", "\n")) {
		if line = strings.TrimSpace(line); line != "" {
			c.KernelArgs = append(c.KernelArgs, line)
		}
	}

	if name := value("overlay"); name != c.Overlay.Name {
		c.Overlay = fleet.Overlay{Name: name}
	}
	c.Bootloader = value("bootloader")
	c.SecureBoot = fleet.SecureBoot{WellKnownCertificates: value("wellKnown") == "true", EnrollKeys: value("enrollKeys")}
	c.SectorSize = 0

	if size := value("sectorSize"); size != "" {
		n, err := strconv.ParseUint(size, 10, 32)
		if err != nil {
			return edit, fleet.Errorf(fleet.Invalid, "sector size %q is no number", size).WithHint("choose 512 or 4096")
		}
		c.SectorSize = uint(n)
	}
	edit.Parts = &c
	return edit, nil
}

// bootloaders, enrollments and sectorSizes are what a schematic can say.
func bootloaders() []page.Option {
	return []page.Option{{Value: "", Name: "Talos chooses"}, {Value: "dual-boot", Name: "GRUB and systemd-boot"}, {Value: "sd-boot", Name: "systemd-boot"}, {Value: "grub", Name: "GRUB"}}
}

func enrollments() []page.Option {
	return []page.Option{{Value: "", Name: "In virtual machines only"}, {Value: "off", Name: "Never"}, {Value: "manual", Name: "When asked at boot"}, {Value: "if-safe", Name: "If safe"}, {Value: "force", Name: "Always"}}
}

func sectorSizes() []page.Option {
	return []page.Option{{Value: "", Name: "512 bytes"}, {Value: "4096", Name: "4096 bytes"}}
}

func sectorSize(n uint) string {
	if n == 0 || n == 512 {
		return ""
	}
	return strconv.Itoa(int(n))
}
