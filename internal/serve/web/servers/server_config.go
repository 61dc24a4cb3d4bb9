package servers

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverConfigData is the view model of the machine config tab: the config and the source of each line.
type serverConfigData struct {
	serverHeaderData
	SourceFilter string // show only this patch's lines; "" for all
	Explained    patches.Explanation
	Problem      page.Notice // set if the config cannot be generated
	Sources      []configSource
	OwnLayer     fleet.Layer // redacted
	Draft        fleet.Contents
	Blame        []client.PatchBlame
	Running      *runningComparison     // nil if the node was not queried
	Unapplied    []fleet.Server         // holds the server if its node does not run the saved settings yet
	Upgrades     []fleet.PendingUpgrade // unless the header shows it
	Files        page.FileParts
}

// configSource is a patch or other origin of config lines.
type configSource struct {
	Name    string // "" for Talos itself
	EditURL string // "" if it cannot be edited
	Lines   int
	NoOp    bool
}

func (c configSource) Title() string { return sourceTitle(c.Name) }

func sourceTitle(name string) string {
	if name == "" {
		return "Talos and the cluster"
	}
	return name
}

func (s *Site) LoadMachineConfigPage(r *http.Request) (page.View, error) {
	ctx, q := r.Context(), r.URL.Query()
	header, err := s.loadServerHeader(r, configTab)
	if err != nil {
		return page.View{}, err
	}

	d := serverConfigData{serverHeaderData: header, SourceFilter: q.Get("by")}
	if err := s.loadOwnLayer(ctx, &d); err != nil {
		return page.View{}, err
	}
	if header.Server.Assignment.Assigned() {
		if err := s.explainConfig(ctx, &d); err != nil {
			return page.View{}, err
		}
		outdated, err := s.Manager.OutdatedNodes(ctx, serverLayerRef(header.Server.ID))
		if err != nil {
			return page.View{}, err
		}
		d.Unapplied = outdated.Configs
		if !slices.ContainsFunc(header.Causes, func(c condition.Cause) bool { return c.Kind == condition.KindImage }) {
			d.Upgrades = outdated.Upgrades
		}
	}

	v := header.newView()
	if d.SourceFilter != "" {
		v.Address += "?" + url.Values{"by": {d.SourceFilter}}.Encode()
	}
	v.Parts = append(v.Parts, page.Part{ID: "server-config", Key: page.HashKey([]any{d.Explained, d.Problem, d.SourceFilter}), Component: configCard(d)})
	v.ReloadOn = reloadOn("configs", "schematics")

	if q.Get("running") == "true" && header.Server.Assignment.Assigned() { // not live: every load would query the node
		accept := q.Get("accept") == "true"
		if d.Running, err = s.compareRunning(ctx, header.Server, accept); err != nil {
			return page.View{}, err
		}
		v.Address, v.ReloadOn = header.href("/config?running=true"), nil
		if accept {
			v.Address += "&accept=true"
		}
	}

	v.Body = func([]fleet.LogLine) templ.Component { return serverConfigPage(d) }
	v.Commands = configCommands(header.Server)
	if len(d.Explained.Lines) > 0 {
		v.Sheet = func() (page.Sheet, error) { return configSheet(d), nil }
	}
	return v, nil
}

// explainConfig generates the machine config. A failure goes into d.Problem, so that the page still shows the config's inputs.
func (s *Site) explainConfig(ctx context.Context, d *serverConfigData) (err error) {
	d.Explained, err = s.Manager.Explain(ctx, d.Server)
	if err != nil {
		d.Problem = page.ErrorNotice(err)
		return ctx.Err()
	}
	d.Sources = listSources(d.Explained, d.Server.ID)
	return nil
}

// listSources returns the sources of a config's lines: Talos and this program first, then the patches in the order they are applied.
func listSources(e patches.Explanation, server string) []configSource {
	lines, builtIn := map[string]int{}, []string{}
	for _, l := range e.Lines {
		if lines[l.By]++; lines[l.By] == 1 {
			builtIn = append(builtIn, l.By)
		}
	}
	patches := []configSource{}
	for _, p := range e.Patches {
		patches = append(patches, configSource{Name: p.Name, EditURL: patchEditURL(p, server), Lines: lines[p.Name], NoOp: p.NoOp})
		builtIn = slices.DeleteFunc(builtIn, func(name string) bool { return name == p.Name })
	}
	slices.Sort(builtIn) // "" sorts first
	all := make([]configSource, 0, len(builtIn)+len(patches))
	for _, name := range builtIn {
		all = append(all, configSource{Name: name, Lines: lines[name]})
	}
	return append(all, patches...)
}

// patchEditURL returns where a patch is edited: on this page for the server's own patch, otherwise in the editor.
func patchEditURL(p patches.ExplainedPatch, server string) string {
	layer := p.Layer
	if layer.Scope == fleet.ScopeServer {
		if p.Patch == fleet.PatchOwn {
			return "#own-patches"
		}
		layer.Owner = server // server names are not unique
	}
	return page.LayerURL(layer, "/edit", url.Values{"patch": {p.Patch}})
}

// visibleLines returns the lines that pass the source filter. Lines set by a patch are highlighted.
func (d serverConfigData) visibleLines() []records.ConfigLine {
	editURLs := map[string]string{}
	for _, source := range d.Sources {
		editURLs[source.Name] = source.EditURL
	}
	var out []records.ConfigLine
	for i, l := range d.Explained.Lines {
		if d.SourceFilter == "" || d.SourceFilter == l.By {
			out = append(out, records.ConfigLine{Number: i + 1, Text: l.Text, Source: sourceTitle(l.By), Href: editURLs[l.By], Highlighted: l.By != ""})
		}
	}
	return out
}

// loadOwnLayer loads the server's own patches and variables, with their blame.
func (s *Site) loadOwnLayer(ctx context.Context, d *serverConfigData) (err error) {
	ref := serverLayerRef(d.Server.ID)
	if d.OwnLayer, d.Draft, err = s.Manager.Layer(ctx, ref); err != nil {
		return err
	}
	if _, err = s.Manager.RedactContents(ctx, &d.OwnLayer.Contents, &d.Draft); err != nil {
		return err
	}
	if d.Files, err = s.Store.FileParts(ctx, d.Server.ID); err != nil {
		return err
	}
	d.Blame, err = s.Manager.Blame(ctx, ref)
	return err
}

func serverLayerRef(server string) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeServer, Owner: server}
}

func configSheet(d serverConfigData) page.Sheet {
	out := page.Sheet{Name: "machine-config-" + d.Server.ID, Title: "config lines", Columns: []string{"line", "text", "set by"}}
	for i, l := range d.Explained.Lines {
		out.Rows = append(out.Rows, []string{strconv.Itoa(i + 1), l.Text, sourceTitle(l.By)})
	}
	return out
}

// mergeBlameLines joins consecutive lines from the same revision.
func mergeBlameLines(lines []client.BlameLine) []client.BlameLine {
	var all []client.BlameLine
	for _, line := range lines {
		if n := len(all); n > 0 && all[n-1].Revision == line.Revision {
			all[n-1].Text += "\n" + line.Text
			continue
		}
		all = append(all, line)
	}
	return all
}

// ownVariableNames returns the names of the server's own variables, sorted.
func (d serverConfigData) ownVariableNames() []string {
	var all []string
	for name := range d.OwnLayer.Variables {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// baseRevision returns the revision that an edit of the server's own patch is based on. A restored form keeps its original base,
// unless it was rejected for a conflict: then the user has been warned and continues from the current revision.
func (d serverConfigData) baseRevision(ctx context.Context) string {
	f := page.SentFormFrom(ctx)
	if base := f.Form.Get("base"); base != "" && f.Form.Get("form") == "own" && f.Status != http.StatusConflict {
		return base
	}
	return store.BaseRevision(d.OwnLayer)
}

func parseSaveOptions(r *http.Request) patches.SaveOptions {
	return patches.SaveOptions{Reason: strings.TrimSpace(r.PostFormValue("why")), Base: r.PostFormValue("base"), Draft: r.PostFormValue("draft") == "true"}
}

// editOwnLayer runs edit on the server's own layer and redirects with message.
func (s *Site) editOwnLayer(w http.ResponseWriter, r *http.Request, message string, edit func(ctx context.Context, actor string, ref patches.LayerRef) error) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := edit(r.Context(), access.Actor(r.Context()), serverLayerRef(v.ID)); err != nil {
		return s.RejectForm(w, r, s.LoadMachineConfigPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/config", message)
}

// SaveOwnPatch saves the server's patch named "own".
func (s *Site) SaveOwnPatch(w http.ResponseWriter, r *http.Request) error {
	opts, text := parseSaveOptions(r), strings.ReplaceAll(r.PostFormValue("patch"), "\r\n", "\n")
	message := "Saved the patch"
	if opts.Draft {
		message = "Saved the patch as a draft"
	}
	return s.editOwnLayer(w, r, message, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.EditLayer(ctx, actor, ref, opts, func(c *fleet.Contents) error {
			c.SetPatchText(fleet.PatchOwn, text)
			return nil
		})
		return err
	})
}

func (s *Site) SetServerVariable(w http.ResponseWriter, r *http.Request) error {
	name := strings.TrimSpace(r.PostFormValue("name"))
	message := "Set variable " + name
	if parseSaveOptions(r).Draft {
		message += " in the draft"
	}
	return s.editOwnLayer(w, r, message, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.SetVariable(ctx, actor, ref, name, r.PostFormValue("value"), parseSaveOptions(r))
		return err
	})
}

func (s *Site) UnsetServerVariable(w http.ResponseWriter, r *http.Request) error {
	name := r.PostFormValue("name")
	return s.editOwnLayer(w, r, "Removed variable "+name, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.UnsetVariable(ctx, actor, ref, name, parseSaveOptions(r))
		return err
	})
}

// PublishServerDraft publishes the draft of the server's own layer.
func (s *Site) PublishServerDraft(w http.ResponseWriter, r *http.Request) error {
	return s.editOwnLayer(w, r, "Published the draft", func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.Publish(ctx, actor, ref, parseSaveOptions(r))
		return err
	})
}

func (s *Site) DiscardServerDraft(w http.ResponseWriter, r *http.Request) error {
	return s.editOwnLayer(w, r, "Deleted the draft", func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.Discard(ctx, actor, ref, parseSaveOptions(r))
		return err
	})
}

// DownloadMachineConfig records an audit event and then serves the config with its secrets.
func (s *Site) DownloadMachineConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	config, err := s.Manager.Renderer.MachineConfig(ctx, v)
	if err != nil {
		return s.RejectForm(w, r, s.LoadMachineConfigPage, err)
	}
	if err := s.Store.Audit(ctx, access.Actor(ctx), "server.machine-config", "server", v.ID, "machine config of "+v.Name+" shown with secrets"); err != nil {
		return err
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", "machine-config-"+v.ID+".yaml", config.YAML)
	return nil
}

// describeConfigAndSchematic names a server's own config and schematic, or says that they come from its cluster.
func describeConfigAndSchematic(config, schematic, cluster string) string {
	switch {
	case config == "" && schematic == "":
		return "from cluster " + cluster
	case config == "":
		return "config from cluster " + cluster + ", schematic " + schematic
	case schematic == "":
		return "config " + config + ", schematic from cluster " + cluster
	}
	return "config " + config + ", schematic " + schematic
}
