package servers

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// serverConfigData is the machine config of a server: what it is made of, and who set what.
type serverConfigData struct {
	serverTop
	By      string // only the lines of this patch; "" for all
	Made    patches.Explanation
	Problem page.Notice // why it cannot be made; zero if it can
	Sources []configSource
	Own     fleet.Layer // of the server itself, without secrets
	Draft   fleet.Contents
	Blame   []patches.PatchBlame
	Running *runningConfig // nil: the node was not asked
	Late    []fleet.Server // the server, if its node does not run the saved settings yet
}

// configSource is who set lines of a config.
type configSource struct {
	Name  string // as in the lines; "" is Talos
	Where string // address of what it comes from, "" for none
	Lines int
	Idle  bool
}

// Title is the source in words.
func (c configSource) Title() string { return sourceTitle(c.Name) }

func sourceTitle(name string) string {
	if name == "" {
		return "Talos and the cluster"
	}
	return name
}

// ServerConfig is the page of a server's machine config.
func (s *Site) ServerConfig(r *http.Request) (page.View, error) {
	ctx, q := r.Context(), r.URL.Query()
	top, err := s.serverTop(ctx, r.PathValue("ref"), "/config")
	if err != nil {
		return page.View{}, err
	}

	d := serverConfigData{serverTop: top, By: q.Get("by")}
	if err := s.ownLayer(ctx, &d); err != nil {
		return page.View{}, err
	}
	if top.Server.Assignment.Assigned() {
		if err := s.explainConfig(ctx, &d); err != nil {
			return page.View{}, err
		}
		if d.Late, err = s.Manager.OutdatedNodes(ctx, ownLayerOf(top.Server.ID)); err != nil {
			return page.View{}, err
		}
	}

	v := top.view()
	if d.By != "" {
		v.Address += "?" + url.Values{"by": {d.By}}.Encode()
	}
	v.Parts, v.ReloadOn = []page.Part{top.part(), {ID: "server-config", Key: page.HashKey([]any{d.Made, d.Problem, d.By}), Component: configCard(d)}}, page.MatchTables("servers", "clusters", "configs", "schematics")

	if q.Get("running") == "true" && top.Server.Assignment.Assigned() { // the node is asked for every look: it is not live
		accept := q.Get("accept") == "true"
		if d.Running, err = s.compareRunning(ctx, top.Server, accept); err != nil {
			return page.View{}, err
		}
		v.Address, v.ReloadOn = top.href("/config?running=true"), nil
		if accept {
			v.Address += "&accept=true"
		}
	}

	v.Body = func([]fleet.LogLine) templ.Component { return serverConfigPage(d) }
	v.Commands = configCommands(top.Server)
	if len(d.Made.Lines) > 0 {
		v.Sheet = func() (page.Sheet, error) { return configSheet(d), nil }
	}
	return v, nil
}

// explainConfig makes the config. That it cannot be made is something to show, with what it is made of.
func (s *Site) explainConfig(ctx context.Context, d *serverConfigData) (err error) {
	d.Made, err = s.Manager.Explain(ctx, d.Server)
	if err != nil {
		d.Problem = page.ErrorNotice(err)
		return ctx.Err()
	}
	d.Sources = sourcesOf(d.Made, d.Server.ID)
	return nil
}

// sourcesOf lists who set lines: Talos and this program first, then the patches in the order they are applied.
func sourcesOf(e patches.Explanation, server string) []configSource {
	lines, first := map[string]int{}, []string{}
	for _, l := range e.Lines {
		if lines[l.By]++; lines[l.By] == 1 {
			first = append(first, l.By)
		}
	}
	patches := []configSource{}
	for _, p := range e.Patches {
		patches = append(patches, configSource{Name: p.Name, Where: patchAddress(p, server), Lines: lines[p.Name], Idle: p.NoOp})
		first = slices.DeleteFunc(first, func(name string) bool { return name == p.Name })
	}
	slices.Sort(first) // "" comes first
	all := make([]configSource, 0, len(first)+len(patches))
	for _, name := range first {
		all = append(all, configSource{Name: name, Lines: lines[name]})
	}
	return append(all, patches...)
}

// patchAddress is where a patch is changed: that of the server itself on its own page, all others in the editor.
func patchAddress(p patches.ExplainedPatch, server string) string {
	of := p.Layer
	if of.Scope == fleet.ScopeServer {
		if p.Patch == fleet.PatchOwn {
			return "#own-patches"
		}
		of.Owner = server // names of servers need not be unique
	}
	return page.LayerURL(of, "/edit", url.Values{"patch": {p.Patch}})
}

// lines are those of the source chosen, or all; what a patch set is marked.
func (d serverConfigData) lines() []records.ConfigLine {
	where := map[string]string{}
	for _, source := range d.Sources {
		where[source.Name] = source.Where
	}
	var out []records.ConfigLine
	for i, l := range d.Made.Lines {
		if d.By == "" || d.By == l.By {
			out = append(out, records.ConfigLine{Number: i + 1, Text: l.Text, Source: sourceTitle(l.By), Href: where[l.By], Highlighted: l.By != ""})
		}
	}
	return out
}

// ownLayer reads the server's own patches and variables, and who brought each line.
func (s *Site) ownLayer(ctx context.Context, d *serverConfigData) (err error) {
	ref := ownLayerOf(d.Server.ID)
	if d.Own, d.Draft, err = s.Manager.Layer(ctx, ref); err != nil {
		return err
	}
	if _, err = s.Manager.Redact(ctx, &d.Own.Contents, &d.Draft); err != nil {
		return err
	}
	d.Blame, err = s.Manager.Blame(ctx, ref)
	return err
}

func ownLayerOf(server string) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeServer, Owner: server}
}

func configSheet(d serverConfigData) page.Sheet {
	out := page.Sheet{Name: "machine-config-" + d.Server.ID, Columns: []string{"line", "text", "set by"}}
	for i, l := range d.Made.Lines {
		out.Rows = append(out.Rows, []string{strconv.Itoa(i + 1), l.Text, sourceTitle(l.By)})
	}
	return out
}

// savesOf puts lines together that follow one another and came with one save.
func savesOf(lines []patches.BlameLine) []patches.BlameLine {
	var all []patches.BlameLine
	for _, line := range lines {
		if n := len(all); n > 0 && all[n-1].Revision == line.Revision {
			all[n-1].Text += "\n" + line.Text
			continue
		}
		all = append(all, line)
	}
	return all
}

// variables lists the names of own variables in order.
func (d serverConfigData) variables() []string {
	var all []string
	for name := range d.Own.Variables {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// base is what a change of the server's own patch is made on: what stands now, or what stood when a text was written that is shown again.
// Who was refused because of a change meanwhile knows of it, and goes on from now.
func (d serverConfigData) base(ctx context.Context) string {
	f := page.SentFormFrom(ctx)
	if base := f.Form.Get("base"); base != "" && f.Form.Get("form") == "own" && f.Status != http.StatusConflict {
		return base
	}
	return store.BaseRevision(d.Own)
}

func saveOf(r *http.Request) patches.SaveOptions {
	return patches.SaveOptions{Reason: strings.TrimSpace(r.PostFormValue("why")), Base: r.PostFormValue("base"), Draft: r.PostFormValue("draft") == "true"}
}

// editOwn changes the server's own layer, and says what was done.
func (s *Site) editOwn(w http.ResponseWriter, r *http.Request, text string, edit func(ctx context.Context, actor string, ref patches.LayerRef) error) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := edit(r.Context(), access.Actor(r.Context()), ownLayerOf(v.ID)); err != nil {
		return s.RejectForm(w, r, s.ServerConfig, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/config", text)
}

// PatchServer changes the patch of the server that is named "own".
func (s *Site) PatchServer(w http.ResponseWriter, r *http.Request) error {
	how, text := saveOf(r), strings.ReplaceAll(r.PostFormValue("patch"), "\r\n", "\n")
	said := "Saved the patch"
	if how.Draft {
		said = "Saved the patch as a draft"
	}
	return s.editOwn(w, r, said, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.EditLayer(ctx, actor, ref, how, func(c *fleet.Contents) error {
			c.SetPatchText(fleet.PatchOwn, text)
			return nil
		})
		return err
	})
}

// SetServerVariable sets a variable of the server.
func (s *Site) SetServerVariable(w http.ResponseWriter, r *http.Request) error {
	name := strings.TrimSpace(r.PostFormValue("name"))
	return s.editOwn(w, r, "Set variable "+name, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.SetVariable(ctx, actor, ref, name, r.PostFormValue("value"), saveOf(r))
		return err
	})
}

// UnsetServerVariable takes a variable away from the server.
func (s *Site) UnsetServerVariable(w http.ResponseWriter, r *http.Request) error {
	name := r.PostFormValue("name")
	return s.editOwn(w, r, "Removed variable "+name, func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.UnsetVariable(ctx, actor, ref, name, saveOf(r))
		return err
	})
}

// PublishServerDraft makes the draft of the server's own layer effective.
func (s *Site) PublishServerDraft(w http.ResponseWriter, r *http.Request) error {
	return s.editOwn(w, r, "Published the draft", func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.Publish(ctx, actor, ref, saveOf(r))
		return err
	})
}

// DiscardServerDraft throws the draft away.
func (s *Site) DiscardServerDraft(w http.ResponseWriter, r *http.Request) error {
	return s.editOwn(w, r, "Deleted the draft", func(ctx context.Context, actor string, ref patches.LayerRef) error {
		_, err := s.Manager.Discard(ctx, actor, ref, saveOf(r))
		return err
	})
}

// DownloadMachineConfig hands out the config with its secrets; that is noted before.
func (s *Site) DownloadMachineConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	made, err := s.Manager.Renderer.MachineConfig(ctx, v)
	if err != nil {
		return s.RejectForm(w, r, s.ServerConfig, err)
	}
	if err := s.Store.Audit(ctx, access.Actor(ctx), "server.machine-config", "server", v.ID, "machine config of "+v.Name+" shown with secrets"); err != nil {
		return err
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", "machine-config-"+v.ID+".yaml", made.YAML)
	return nil
}

// configAndSchematic says where a server has both from: its own by name, else those of its cluster.
func configAndSchematic(config, schematic, cluster string) string {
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
