package install

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

var start = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// robotResetCosts returns the cost of a Robot reset, as the driver reports it.
func robotResetCosts() []provider.RescueCost {
	return []provider.RescueCost{{Group: "robot POST /reset", Limit: provider.Limit{Calls: 50, Window: time.Hour}, RestartCalls: 1, Bottleneck: true}}
}

// newForecastInput returns the input for installs on the named servers. Names that start with "cp" are control planes.
func newForecastInput(names ...string) *forecastInput {
	in := &forecastInput{at: start, clusters: map[string]clusterInfo{"c": {name: "prod"}}, budgets: map[budgetKey]budgetInfo{}}
	for _, kind := range []fleet.Provider{fleet.HetznerRobot, fleet.HetznerCloud, fleet.Manual} {
		for _, phase := range allPhases() {
			in.phases = append(in.phases, PhaseTime{Provider: kind, Phase: phase, Duration: typicalDurations()[kind][phase]})
		}
	}
	for _, name := range names {
		role := fleet.Worker
		if name[:2] == "cp" {
			role = fleet.ControlPlane
		}
		in.add(installJob{PlannedInstall: PlannedInstall{Server: name, Role: role, Restarts: 1}, ref: name, accountID: "a", clusterID: "c", provider: fleet.HetznerRobot, costs: robotResetCosts()}, 0)
	}
	return in
}

// add adds an install. used is the number of calls that its account made half an hour ago.
func (in *forecastInput) add(j installJob, used int) {
	for _, c := range j.costs {
		key := budgetKey{j.accountID, c.Group}
		if _, ok := in.budgets[key]; ok {
			continue
		}
		var b store.Budget
		for range used {
			b, _ = b.Take(c.Limit.Calls, c.Limit.Window, c.Limit.Refill, start.Add(-30*time.Minute))
		}
		in.budgets[key] = budgetInfo{account: "robot-" + j.accountID, limit: c.Limit, state: b}
	}
	in.jobs = append(in.jobs, j)
}

func numberedNames(prefix string, n int) []string {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprintf("%s-%d", prefix, i+1))
	}
	return all
}

func (p *Plan) phase(t *testing.T, server, phase string) client.PlannedPhase {
	t.Helper()
	for _, s := range p.Servers {
		if s.Server != server {
			continue
		}
		for _, ph := range s.Phases {
			if ph.Name == phase {
				return ph
			}
		}
	}
	t.Fatalf("server %s has no phase %q", server, phase)
	return client.PlannedPhase{}
}

func TestAFleetWithinItsBudgetIsInstalledAtOnce(t *testing.T) {
	p := newForecastInput(append(numberedNames("cp", 3), numberedNames("w", 47)...)...).forecast()
	one := newForecastInput("cp-1").forecast()
	if p.Total() != one.Total() || p.Total() < 5*time.Minute || p.Total() > 15*time.Minute {
		t.Errorf("fifty take %s, one %s", p.Total(), one.Total())
	}
	if got := p.Budgets[0]; got.Needed != 50 || got.Used != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestWorkersWaitForTheBootstrap(t *testing.T) {
	p := newForecastInput("w-1", "cp-1").forecast()
	node, plane := p.phase(t, "w-1", PhaseNode), p.phase(t, "cp-1", PhaseNode)
	times := typicalDurations()[fleet.HetznerRobot]
	if want := plane.End.Add(times[PhaseBootstrap]); !node.Works.Equal(want) || node.WaitsFor != "the bootstrap of cluster prod" {
		t.Errorf("the worker goes on at %s for %q, want %s", node.Works, node.WaitsFor, want)
	}
	if join := p.phase(t, "cp-1", PhaseJoin); join.Works.Sub(plane.End) != times[PhaseBootstrap]+times[PhaseAPI] {
		t.Errorf("Kubernetes is joined at %s", join.Works)
	}
	in := newForecastInput("w-1")
	in.clusters["c"] = clusterInfo{name: "prod", bootstrapped: true}
	p = in.forecast()
	if node := p.phase(t, "w-1", PhaseNode); node.WaitsFor != "" {
		t.Errorf("in a running cluster it waits for %q", node.WaitsFor)
	}
}

// A running install is forecast from the phase of its current step.
func TestEveryStepOfAnInstallHasItsPhase(t *testing.T) {
	for _, boot := range []fleet.BootMethod{fleet.BootImage, fleet.BootKexec} {
		at := 0
		for _, step := range New(operation.New(operation.Env{}), nil, nil).installSteps(boot) {
			next := verb.InstallPhaseIndex(step.Name)
			if next < at || next > at+1 {
				t.Errorf("%s: %q is of phase %d, the step before it of %d", boot, step.Name, next, at)
			}
			at = next
		}
		if at != joinIndex {
			t.Errorf("%s: it ends in phase %d", boot, at)
		}
	}
}

func TestAWorkerWithoutAControlPlaneNeverEnds(t *testing.T) {
	p := newForecastInput("w-1").forecast()
	if !p.End.IsZero() || !p.Servers[0].End.IsZero() || len(p.Servers[0].Problems) != 1 {
		t.Errorf("got %+v", p.Servers[0])
	}
	in := newForecastInput("w-1")
	in.jobs = append([]installJob{{PlannedInstall: PlannedInstall{Server: "cp-1", Role: fleet.ControlPlane}, clusterID: "c", provider: fleet.HetznerRobot, alreadyRunning: true, startPhase: bootIndex}}, in.jobs...)
	p = in.forecast()
	if p.End.IsZero() || len(p.Servers) != 1 {
		t.Errorf("with a control plane under way: %+v", p)
	}
}

func TestInstallsWaitForRestartsInTheirOrder(t *testing.T) {
	in := newForecastInput()
	for i, name := range append(numberedNames("w", 60), "cp-1") {
		role := fleet.Worker
		if i == 60 {
			role = fleet.ControlPlane
		}
		in.add(installJob{PlannedInstall: PlannedInstall{Server: name, Role: role}, accountID: "a", clusterID: "c", provider: fleet.HetznerRobot, costs: robotResetCosts()}, 20)
	}

	p := in.forecast()
	for name, want := range map[string]time.Duration{"w-1": 0, "w-30": 0, "w-31": 30 * time.Minute, "w-60": 30 * time.Minute, "cp-1": 30 * time.Minute} {
		got := p.phase(t, name, PhaseRescue)
		wait := got.Works.Sub(got.Start)
		if (wait > 0) != (want > 0) || !got.Works.Before(start.Add(want+time.Minute)) || got.Works.Before(start.Add(want)) {
			t.Errorf("%s is restarted at %s, want %s", name, got.Works.Sub(start), want)
		}
		if want > 0 && got.WaitsFor != "the rate limit of account robot-a for robot POST /reset" {
			t.Errorf("%s waits for %q", name, got.WaitsFor)
		}
	}

	if b := p.Budgets[0]; b.Used != 20 || b.Needed != 61 || !b.RestoredAt.Equal(start.Add(30*time.Minute)) {
		t.Errorf("got %+v", b)
	}
	alternatives := in.alternatives(p)
	if len(alternatives) == 0 || alternatives[0].SavesTotal < 20*time.Minute {
		t.Fatalf("shorter ways: %+v", alternatives)
	}

	if !slices.ContainsFunc(alternatives, func(s Alternative) bool { return s.How == "--boot kexec" }) {
		t.Errorf("no kexec among %+v", alternatives)
	}
}

// An install that waits for its next restart has already passed the phase that draws from the budget.
func TestARunningInstallEndsAfterItsWait(t *testing.T) {
	in, refill := newForecastInput(), start.Add(50*time.Minute)
	in.add(installJob{PlannedInstall: PlannedInstall{Server: "cp-1", Role: fleet.ControlPlane}, clusterID: "c", provider: fleet.HetznerRobot, startPhase: rescueIndex, notBefore: refill}, 0)
	if end := in.forecast().End; !end.After(refill) {
		t.Errorf("it ends after %s", end.Sub(start))
	}
}

func TestControlPlanesFirstIsShorterWhenBudgetsAreLow(t *testing.T) {
	in := newForecastInput(append(numberedNames("w", 50), "cp-1")...)
	alternatives := in.alternatives(in.forecast())
	i := slices.IndexFunc(alternatives, func(s Alternative) bool { return s.Summary[:7] == "install" })
	if i < 0 || alternatives[i].How[:36] != "talos-manager server install cp-1 w-" || alternatives[i].SavesAverage < 50*time.Minute {
		t.Errorf("got %+v", alternatives)
	}
}

func TestARefusedServerUsesNoBudget(t *testing.T) {
	in := newForecastInput("cp-1", "cp-2")
	in.jobs[0].Problems = []Problem{{Text: "it is a node"}}
	p := in.forecast()
	if s := p.Servers[0]; !s.End.IsZero() || len(s.Phases) > 0 || len(s.Problems) != 1 {
		t.Errorf("got %+v", s)
	}
	if p.Budgets[0].Needed != 1 || p.End.IsZero() {
		t.Errorf("got %+v", p)
	}
}

// For any request: no window exceeds its limit, phases are in order, nothing starts before what it waits for, and every install
// that can finish does.
func TestForecastsKeepWithinBudgets(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		in := newForecastInput()
		limit := provider.Limit{Calls: rapid.IntRange(1, 50).Draw(r, "calls"), Window: time.Duration(rapid.IntRange(1, 90).Draw(r, "window")) * time.Minute, Refill: rapid.Bool().Draw(r, "refill")}
		used := rapid.IntRange(0, limit.Calls).Draw(r, "used")
		planes := 0
		for i := range rapid.IntRange(1, 120).Draw(r, "servers") {
			j := installJob{
				PlannedInstall: PlannedInstall{Server: fmt.Sprintf("s-%d", i), Role: rapid.SampledFrom([]fleet.Role{fleet.ControlPlane, fleet.Worker}).Draw(r, "role")},
				accountID:      rapid.SampledFrom([]string{"a", "b"}).Draw(r, "account"), clusterID: "c",
				provider: rapid.SampledFrom([]fleet.Provider{fleet.HetznerRobot, fleet.HetznerCloud}).Draw(r, "provider"),
				costs:    []provider.RescueCost{{Group: "resets", Limit: limit, RestartCalls: 1}},
			}
			if j.Role == fleet.ControlPlane {
				planes++
			}
			in.add(j, used)
		}
		p := in.forecast()
		checkForecast(r, in, p, planes > 0)
		for _, account := range []string{"a", "b"} {
			var at []time.Time
			for range used {
				at = append(at, start.Add(-30*time.Minute))
			}
			for i, s := range p.Servers {
				if in.jobs[i].accountID != account || len(s.Phases) <= rescueIndex {
					continue
				}
				at = append(at, s.Phases[rescueIndex].Works)
			}
			checkWindows(r, limit, at)
		}
	})
}

// checkWindows replays the calls against a rate limit that counts as Robot or the Cloud does.
func checkWindows(r *rapid.T, limit provider.Limit, at []time.Time) {
	slices.SortFunc(at, time.Time.Compare)
	var began, last time.Time
	left, n := float64(limit.Calls), 0
	for _, t := range at {
		if limit.Refill {
			if !last.IsZero() {
				left = min(float64(limit.Calls), left+t.Sub(last).Seconds()*float64(limit.Calls)/limit.Window.Seconds())
			}
			last = t
			if left--; left < -1e-3 {
				r.Fatalf("a call too many at %s", t)
			}
			continue
		}
		if began.IsZero() || !t.Before(began.Add(limit.Window)) {
			began, n = t, 0
		}
		if n++; n > limit.Calls {
			r.Fatalf("%d calls in the window that began at %s, it has %d", n, began, limit.Calls)
		}
	}
}

func checkForecast(r *rapid.T, in *forecastInput, p Plan, planes bool) {
	var bootstrap time.Time
	for _, s := range p.Servers {
		if s.Role != fleet.ControlPlane || len(s.Phases) <= nodeIndex {
			continue
		}
		if end := s.Phases[nodeIndex].End; bootstrap.IsZero() || end.Before(bootstrap) {
			bootstrap = end
		}
	}

	for i, s := range p.Servers {
		if s.End.IsZero() == planes {
			r.Fatalf("%s ends at %s", s.Server, s.End)
		}
		before := in.at
		for _, ph := range s.Phases {
			if ph.Start.Before(before) || !ph.Works.IsZero() && (ph.Works.Before(ph.Start) || ph.End.Before(ph.Works)) {
				r.Fatalf("%s: %+v after %s", s.Server, ph, before)
			}
			if ph.Works.After(ph.Start) && ph.WaitsFor == "" {
				r.Fatalf("%s waits for nothing: %+v", s.Server, ph)
			}
			before = ph.End
			if ph.Name == PhaseNode && s.Role == fleet.Worker && ph.Works.Before(bootstrap) && planes {
				r.Fatalf("%s goes on before the bootstrap", s.Server)
			}
		}
		if planes && len(s.Phases) != len(Phases()) || in.jobs[i].Server != s.Server {
			r.Fatalf("%s has %d phases", s.Server, len(s.Phases))
		}
	}
}
