package installs

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// installsOfMany is the page of installs when they are many.
func (s *Site) installsOfMany(r *http.Request, d installsData, all []fleet.Operation) (page.View, error) {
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
	m.At = squaresOfInstalls(m.Cards)
	newest := slices.Clone(all)
	slices.Reverse(newest)
	stops, err := s.Operations.GroupStopped(ctx, newest)
	if err != nil {
		return page.View{}, err
	}

	m.More = max(0, len(stops)-stopsShown)
	if m.Stops, err = s.ops.LoadStops(ctx, stops[:len(stops)-m.More], progress.InstallsURL(d.Chosen...)); err != nil {
		return page.View{}, err
	}
	if err := s.bootstraps(ctx, &m.installsData); err != nil {
		return page.View{}, err
	}

	parts := []page.Part{
		{ID: "installs-head", Key: page.HashKey([]any{m.Course, m.Bootstraps}), Component: installsHead(m.installsData)},
		{ID: "installs-alike", Key: page.HashKey(m.Stops), Component: progress.StopsCard("installs-alike", m.Stops)},
		{ID: "installs", Key: page.HashKey([]any{m.At, m.More}), Component: installSquares(m)},
	}
	v := installsView(m.installsData, parts)
	v.Body = func([]fleet.LogLine) templ.Component { return installsOfManyPage(m) }
	return v, nil
}

// manyData are many installs: how far they are together, what stopped, and a square for each.
type manyInstallsData struct {
	installsData

	Stops []progress.StopData
	More  int // that stopped otherwise, and have no box
	At    []page.SquareGroup
}

// squaresOfInstalls are where installs stand: those that need a person, each phase, those that wait, those that are done.
func squaresOfInstalls(cards []installCard) []page.SquareGroup {
	phases := install.Phases()
	titles := []string{"Need you"}
	for _, phase := range phases {
		titles = append(titles, page.Capitalize(phase))
	}

	titles = append(titles, "Wait for their turn", "Done")
	groups := make([]page.SquareGroup, len(titles))
	for _, c := range cards {
		state, step := progress.InstallShare(c.Op), c.Op.Step
		at := 1 + verb.InstallPhaseIndex(step)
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

// stopsShown is how many boxes a page of many installs has for what stopped.
const stopsShown = 12
