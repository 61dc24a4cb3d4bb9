package clusters

import (
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

const wholeAddress = "/clusters/adopt"

// WholePage is the page that takes over a cluster which is in no record yet.
func (s *Site) WholePage(r *http.Request) (page.View, error) {
	done := page.SentFormFrom(r.Context()).Adopted
	return page.View{
		Title: "Take over a cluster", Section: "/clusters", Address: wholeAddress,
		Body: func([]fleet.LogLine) templ.Component { return wholePage(done) },
		Commands: []page.Command{
			{Label: "Show what would be taken over", CLI: "cluster adopt NAME --talosconfig FILE --dry-run", API: `POST /api/v1/clusters/NAME/adopt {"talosconfig": "…", "dryRun": true}`},
			{Label: "Take over a cluster that runs already", CLI: "cluster adopt NAME --talosconfig FILE", API: `POST /api/v1/clusters/NAME/adopt {"talosconfig": "…"}`},
		},
	}, nil
}

// AdoptWhole takes over a cluster that is in no record yet, or says what that would do.
func (s *Site) AdoptWhole(w http.ResponseWriter, r *http.Request) error {
	text, err := s.broughtText(r)
	if err == nil && text == nil {
		err = fleet.Errorf(fleet.Invalid, "the talosconfig is missing").WithHint("choose its file, or paste it")
	}
	if err != nil {
		return s.RejectForm(w, r, s.WholePage, err)
	}
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	o := cluster.AdoptClusterOptions{Context: value("context"), Nodes: strings.FieldsFunc(value("nodes"), separates), DryRun: value("do") == "try", Confirmed: value("sure") == "true"}
	if s.Manager.IsTalosconfig(text) {
		o.Talosconfig = string(text)
	} else {
		o.Secrets = string(text)
	}
	done, err := s.Operations.AdoptCluster(r.Context(), s.Manager, access.Actor(r.Context()), value("name"), o)
	if err != nil && (o.Confirmed || len(done.Skipped) == 0) { // else it is asked whether that is all right
		return s.RejectForm(w, r, s.WholePage, err)
	}

	out := records.NewAdoptResult(done)
	if out.DryRun = o.DryRun || err != nil; out.DryRun {
		f := page.SentForm{Form: r.PostForm, Adopted: &out}
		if err != nil {
			f.Notice = &page.Notice{Tone: page.Attention, Text: "Nothing was taken over yet: look at what would stay different"}
		}
		return s.RedirectWithForm(w, r, wholeAddress, f)
	}
	s.DeleteSentForm(r)
	return s.RedirectWithForm(w, r, "/clusters/"+done.Nodes[0].Server.Assignment.ClusterID+"/adopt", page.SentForm{InputOnly: true, Adopted: &out})
}

// separates says what stands between addresses.
func separates(c rune) bool { return c == ',' || c == ' ' || c == '\n' || c == '\r' || c == '\t' }

func wholeRisk() page.Risk {
	return page.Risk{
		Steps: []string{
			"The cluster says who its nodes are. The manager reads from each what it runs.",
			"It finds their servers in your accounts, and adds the others by their address.",
			"What somebody set in the machine configs becomes patches.",
		},
		Lost:       "nothing. No machine changes.",
		Safeguards: []string{"Before anything is written, the manager checks that it would give each node exactly what the node runs. If something would stay different, it shows that and stops."},
	}
}
