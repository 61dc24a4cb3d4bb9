package page

import (
	"context"
	"net/url"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PatchLineURL returns the editor URL for a line of a patch, or "" if the patch or its owner is unknown.
func PatchLineURL(p fleet.PatchLocation) string {
	if p.Layer.Owner == "" || p.Patch == "" {
		return ""
	}
	to := url.Values{"patch": {p.Patch}}
	if p.Line > 0 {
		to.Set("line", strconv.Itoa(p.Line))
	}
	return LayerURL(p.Layer, "/edit", to)
}

// EditedPatch identifies the patch that a page edits.
type EditedPatch struct {
	Layer fleet.LayerRef // with the owner's name, not its id
	Name  string         // as entered in the form
}

// Contains reports whether p is in this patch. A patch that is applied to each of several servers has no owner.
func (e EditedPatch) Contains(p fleet.PatchLocation) bool {
	return e.Name != "" && p.Patch == e.Name && (p.Layer == e.Layer || p.Layer.Owner == "" && p.Layer.Scope == e.Layer.Scope)
}

type editedKey struct{}

func editedPatchFrom(ctx context.Context) EditedPatch {
	e, _ := ctx.Value(editedKey{}).(EditedPatch)
	return e
}

// textSpan is a piece of text. Href, if set, links to the patch line that it mentions.
type textSpan struct{ Text, Href string }

// splitAtPatchLinks splits text at the patch locations it mentions. Locations in the patch being edited link to the current page.
func splitAtPatchLinks(ctx context.Context, text string, locations []fleet.PatchLocation) (all []textSpan) {
	edited := editedPatchFrom(ctx)
	for _, p := range locations {
		href := PatchLineURL(p)
		if edited.Contains(p) && p.Line > 0 {
			href = "#patch-line"
		}
		if from, to, found := p.FindIn(text); found && href != "" {
			all = append(all, textSpan{text[:from], ""}, textSpan{text[from:to], href})
			text = text[to:]
		}
	}
	return append(all, textSpan{text, ""})
}

// LayerURL returns the URL of one of a layer's pages. path selects the page, e.g. "/history".
func LayerURL(ref fleet.LayerRef, path string, query url.Values) string {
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
