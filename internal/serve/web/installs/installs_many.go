package installs

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// loadManyInstalls loads the page for more installs than fit as cards.
func (s *Site) loadManyInstalls(r *http.Request, d installsData, all []fleet.Operation) (page.View, error) {
	ctx := r.Context()
	m := manyInstallsData{installsData: d}
	rows, err := s.ops.OperationRows(ctx, all, page.Names{})
	if err != nil {
		return page.View{}, err
	}

	for i, op := range all {
		m.Cards = append(m.Cards, installCard{Op: op, Row: rows[i]})
	}
	slices.SortStableFunc(m.Cards, func(a, b installCard) int { return fleet.CompareNames(a.Row.Server, b.Row.Server) })
	m.Squares = groupSquares(m.Cards)
	newest := slices.Clone(all)
	slices.Reverse(newest)
	stops, err := s.Operations.GroupStopped(ctx, newest)
	if err != nil {
		return page.View{}, err
	}

	m.HiddenStops = max(0, len(stops)-maxStopBoxes)
	if m.Stops, err = s.ops.LoadStops(ctx, stops[:len(stops)-m.HiddenStops], progress.InstallsURL(d.Chosen...)); err != nil {
		return page.View{}, err
	}
	if err := s.loadBootstraps(ctx, &m.installsData); err != nil {
		return page.View{}, err
	}

	squares := page.Part{ID: "installs", Key: page.HashKey([]any{m.Squares, m.HiddenStops}), Component: installSquares(m)}
	v := installsView(m.installsData, []page.Part{squares})
	v.Body = func([]fleet.LogLine) templ.Component { return manyInstallsPage(m) }
	return v, nil
}

// manyInstallsData shows each install as a square.
type manyInstallsData struct {
	installsData

	HiddenStops int // groups of stopped installs that have no box
	Squares     []page.SquareGroup
}

// groupSquares groups installs by state: stopped, in each phase, queued and done.
func groupSquares(cards []installCard) []page.SquareGroup {
	phases := install.Phases()
	titles := []string{"Needs attention"}
	for _, phase := range phases {
		titles = append(titles, fleet.Capitalize(phase))
	}

	titles = append(titles, "Queued", "Done")
	groups := make([]page.SquareGroup, len(titles))
	for _, c := range cards {
		state, step := progress.InstallShare(c.Op), verb.StepTitle(c.Op.Step)
		at := 1 + verb.InstallPhaseIndex(c.Op.Step)
		switch {
		case state.Tone == page.Ok:
			at, step = len(titles)-1, "done"
		case state.Tone == "":
			at = len(titles) - 2
		case state.Tone != page.Working:
			at, step = 0, state.Label+" at "+page.Quote(step)
		}
		groups[at].Squares = append(groups[at].Squares, page.Square{
			Href: "/operations/" + c.Op.ID, Title: installName(c) + ": " + cmp.Or(step, "queued"), Tone: state.Tone,
		})
	}

	for i := range groups {
		groups[i].Name = titles[i] + " · " + strconv.Itoa(len(groups[i].Squares))
	}
	return slices.DeleteFunc(groups, func(g page.SquareGroup) bool { return len(g.Squares) == 0 })
}

// maxStopBoxes limits the boxes for stopped installs.
const maxStopBoxes = 12
