package configs

import (
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// LoadPatchesPage loads a layer's main page, which lists its patches in the order they are applied.
func (s *Site) LoadPatchesPage(r *http.Request) (page.View, error) {
	h, err := s.loadCheckedLayer(r, "")
	if err != nil {
		return page.View{}, err
	}
	layer := h.cliRef()
	v := h.newView(
		"", configPatchesPage(h),
		page.Command{Label: "Show it", CLI: "layer show " + layer, API: "GET " + h.apiPath("")},
		page.Command{Label: "Add a patch", CLI: "patch add " + layer + " NAME @FILE --dry-run", API: "POST " + h.apiPath("/patches") + ` {"patch": {"name": "NAME", "text": "…"}, "why": "…"}`},
		page.Command{Label: "Move a patch", CLI: "patch move " + layer + " NAME 0", API: "PATCH " + h.apiPath("/patches/NAME") + ` {"place": 0}`},
		page.Command{Label: "Disable a patch", CLI: "patch disable " + layer + " NAME", API: "PATCH " + h.apiPath("/patches/NAME") + ` {"off": true}`},
		page.Command{Label: "Remove a patch", CLI: "patch remove " + layer + " NAME", API: "POST " + h.apiPath("/patches/NAME/remove") + ` {"why": "…"}`},
		page.Command{Label: "Publish the draft", CLI: "layer publish " + layer, API: "POST " + h.apiPath("/publish") + ` {"why": "…"}`},
	)
	v.Sheet = func() (page.Sheet, error) { return patchSheet(h.Layer.Contents), nil }
	return v.WithLiveParts(
		h.headerPart(), page.NewPart("config-draft", h, draftCard), page.NewPart("config-patches", h, configPatchList),
	), nil
}

func patchSheet(c fleet.Contents) page.Sheet {
	out := page.Sheet{Name: "patches", Columns: []string{"name", "role", "architecture", "provider", "off", "text"}}
	for _, p := range c.Patches {
		off := ""
		if p.Off {
			off = "off"
		}
		out.Rows = append(out.Rows, []string{p.Name, string(p.Role), string(p.Architecture), string(p.Provider), off, p.Text})
	}
	return out
}

// describePatchScope describes the servers that a patch applies to.
func describePatchScope(p fleet.Patch) string {
	var all []string
	if p.Role != "" {
		all = append(all, rolePlural(p.Role))
	}
	if p.Architecture != "" {
		all = append(all, string(p.Architecture))
	}
	if p.Provider != "" {
		all = append(all, strings.ToLower(page.ProviderTitle(p.Provider)))
	}
	if len(all) == 0 {
		return "all servers"
	}
	return strings.Join(all, ", ")
}

// patchExcerpt returns the first lines of a patch.
func patchExcerpt(text string) string {
	const maxLines = 6
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if len(lines) > maxLines {
		return strings.Join(lines[:maxLines-1], "\n") + "\n… " + fleet.FormatCount(len(lines)-maxLines+1, "more line")
	}
	return strings.Join(lines, "\n")
}

func patchNames(all []fleet.Patch) []string {
	return lists.Map(all, func(p fleet.Patch) string { return p.Name })
}

func textOrNone(text string) string {
	if text == "" {
		return "none"
	}
	return text
}
