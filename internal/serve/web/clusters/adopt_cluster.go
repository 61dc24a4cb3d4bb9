package clusters

import (
	"net/http"
	"strings"
	"unicode"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const adoptClusterURL = "/clusters/adopt"

// LoadAdoptClusterPage loads the page that takes over a running cluster that has no record yet.
func (s *Site) LoadAdoptClusterPage(r *http.Request) (page.View, error) {
	result := page.SentFormFrom(r.Context()).Adopted
	return page.View{
		Title: "Adopt a cluster", Section: "/clusters", Address: adoptClusterURL,
		Body: func([]fleet.LogLine) templ.Component { return adoptClusterPage(result) },
		Commands: []page.Command{
			{Label: "Preview the adoption", CLI: "cluster adopt NAME --talosconfig FILE --dry-run", API: `POST /api/v1/clusters/NAME/adopt {"talosconfig": "…", "dryRun": true}`},
			{Label: "Adopt a running cluster", CLI: "cluster adopt NAME --talosconfig FILE", API: `POST /api/v1/clusters/NAME/adopt {"talosconfig": "…"}`},
		},
	}, nil
}

// AdoptCluster takes over a running cluster, or previews the takeover.
func (s *Site) AdoptCluster(w http.ResponseWriter, r *http.Request) error {
	text, err := readUpload(r)
	if err == nil && text == nil {
		err = fleet.Errorf(fleet.Invalid, "a talosconfig is required").WithHint("choose its file, or paste it")
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadAdoptClusterPage, err)
	}
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	o := adopt.ClusterOptions{Context: value("context"), Nodes: strings.FieldsFunc(value("nodes"), isListSeparator), DryRun: value("do") == "try", Confirmed: value("sure") == "true"}
	if takeover.IsTalosconfig(text, s.Manager.Now()) {
		o.Talosconfig = string(text)
	} else {
		o.Secrets = string(text)
	}
	result, err := s.Adopter.AdoptCluster(r.Context(), access.Actor(r.Context()), value("name"), o)
	if err != nil && (o.Confirmed || len(result.Skipped) == 0) { // otherwise the page asks to confirm the differences
		return s.RejectForm(w, r, s.LoadAdoptClusterPage, err)
	}

	out := records.NewAdoptResult(result)
	if out.DryRun = o.DryRun || err != nil; out.DryRun {
		f := page.SentForm{Form: r.PostForm, Adopted: &out}
		if err != nil {
			f.Notice = &page.Notice{Tone: page.Attention, Text: "Nothing was adopted yet: review the remaining differences"}
		}
		return s.RedirectWithForm(w, r, adoptClusterURL, f)
	}
	s.DeleteSentForm(r)
	return s.RedirectWithForm(w, r, "/clusters/"+result.Nodes[0].Server.Assignment.ClusterID+"/adopt", page.SentForm{InputOnly: true, Adopted: &out})
}

func isListSeparator(c rune) bool { return c == ',' || unicode.IsSpace(c) }
