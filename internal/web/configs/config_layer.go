package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// layerRef is the layer that an address names.
func layerRef(r *http.Request) patches.LayerRef {
	if scope := r.PathValue("scope"); scope != "" {
		return patches.LayerRef{Scope: fleet.Scope(scope), Owner: r.PathValue("owner"), Role: fleet.Role(r.URL.Query().Get("role"))}
	}
	return patches.LayerRef{Scope: fleet.ScopeConfig, Owner: r.PathValue("ref")}
}

// configHead is what all pages of a layer show.
type configHead struct {
	Ref      patches.LayerRef // the owner by id
	Name     string           // of the config, cluster or server
	Tab      string           // "" is patches
	Layer    fleet.Layer      // without secrets
	Draft    fleet.Contents   // without secrets
	Hidden   bool             // something was taken out
	Users    int              // servers that it is a part of
	Some     []page.Option    // the first of them, to choose one
	Versions []string         // of Talos that it is written for, the oldest first
	Clusters []page.Option    // that its servers are in, or that give it to theirs
	Late     []fleet.Server   // nodes that do not run the saved settings yet
	Warnings []patches.BrokenGroup
}

// layer reads what all pages of a layer show.
func (s *Site) layer(ctx context.Context, ref patches.LayerRef, tab string) (h configHead, err error) {
	h.Ref, h.Tab = ref, tab
	if h.Layer, h.Draft, err = s.Manager.Layer(ctx, ref); err != nil {
		return h, err
	}
	hidden, err := s.Manager.Redact(ctx, &h.Layer.Contents, &h.Draft)
	if err != nil {
		return h, err
	}

	h.Hidden = hidden[0] || hidden[1]
	if err := s.nameLayer(ctx, &h); err != nil {
		return h, err
	}
	users, versions, err := s.Manager.ServersUsing(ctx, ref)
	if err != nil {
		return h, err
	}

	if tab == "" || tab == "/variables" || tab == "/settings" {
		if h.Late, err = s.Manager.OutdatedNodes(ctx, ref); err != nil {
			return h, err
		}
		if h.Warnings, err = s.Manager.Warnings(ctx, ref, nil); err != nil {
			return h, err
		}
	}

	in := map[string]bool{}
	for _, v := range users {
		in[v.Assignment.ClusterID] = true
	}
	h.Versions = versions
	h.Users, h.Some = len(users), page.Options(nil, users[:min(len(users), fewToChoose)], func(v fleet.Server) page.Option { return page.Option{Value: v.ID, Name: v.Name} })
	all, err := s.Store.Clusters(ctx)
	for _, c := range all {
		gives := ref.Scope == fleet.ScopeConfig && c.ConfigID == h.Ref.Owner
		if gives || in[c.ID] {
			h.Clusters = append(h.Clusters, page.Option{Value: c.ID, Name: c.Name})
		}
	}

	return h, err
}

// nameLayer looks up whose layer it is.
func (s *Site) nameLayer(ctx context.Context, h *configHead) error {
	switch h.Ref.Scope {
	case fleet.ScopeConfig:
		c, err := s.Store.Config(ctx, h.Ref.Owner)
		h.Ref.Owner, h.Name = c.ID, c.Name
		return err
	case fleet.ScopeServer:
		v, err := s.Store.Server(ctx, h.Ref.Owner)
		h.Ref.Owner, h.Name = v.ID, v.Name
		return err
	}
	c, err := s.Store.Cluster(ctx, h.Ref.Owner)
	h.Ref.Owner, h.Name = c.ID, c.Name
	return err
}

func (h configHead) at(path string) string { return page.LayerPage(h.Ref, path, nil) }

// with is the address of a page with fields of its query, in pairs.
func (h configHead) with(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return page.LayerPage(h.Ref, path, q)
}

// title is what the pages of the layer are called.
func (h configHead) title() string {
	switch h.Ref.Scope {
	case fleet.ScopeConfig:
		return h.Name
	case fleet.ScopeRole:
		return "Patches of the " + roleWords(h.Ref.Role) + " of " + h.Name
	}
	return "Patches of " + string(h.Ref.Scope) + " " + h.Name
}

// what is the layer in errors and plans.
func (h configHead) what() string {
	if h.Ref.Scope == fleet.ScopeRole {
		return "role " + string(h.Ref.Role) + " of " + h.Name
	}
	return string(h.Ref.Scope) + " " + h.Name
}

// cli is the layer as commands name it.
func (h configHead) cli() string {
	name := h.Name
	if h.Ref.Scope == fleet.ScopeServer {
		name = h.Ref.Owner // names of servers need not be unique
	}
	if h.Ref.Scope == fleet.ScopeRole {
		return "role/" + name + "/" + string(h.Ref.Role)
	}
	return string(h.Ref.Scope) + "/" + name
}

// api is the layer's address in the REST API.
func (h configHead) api(path string) string {
	address := "/api/v1/layers/" + string(h.Ref.Scope) + "/" + h.Ref.Owner + path
	if h.Ref.Scope == fleet.ScopeRole {
		address += "?role=" + string(h.Ref.Role)
	}
	return address
}

// behind says that what the draft was made on was changed since.
func (h configHead) behind() bool { return h.Layer.DraftBase != h.Layer.Revision }

// owner is the page of the cluster, config or server that the layer belongs to.
func (h configHead) owner() page.Option {
	switch h.Ref.Scope {
	case fleet.ScopeServer:
		return page.Option{Value: "/servers/" + h.Ref.Owner, Name: "server " + h.Name}
	case fleet.ScopeConfig:
		return page.Option{}
	}
	return page.Option{Value: "/clusters/" + h.Ref.Owner, Name: "cluster " + h.Name}
}

// tabs are the pages of a layer.
func (h configHead) tabs() []page.Option {
	all := []page.Option{{Value: "", Name: "Patches"}, {Value: "/variables", Name: "Variables"}, {Value: "/preview", Name: "Preview"}, {Value: "/history", Name: "History"}, {Value: "/blame", Name: "Blame"}}
	if h.Ref.Scope == fleet.ScopeConfig {
		all = append(all, page.Option{Value: "/settings", Name: "Settings"})
	}
	return all
}

// contents are what a page shows or changes: the draft's where it is asked for.
func (h configHead) contents(draft bool) fleet.Contents {
	if draft && h.Layer.Draft != "" {
		return h.Draft
	}
	return h.Layer.Contents
}

// view is a page of the layer.
func (h configHead) view(title string, body templ.Component, same ...page.Command) page.View {
	v := page.View{
		Title: cmp.Or(title, h.title()), Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: h.at(h.Tab), Same: same,
		Body: func([]fleet.LogLine) templ.Component { return body },
	}
	if title != "" {
		v.Crumbs = append(v.Crumbs, page.Crumb{Name: h.title(), Href: h.at("")})
	}
	return v
}

// short is a revision as people read it.
func short(revision string) string { return revision[:min(len(revision), 12)] }

// fewToChoose is up to how many servers a field lists, to choose one; of more, one is named.
const fewToChoose = 100

// chosenServer is the one that is asked for, or the first that uses the layer; "" if none does.
func (h configHead) chosenServer(r *http.Request) string {
	if ref := strings.TrimSpace(r.FormValue("server")); ref != "" {
		return ref
	}
	if len(h.Some) > 0 {
		return h.Some[0].Value
	}
	return ""
}

// serverName is what a server of the list is called; one that is not in it stands as it was named.
func (h configHead) serverName(ref string) string { return cmp.Or(page.NameOf(h.Some, ref), ref) }

// patchOf is a patch of the layer, as errors name it.
func (h configHead) patchOf(name string) page.EditedPatch {
	return page.EditedPatch{Layer: patches.LayerRef{Scope: h.Ref.Scope, Owner: h.Name, Role: h.Ref.Role}, Name: name}
}

func roleWords(role fleet.Role) string {
	if role == fleet.ControlPlane {
		return "control planes"
	}
	return "workers"
}
