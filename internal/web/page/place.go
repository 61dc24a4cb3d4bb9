package page

import (
	"context"
	"net/url"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PlaceHref leads to the line of a patch in the editor; "" where nobody knows whose patch it is.
func PlaceHref(p fleet.PatchLocation) string {
	if p.Layer.Owner == "" || p.Patch == "" {
		return ""
	}
	to := url.Values{"patch": {p.Patch}}
	if p.Line > 0 {
		to.Set("line", strconv.Itoa(p.Line))
	}
	return LayerPage(p.Layer, "/edit", to)
}

// EditedPatch is the patch that a page is the editor of.
type EditedPatch struct {
	Layer fleet.LayerRef // its owner by name
	Name  string         // as it stands in the form
}

// Has says whether a place is in this patch. A patch of each of several servers has no owner.
func (e EditedPatch) Has(p fleet.PatchLocation) bool {
	return e.Name != "" && p.Patch == e.Name && (p.Layer == e.Layer || p.Layer.Owner == "" && p.Layer.Scope == e.Layer.Scope)
}

type editedKey struct{}

func editedFrom(ctx context.Context) EditedPatch {
	e, _ := ctx.Value(editedKey{}).(EditedPatch)
	return e
}

// placedSpan is a piece of a text; Href leads to the line that it names.
type placedSpan struct{ Text, Href string }

// spansOf cuts a text at the places that it names. Of the patch that is edited on this page, they are on this page.
func spansOf(ctx context.Context, text string, places []fleet.PatchLocation) (all []placedSpan) {
	edited := editedFrom(ctx)
	for _, p := range places {
		href := PlaceHref(p)
		if edited.Has(p) && p.Line > 0 {
			href = "#patch-line"
		}
		if from, to, named := p.FindIn(text); named && href != "" {
			all = append(all, placedSpan{text[:from], ""}, placedSpan{text[from:to], href})
			text = text[to:]
		}
	}
	return append(all, placedSpan{text, ""})
}

// LayerPage is where the pages of a layer are: path leads to one of them, as "/history".
func LayerPage(ref fleet.LayerRef, path string, query url.Values) string {
	address := "/configs/" + url.PathEscape(ref.Owner) + path
	q := url.Values{}
	if ref.Scope != fleet.ScopeConfig {
		address = "/layers/" + string(ref.Scope) + "/" + url.PathEscape(ref.Owner) + path
	}
	if ref.Scope == fleet.ScopeRole {
		q.Set("role", string(ref.Role))
	}
	for name, values := range query {
		q[name] = values
	}
	if len(q) == 0 {
		return address
	}
	return address + "?" + q.Encode()
}
