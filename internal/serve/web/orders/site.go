// Package orders serves the forms that spend money: new Cloud servers, and groups of workers.
//
// Each form leads to a preview that names the sum. Its button agrees to that sum only, and works once.
package orders

import (
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site has the loaders and handlers of these pages.
type Site struct{ *records.Site }

// New returns a Site that uses the views shared by all areas.
func New(r *records.Site) *Site { return &Site{r} }

// The preview adds these fields to the form.
const (
	shownField   = "shown" // identifies what the preview showed
	confirmField = "confirm"
)

// choicesOf returns the fields of a form without those that its preview adds.
func choicesOf(form url.Values) url.Values {
	form = maps.Clone(form)
	for _, name := range []string{"form", shownField, confirmField, shareTokenField, page.OnceName} {
		form.Del(name)
	}
	return form
}

// wantsPreview reports whether r shows the preview of a form. A wrongly typed name returns to the preview, which has that field.
func wantsPreview(r *http.Request, form string) bool {
	notice, _ := page.NoticeFrom(r.Context())
	return !r.URL.Query().Has("edit") && (page.IsPreview(r) || notice.Field == form+"-"+confirmField)
}

// editURL returns the address of the form whose preview r shows, with its input.
func editURL(r *http.Request, path string) string {
	return page.URLWithFormID(path+"?edit=true", page.SentFormFrom(r.Context()).ID())
}

// previewAgain shows a new preview of the posted form, and says why.
func (s *Site) previewAgain(w http.ResponseWriter, r *http.Request, address, why string) error {
	return s.RedirectWithForm(w, r, address, page.SentForm{Form: r.PostForm, Notice: &page.Notice{Tone: page.Attention, Text: why}})
}

// parseCount reads a number of servers. An empty field is 0.
func parseCount(form url.Values, name string) (int, error) {
	text := strings.TrimSpace(form.Get(name))
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return 0, page.AtField(name, fleet.Errorf(fleet.Invalid, "%q is not a number of servers", text))
	}
	return n, nil
}
