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

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const schematicForm = "schematic"

// schematicEditData is the view model of the form that creates or edits a schematic.
type schematicEditData struct {
	ID, Name      string // "" for a new one
	BaseFactoryID string // the factory's id for the saved schematic
	Parts         fleet.Customization
	YAML          string
	AsYAML        bool
	Search        string
	Version       string // Talos version of the extension list
	Versions      []page.Option
	Extensions    []extensionOption
	Overlays      []page.Option
	FactoryError  string // why the list could not be fetched
	Files         page.FileParts
}

// extensionOption is an extension that the factory offers, or a selected extension that it lacks.
type extensionOption struct {
	Name, Tag, Description    string
	Chosen, Shown, NotOffered bool
}

func (s *Site) LoadNewSchematicPage(r *http.Request) (page.View, error) {
	d := schematicEditData{}
	if err := s.loadSchematicOptions(r, &d); err != nil {
		return page.View{}, err
	}
	return s.schematicEditView(d), nil
}

func (s *Site) LoadEditSchematicPage(r *http.Request) (page.View, error) {
	v, err := s.Store.Schematic(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := schematicEditData{ID: v.ID, Name: v.Name, YAML: v.YAML}
	if d.Files, err = s.Store.FileParts(r.Context(), v.ID); err != nil {
		return page.View{}, err
	}
	if id, err := s.Manager.Factory.SchematicID(v.YAML); err == nil {
		d.BaseFactoryID = id
	}
	if d.Parts, err = s.Manager.ParseCustomization(v); err != nil {
		d.AsYAML = true // it cannot be split into fields
	}
	if err := s.loadSchematicOptions(r, &d); err != nil {
		return page.View{}, err
	}
	return s.schematicEditView(d), nil
}

func (s *Site) schematicEditView(d schematicEditData) page.View {
	v := page.View{
		Title: "Create a schematic", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Schematics", Href: "/schematics"}}, Address: "/schematics/new",
		Body: func([]fleet.LogLine) templ.Component { return schematicEditPage(d) }, Scripts: []string{"gallery.js"}, ReloadOn: page.MatchTables(),
		Commands: []page.Command{
			{Label: "Create it", CLI: "schematic create NAME --extension EXTENSION --kernel-arg ARGUMENT", API: `POST /api/v1/schematics {"name":"NAME","parts":{"extensions":["EXTENSION"]}}`},
			{Label: "Search the extensions", CLI: "schematic extensions --search TEXT", API: "GET /api/v1/factory/extensions?search=TEXT"},
			{Label: "List the overlays", CLI: "schematic overlays", API: "GET /api/v1/factory/overlays"},
		},
	}
	if d.ID != "" {
		v.Title, v.Address = "Edit "+d.Name, d.formAction()+"/edit"
		v.Crumbs = append(v.Crumbs, page.Crumb{Name: d.Name, Href: d.formAction()})
		v.Commands[0] = page.Command{Label: "Update it", CLI: "schematic update " + page.ShellQuote(d.Name) + " --extension EXTENSION --remove-extension OTHER", API: "PUT /api/v1" + d.formAction() + ` {"parts":{"extensions":["EXTENSION"]}}`}
	}
	if d.AsYAML {
		v.Address += "?as=yaml"
	}
	return v
}

func (d *schematicEditData) formAction() string {
	if d.ID == "" {
		return "/schematics"
	}
	return "/schematics/" + d.ID
}

// pageURL returns the URL of the form, or of its YAML variant.
func (d *schematicEditData) pageURL(asYAML bool) string {
	to := "/schematics/new"
	if d.ID != "" {
		to = d.formAction() + "/edit"
	}
	if asYAML {
		to += "?as=yaml"
	}
	return to
}

// loadSchematicOptions loads the form's options and marks the selected ones. A rejected form's input overrides the saved values.
func (s *Site) loadSchematicOptions(r *http.Request, d *schematicEditData) (err error) {
	ctx := r.Context()
	if d.Versions, err = s.talosVersionOptions(ctx); err != nil {
		return err
	}
	d.AsYAML = d.AsYAML || page.FieldValue(ctx, schematicForm, "as", r.URL.Query().Get("as")) == "yaml"
	d.Search = page.FieldValue(ctx, schematicForm, "search", r.URL.Query().Get("search"))
	d.Version = cmp.Or(page.FieldValue(ctx, schematicForm, "version", r.URL.Query().Get("version")), d.Versions[0].Value)
	factoryCtx, cancel := context.WithTimeout(ctx, factoryTimeout)
	defer cancel()
	s.loadExtensionOptions(factoryCtx, d, fieldValues(ctx, schematicForm, "extension", d.Parts.Extensions))
	s.loadOverlayOptions(factoryCtx, d, page.FieldValue(ctx, schematicForm, "overlay", d.Parts.Overlay.Name))
	return nil
}

// loadExtensionOptions lists the factory's extensions, plus selected ones that it lacks. Selected extensions come first.
func (s *Site) loadExtensionOptions(ctx context.Context, d *schematicEditData, chosen []string) {
	_, all, err := s.Manager.SearchExtensions(ctx, d.Version, "")
	if err != nil {
		d.FactoryError = page.PatternRedactor.Error(err).Error()
	}
	known := map[string]bool{}
	for _, e := range all {
		known[e.Name] = true
		_, tag, _ := strings.Cut(e.Ref[strings.LastIndex(e.Ref, "/")+1:], ":")
		d.addExtension(extensionOption{Name: e.Name, Tag: tag, Description: oneLine(e.Description), Chosen: slices.Contains(chosen, e.Name)})
	}
	for _, name := range chosen {
		if !known[name] {
			known[name] = true
			d.addExtension(extensionOption{Name: name, Chosen: true, NotOffered: err == nil})
		}
	}
	slices.SortStableFunc(d.Extensions, func(a, b extensionOption) int {
		return strings.Compare(strconv.FormatBool(b.Chosen), strconv.FormatBool(a.Chosen))
	})
}

func (s *Site) loadOverlayOptions(ctx context.Context, d *schematicEditData, chosen string) {
	d.Overlays = []page.Option{{Value: "", Name: "None"}}
	_, all, err := s.Manager.SearchOverlays(ctx, d.Version, "")
	if err != nil && d.FactoryError == "" {
		d.FactoryError = page.PatternRedactor.Error(err).Error()
	}
	for _, o := range all {
		d.Overlays = append(d.Overlays, page.Option{Value: o.Name, Name: o.Name})
	}
	if !slices.ContainsFunc(d.Overlays, func(o page.Option) bool { return o.Value == chosen }) {
		d.Overlays = append(d.Overlays, page.Option{Value: chosen, Name: chosen})
	}
}

// addExtension appends e. Extensions that do not match the search are only hidden, so that a search never drops a selection.
func (d *schematicEditData) addExtension(e extensionOption) {
	e.Shown = e.Chosen || matchesSearch(d.Search, e.Name+" "+e.Description)
	d.Extensions = append(d.Extensions, e)
}

// matchesSearch reports whether text contains every word of search, ignoring case.
func matchesSearch(search, text string) bool {
	text = strings.ToLower(text)
	for word := range strings.FieldsSeq(strings.ToLower(search)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

func (d schematicEditData) hasNoMatches() bool {
	return !slices.ContainsFunc(d.Extensions, func(e extensionOption) bool { return e.Shown })
}

// fieldValues is page.FieldValue for a repeated field. It also includes the names typed into the "otherExtensions" field.
func fieldValues(ctx context.Context, form, field string, current []string) []string {
	if !page.WasRejected(ctx, form) {
		return current
	}
	values, _ := ctx.Value(page.FormInputKey{}).(url.Values)
	return slices.Concat(values[field], splitWords(values.Get("otherExtensions")))
}

// splitWords splits text at white space and commas.
func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n,", r) })
}

func (s *Site) CreateSchematic(w http.ResponseWriter, r *http.Request) error {
	if r.PostFormValue("do") == "filter" {
		return s.RedirectToPreview(w, r, "/schematics/new", s.LoadNewSchematicPage)
	}
	edit, err := parseSchematicForm(r.PostForm, fleet.Customization{})
	if err != nil {
		return s.RejectForm(w, r, s.LoadNewSchematicPage, err)
	}
	v, err := s.Manager.CreateSchematic(r.Context(), access.Actor(r.Context()), edit)
	if err != nil {
		return s.RejectForm(w, r, s.LoadNewSchematicPage, err)
	}
	return s.RedirectDone(w, r, "/schematics/"+v.ID, "Created schematic "+v.Name)
}

func (s *Site) UpdateSchematic(w http.ResponseWriter, r *http.Request) error {
	if r.PostFormValue("do") == "filter" {
		return s.RedirectToPreview(w, r, "/schematics/"+r.PathValue("ref")+"/edit", s.LoadEditSchematicPage)
	}
	v, err := s.Store.Schematic(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	current, err := s.Manager.ParseCustomization(v)
	if err != nil && r.PostFormValue("as") != "yaml" {
		return s.RejectForm(w, r, s.LoadEditSchematicPage, err)
	}
	edit, err := parseSchematicForm(r.PostForm, current)
	if err != nil {
		return s.RejectForm(w, r, s.LoadEditSchematicPage, err)
	}
	if v, err = s.Manager.UpdateSchematic(r.Context(), access.Actor(r.Context()), v.ID, edit); err != nil {
		return s.RejectForm(w, r, s.LoadEditSchematicPage, err)
	}
	return s.RedirectDone(w, r, "/schematics/"+v.ID, "Updated schematic "+v.Name+". Servers get it with their next install or upgrade")
}

// parseSchematicForm reads the form. Settings that the form does not show keep their current values.
func parseSchematicForm(form url.Values, current fleet.Customization) (manage.SchematicEdit, error) {
	value := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	edit := manage.SchematicEdit{Name: value("name"), BaseID: value("based"), Unchecked: value("unchecked") == "true"}
	if value("as") == "yaml" {
		text := strings.ReplaceAll(form.Get("yaml"), "\r\n", "\n")
		edit.YAML = &text
		return edit, nil
	}

	c := current
	c.Extensions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(form["extension"], splitWords(value("otherExtensions"))))))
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
			return edit, fleet.Errorf(fleet.Invalid, "sector size %q is not a number", size).WithHint("choose 512 or 4096")
		}
		c.SectorSize = uint(n)
	}
	edit.Parts = &c
	return edit, nil
}

func bootloaderOptions() []page.Option {
	return []page.Option{{Value: "", Name: "Talos default"}, {Value: "dual-boot", Name: "GRUB and systemd-boot"}, {Value: "sd-boot", Name: "systemd-boot"}, {Value: "grub", Name: "GRUB"}}
}

func keyEnrollmentOptions() []page.Option {
	return []page.Option{{Value: "", Name: "In virtual machines only"}, {Value: "off", Name: "Never"}, {Value: "manual", Name: "Manually, at boot"}, {Value: "if-safe", Name: "If safe"}, {Value: "force", Name: "Always"}}
}

func sectorSizeOptions() []page.Option {
	return []page.Option{{Value: "", Name: "512 bytes"}, {Value: "4096", Name: "4096 bytes"}}
}

func sectorSizeValue(n uint) string {
	if n == 0 || n == 512 {
		return ""
	}
	return strconv.Itoa(int(n))
}
