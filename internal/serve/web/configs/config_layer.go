package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func requestedLayer(r *http.Request) patches.LayerRef {
	if scope := r.PathValue("scope"); scope != "" {
		return patches.LayerRef{Scope: fleet.Scope(scope), Owner: r.PathValue("owner"), Role: fleet.Role(r.URL.Query().Get("role"))}
	}
	return patches.LayerRef{Scope: fleet.ScopeConfig, Owner: r.PathValue("ref")}
}

// layerInfo holds the data that all pages of a layer show.
type layerInfo struct {
	serverRef     string           // of the owner, if that is a server
	Ref           patches.LayerRef // with the owner's id
	Name          string           // name of the config, cluster or server
	Tab           string           // "" for the patches tab
	Layer         fleet.Layer      // redacted
	Draft         fleet.Contents   // redacted
	Redacted      bool             // secrets were removed
	ServerCount   int              // servers that use the layer
	ServerOptions []page.Option    // the first of those servers, for a select field
	Versions      []string         // targeted Talos versions, oldest first
	Clusters      []page.Option    // clusters that contain those servers or assign the config
	Files         page.FileParts
	checks        layerChecks // unexported to keep it out of the keys of parts, so that its arrival replaces no form
}

// layerChecks holds the findings that need the machine config of every server that uses a layer.
type layerChecks struct {
	Skipped   bool
	Unapplied patches.Outdated
	Warnings  []patches.BrokenGroup
}

// maxInlineLayerChecks limits the machine configs that are rendered while a page waits.
const maxInlineLayerChecks = 100

// loadCheckedLayer is like loadLayer, and also checks the machine configs. If there are many, it leaves that to the page's stream,
// unless the request asks for it.
func (s *Site) loadCheckedLayer(r *http.Request, tab string) (layerInfo, error) {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), tab)
	if err != nil {
		return h, err
	}
	if h.ServerCount > maxInlineLayerChecks && !page.IsStream(r) && !page.WantsFreshQuery(r) {
		h.checks.Skipped = true
		return h, nil
	}
	if h.checks.Unapplied, err = s.Manager.OutdatedNodes(ctx, h.Ref); err != nil {
		return h, err
	}
	h.checks.Warnings, err = s.Manager.Warnings(ctx, h.Ref, nil)
	return h, err
}

func (h layerInfo) headerPart() page.Part {
	return page.Part{ID: "config-head", Key: page.HashKey([]any{h, h.checks}), Component: layerHeader(h)}
}

func (s *Site) loadLayer(ctx context.Context, ref patches.LayerRef, tab string) (h layerInfo, err error) {
	h.Ref, h.Tab = ref, tab
	if h.Layer, h.Draft, err = s.Manager.Layer(ctx, ref); err != nil {
		return h, err
	}
	hidden, err := s.Manager.RedactContents(ctx, &h.Layer.Contents, &h.Draft)
	if err != nil {
		return h, err
	}

	h.Redacted = hidden[0] || hidden[1]
	if err := s.resolveOwner(ctx, &h); err != nil {
		return h, err
	}
	if h.Files, err = s.Store.FileParts(ctx, h.Ref.Owner); err != nil {
		return h, err
	}
	usage, err := s.Manager.Usage(ctx, ref, maxServerOptions)
	if err != nil {
		return h, err
	}

	h.Versions, h.ServerCount = usage.Versions, usage.Count
	h.ServerOptions = page.BuildOptions(nil, usage.First, func(v fleet.Server) page.Option { return page.Option{Value: v.ID, Name: v.Name} })
	all, err := s.Store.Clusters(ctx)
	for _, c := range all {
		assignsConfig := ref.Scope == fleet.ScopeConfig && c.ConfigID == h.Ref.Owner
		if assignsConfig || usage.ClusterIDs[c.ID] {
			h.Clusters = append(h.Clusters, page.Option{Value: c.ID, Name: c.Name})
		}
	}

	return h, err
}

// resolveOwner sets the id and name of the layer's owner in h.
func (s *Site) resolveOwner(ctx context.Context, h *layerInfo) error {
	switch h.Ref.Scope {
	case fleet.ScopeConfig:
		c, err := s.Store.Config(ctx, h.Ref.Owner)
		h.Ref.Owner, h.Name = c.ID, c.Name
		return err
	case fleet.ScopeServer:
		v, err := s.Store.Server(ctx, h.Ref.Owner)
		h.Ref.Owner, h.Name, h.serverRef = v.ID, v.Name, v.Ref()
		return err
	}
	c, err := s.Store.Cluster(ctx, h.Ref.Owner)
	h.Ref.Owner, h.Name = c.ID, c.Name
	return err
}

// filePath returns the path of one of the layer's fields in its owner's document.
func (h layerInfo) filePath(field string) string {
	switch {
	case h.Ref.Scope != fleet.ScopeRole:
		return field
	case h.Ref.Role == fleet.ControlPlane:
		return "controlPlanes." + field
	}
	return "workers." + field
}

// fileNote returns the note about what the current tab changes.
func (h layerInfo) fileNote() page.FileNote {
	switch h.Tab {
	case "":
		return h.Files.ListNote(h.Ref.Owner, h.filePath("patches"))
	case "/variables":
		return h.Files.ListNote(h.Ref.Owner, h.filePath("variables"))
	case "/settings":
		return h.Files.Note(h.Ref.Owner, "")
	}
	return ""
}

func (h layerInfo) pageURL(path string) string { return page.LayerURL(h.Ref, path, nil) }

// pageURLWithQuery returns the URL of one of the layer's pages. pairs alternates query keys and values.
func (h layerInfo) pageURLWithQuery(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return page.LayerURL(h.Ref, path, q)
}

func (h layerInfo) title() string {
	switch h.Ref.Scope {
	case fleet.ScopeConfig:
		return h.Name
	case fleet.ScopeRole:
		return "Patches of the " + rolePlural(h.Ref.Role) + " of " + h.Name
	}
	return "Patches of " + string(h.Ref.Scope) + " " + h.Name
}

// label returns the layer's name as errors and plans write it.
func (h layerInfo) label() string {
	if h.Ref.Scope == fleet.ScopeRole {
		return "role " + string(h.Ref.Role) + " of " + h.Name
	}
	return string(h.Ref.Scope) + " " + h.Name
}

// cliRef returns the layer's name as a CLI argument.
func (h layerInfo) cliRef() string {
	name := h.Name
	if h.Ref.Scope == fleet.ScopeServer {
		name = h.Ref.Owner // server names are not unique
	}
	if h.Ref.Scope == fleet.ScopeRole {
		return "role/" + name + "/" + string(h.Ref.Role)
	}
	return string(h.Ref.Scope) + "/" + name
}

func (h layerInfo) apiPath(path string) string {
	address := "/api/v1/layers/" + string(h.Ref.Scope) + "/" + h.Ref.Owner + path
	if h.Ref.Scope == fleet.ScopeRole {
		address += "?role=" + string(h.Ref.Role)
	}
	return address
}

// isDraftStale reports whether the layer has changed since the draft was based on it.
func (h layerInfo) isDraftStale() bool { return h.Layer.DraftBase != h.Layer.Revision }

// ownerLink links to the cluster or server that owns the layer. It is empty for a config.
func (h layerInfo) ownerLink() page.Option {
	switch h.Ref.Scope {
	case fleet.ScopeServer:
		return page.Option{Value: "/servers/" + h.Ref.Owner, Name: "server " + h.Name}
	case fleet.ScopeConfig:
		return page.Option{}
	}
	return page.Option{Value: "/clusters/" + h.Ref.Owner, Name: "cluster " + h.Name}
}

func (h layerInfo) tabs() []page.Option {
	all := []page.Option{{Value: "", Name: "Patches"}, {Value: "/variables", Name: "Variables"}, {Value: "/preview", Name: "Preview"}, {Value: "/history", Name: "History"}, {Value: "/blame", Name: "Blame"}}
	if h.Ref.Scope == fleet.ScopeConfig {
		all = append(all, page.Option{Value: "/settings", Name: "Settings"})
	}
	return all
}

// contents returns the draft if it is requested and exists, and the live contents otherwise.
func (h layerInfo) contents(draft bool) fleet.Contents {
	if draft && h.Layer.Draft != "" {
		return h.Draft
	}
	return h.Layer.Contents
}

func (h layerInfo) newView(title string, body templ.Component, commands ...page.Command) page.View {
	v := page.View{
		Title: cmp.Or(title, h.title()), Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: h.pageURL(h.Tab), Commands: commands,
		Body: func([]fleet.LogLine) templ.Component { return body },
	}
	if title != "" {
		v.Crumbs = append(v.Crumbs, page.Crumb{Name: h.title(), Href: h.pageURL("")})
	}
	return v
}

func shortRevision(revision string) string { return revision[:min(len(revision), 12)] }

// maxServerOptions limits the servers in a select field. Beyond it, the user types a name.
const maxServerOptions = 100

// selectedServer returns the requested server, else the first that uses the layer, else "".
func (h layerInfo) selectedServer(r *http.Request) string {
	if ref := strings.TrimSpace(r.FormValue("server")); ref != "" {
		return ref
	}
	if len(h.ServerOptions) > 0 {
		return h.ServerOptions[0].Value
	}
	return ""
}

// serverName returns the name of a listed server, or ref if it is not listed.
func (h layerInfo) serverName(ref string) string {
	return cmp.Or(page.OptionName(h.ServerOptions, ref), ref)
}

// patchRef identifies a patch of the layer the way errors do.
func (h layerInfo) patchRef(name string) page.EditedPatch {
	return page.EditedPatch{Layer: patches.LayerRef{Scope: h.Ref.Scope, Owner: cmp.Or(h.serverRef, h.Name), Role: h.Ref.Role}, Name: name}
}

func rolePlural(role fleet.Role) string {
	if role == fleet.ControlPlane {
		return "control planes"
	}
	return "workers"
}

// mayDraft reports whether the viewer may write a draft of the layer. A shared config needs the right in all its clusters.
func (h layerInfo) mayDraft(ctx context.Context) bool {
	return page.MayAt(ctx, "update-layer", h.pageURL(""))
}

// whomToAskToPublish returns "" if the viewer may put a change of the layer into effect.
func (h layerInfo) whomToAskToPublish(ctx context.Context) string {
	return page.WhomToAsk(ctx, "publish-layer", h.pageURL(""))
}
