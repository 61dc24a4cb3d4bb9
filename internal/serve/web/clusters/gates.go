package clusters

import (
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type gatesData struct {
	ClusterID string
	Gates     []gateRow
	FileNote  page.FileNote
}

type gateRow struct {
	fleet.Gate
	Result *rollout.GateResult // nil unless it was just tested
}

// loadGatesPart reads the cluster's gates. With ?ask=gates it also tests them.
func (s *Site) loadGatesPart(r *http.Request, c fleet.Cluster, files page.FileParts) (page.Part, error) {
	gates, err := s.Store.Gates(r.Context(), c.ID)
	if err != nil {
		return page.Part{}, err
	}
	var results []rollout.GateResult
	if wantsAnswer(r, "gates") && page.May(r.Context(), "test-gates", c.ID) {
		results, err = s.Rollouts.TestGates(r.Context(), c.ID)
	}

	d := gatesData{ClusterID: c.ID, FileNote: files.ListNote(c.ID, "gates")}
	for _, g := range gates {
		row := gateRow{Gate: g}
		if i := slices.IndexFunc(results, func(result rollout.GateResult) bool { return result.Gate.Name == g.Name }); i >= 0 {
			row.Result = &results[i]
		}
		d.Gates = append(d.Gates, row)
	}
	return page.NewPart("cluster-gates", d, gatesCard), err
}

// wantsAnswer reports whether a person pressed the button that queries one card's subject. ?ask=now queries all of them.
func wantsAnswer(r *http.Request, subject string) bool {
	return page.WantsFreshQuery(r) || r.URL.Query().Get("ask") == subject && !page.IsStream(r)
}

// missingBuiltinGates returns the gates without settings that the cluster does not have yet.
func (d gatesData) missingBuiltinGates() []fleet.GateCheck {
	return slices.DeleteFunc([]fleet.GateCheck{fleet.GateNodes, fleet.GatePods, fleet.GateEtcd}, func(check fleet.GateCheck) bool {
		return slices.ContainsFunc(d.Gates, func(g gateRow) bool { return g.Name == string(check) })
	})
}

func gateStatus(result *rollout.GateResult) page.Status {
	if result.Passed {
		return page.Status{Tone: page.Ok, Label: "Passing"}
	}
	return page.Status{Tone: page.Attention, Label: "Failing"}
}

// SetGate adds or replaces a gate.
func (s *Site) SetGate(w http.ResponseWriter, r *http.Request) error {
	g, err := readGate(r)
	if err == nil {
		g, err = s.Manager.SetGate(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), g)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, settingsURL(g.ClusterID), "Rollouts wait until "+g.Description())
}

func readGate(r *http.Request) (fleet.Gate, error) {
	settings, err := field.ReadForm[client.NewGate](r.PostForm)
	if err != nil {
		return fleet.Gate{}, err
	}
	return manage.NewGate(strings.TrimSpace(r.PostFormValue("name")), settings)
}

func (s *Site) RemoveGate(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	if err := s.Manager.RemoveGate(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), name); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, settingsURL(r.PathValue("ref")), "Removed gate "+name)
}
