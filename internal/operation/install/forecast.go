package install

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A forecast simulates installs as the engine would run them: each goes through its phases, draws calls from its account's
// budgets, and waits where a real one would. The simulation is pure: it reads no clock and no records.

// forecastInput is the complete input of a forecast.
type forecastInput struct {
	at          time.Time
	jobs        []installJob // in request order; active installs come first
	clusters    map[string]clusterInfo
	budgets     map[budgetKey]budgetInfo
	accounts    map[string]accountCosts // by account ID
	phases      []PhaseTime
	extensions  []fleet.ExtensionUse
	concurrency int
}

// accountCosts is an account and the calls that one rescue boot takes from its budgets.
type accountCosts struct {
	name  string
	costs []provider.RescueCost
}

// installJob is one install in a forecast.
type installJob struct {
	PlannedInstall

	ref            string // of the server, for commands
	accountID      string
	clusterID      string
	provider       fleet.Provider
	costs          []provider.RescueCost
	alreadyRunning bool      // it uses budgets but is not listed in the plan
	startPhase     int       // an index into Phases
	notBefore      time.Time // a running install waits until then, usually for its account's budget
	manualBoot     bool      // a person must boot its rescue system
	kexec          bool
	cannotKexec    bool
	// maintenance is set if Talos answers in maintenance mode. It gets its config and installs itself.
	maintenance bool
	upgrades    bool // its node boots once more, for its own extensions
}

// clusterInfo is what a forecast needs to know about a cluster.
type clusterInfo struct {
	name         string
	bootstrapped bool // the Kubernetes API is then assumed to answer too
}

type budgetKey struct{ account, group string }

// budgetInfo is the state of a budget at the start of the forecast.
type budgetInfo struct {
	account string // name
	limit   provider.Limit
	state   store.Budget
}

// Indexes into Phases.
const (
	rescueIndex = 1
	writeIndex  = 2
	bootIndex   = 3
	nodeIndex   = 4
	joinIndex   = 5
)

// forecast simulates the installs.
func (in *forecastInput) forecast() Plan {
	sim := newSimulation(in)
	sim.run()
	p := Plan{At: in.at, Phases: in.phases, Concurrency: in.concurrency}
	for _, inst := range sim.installs {
		sim.explainUnfinished(inst)
		if inst.alreadyRunning {
			continue
		}
		p.Servers = append(p.Servers, inst.PlannedInstall)
		if inst.End.After(p.End) {
			p.End = inst.End
		}
	}
	p.Budgets = sim.usedBudgets()
	return p
}

// simulation is the state of a forecast in progress.
type simulation struct {
	in       *forecastInput
	installs []*simInstall
	events   eventQueue
	budgets  map[budgetKey]*simBudget
	clusters map[string]*simCluster // by cluster ID
	seq      int
}

// simInstall is the state of one install in the simulation.
type simInstall struct {
	installJob

	phase        int
	pendingCalls []budgetKey // still to be drawn before the phase can start
	phaseEntered bool
	phaseDone    bool // the phase's work ends at the pending event
}

// simCluster holds the cluster milestones that its nodes wait for.
type simCluster struct {
	bootstrappedAt, apiReadyAt time.Time // zero while unknown
	bootstrapStarted           bool
	waiting                    []*simInstall
}

// simBudget is the state of one budget in the simulation.
type simBudget struct {
	budgetInfo

	needed  int
	lastUse time.Time
}

func newSimulation(in *forecastInput) *simulation {
	sim := &simulation{in: in, budgets: map[budgetKey]*simBudget{}, clusters: map[string]*simCluster{}}
	for k, b := range in.budgets {
		sim.budgets[k] = &simBudget{budgetInfo: b}
	}
	for id, c := range in.clusters {
		cluster := &simCluster{}
		if c.bootstrapped {
			cluster.bootstrappedAt, cluster.apiReadyAt, cluster.bootstrapStarted = in.at, in.at, true
		}
		sim.clusters[id] = cluster
	}
	for _, j := range in.jobs {
		inst := &simInstall{installJob: j, phase: j.startPhase}
		inst.PlannedInstall.Phases = nil
		sim.installs = append(sim.installs, inst)
		if len(inst.Problems) == 0 {
			inst.Start = in.at
			sim.schedule(in.at.Add(max(0, j.notBefore.Sub(in.at))), inst)
		}
	}
	return sim
}

func (sim *simulation) run() {
	for sim.events.Len() > 0 {
		e := heap.Pop(&sim.events).(event)
		sim.advance(e.install, e.at)
	}
}

// advance moves an install forward at the given time: it enters its next phase or waits.
func (sim *simulation) advance(inst *simInstall, now time.Time) {
	if inst.phaseDone {
		sim.endPhase(inst, now)
		for inst.phase++; inst.maintenance && (inst.phase == rescueIndex || inst.phase == writeIndex); inst.phase++ {
		}
		if inst.phase > joinIndex {
			inst.End = now
			return
		}
	}

	phases := Phases()
	if !inst.phaseEntered {
		inst.phaseEntered, inst.phaseDone = true, false
		inst.pendingCalls = inst.budgetCalls(inst.phase)
		inst.Phases = append(inst.Phases, client.PlannedPhase{Name: phases[inst.phase], Start: now})
	}

	last := &inst.Phases[len(inst.Phases)-1]
	until, waitsFor, parked := sim.tryStartPhase(inst, now)
	if waitsFor != "" {
		last.WaitsFor = waitsFor
	}

	switch {
	case parked:
		cluster := sim.clusters[inst.clusterID]
		cluster.waiting = append(cluster.waiting, inst)
		return
	case until.After(now):
		sim.schedule(until, inst)
		return
	}

	last.Works = now
	last.End = sim.phaseEnd(inst, last.Start, now)
	if inst.upgrades && inst.phase == nodeIndex {
		last.End = last.End.Add(sim.phaseDuration(inst, PhaseUpgrade))
	}
	inst.phaseEntered, inst.phaseDone = false, true
	sim.schedule(last.End, inst)
}

// tryStartPhase draws the phase's calls from their budgets, and returns what the install still waits for and until when. parked
// is set if that time depends on another install.
func (sim *simulation) tryStartPhase(inst *simInstall, now time.Time) (blockedUntil time.Time, waitsFor string, parked bool) {
	for len(inst.pendingCalls) > 0 {
		b := sim.budgets[inst.pendingCalls[0]]
		if b != nil {
			next := b.take(now)
			if !next.IsZero() {
				return next, fmt.Sprintf("the rate limit of account %s for %s", b.account, inst.pendingCalls[0].group), false
			}
		}
		inst.pendingCalls = inst.pendingCalls[1:]
	}
	cluster := sim.clusters[inst.clusterID]
	switch {
	case inst.phase == rescueIndex && inst.manualBoot:
		return now, "someone to boot its rescue system", false
	case cluster == nil:
	case inst.phase == nodeIndex && inst.Role == fleet.Worker:
		return cluster.bootstrappedAt, reasonIfPending(cluster.bootstrappedAt, now, "the bootstrap of cluster "+sim.in.clusters[inst.clusterID].name), cluster.bootstrappedAt.IsZero()
	case inst.phase == joinIndex:
		return cluster.apiReadyAt, reasonIfPending(cluster.apiReadyAt, now, "the Kubernetes API of cluster "+sim.in.clusters[inst.clusterID].name), cluster.apiReadyAt.IsZero()
	}
	return now, "", false
}

// reasonIfPending returns reason if readyAt is zero or after now, and "" otherwise.
func reasonIfPending(readyAt, now time.Time, reason string) string {
	if readyAt.IsZero() || readyAt.After(now) {
		return reason
	}
	return ""
}

// endPhase bootstraps a new cluster when its first control plane has started, and wakes the installs that wait for it.
func (sim *simulation) endPhase(inst *simInstall, now time.Time) {
	cluster := sim.clusters[inst.clusterID]
	if inst.phase != nodeIndex || inst.Role != fleet.ControlPlane || cluster == nil || cluster.bootstrapStarted {
		return
	}
	cluster.bootstrapStarted = true
	cluster.bootstrappedAt = now.Add(sim.phaseDuration(inst, PhaseBootstrap))
	cluster.apiReadyAt = cluster.bootstrappedAt.Add(sim.phaseDuration(inst, PhaseAPI))
	for _, waiter := range cluster.waiting {
		at := cluster.apiReadyAt
		if waiter.phase == nodeIndex {
			at = cluster.bootstrappedAt
		}
		sim.schedule(at, waiter)
	}
	cluster.waiting = nil
}

// budgetCalls lists the provider calls that an install makes when it reaches a phase.
func (inst *simInstall) budgetCalls(phase int) []budgetKey {
	var all []budgetKey
	for _, c := range inst.costs {
		n := map[int]int{0: c.ArmCalls, rescueIndex: c.RestartCalls, writeIndex: c.ConnectCalls}[phase]
		all = append(all, slices.Repeat([]budgetKey{{inst.accountID, c.Group}}, n)...)
	}
	return all
}

// phaseEnd returns the end of a phase that was reached at start and could begin at workStart. A Talos started by kexec installs
// itself while it waits for its cluster.
func (sim *simulation) phaseEnd(inst *simInstall, start, workStart time.Time) time.Time {
	phase := Phases()[inst.phase]
	normal := workStart.Add(sim.phaseDuration(inst, phase))
	switch {
	case inst.maintenance && slices.Contains(maintenancePhases(), phase):
		return workStart.Add(sim.phaseDuration(inst, phase+maintenanceSuffix))
	case !inst.kexec || !slices.Contains(kexecPhases(), phase):
		return normal
	case inst.phase != nodeIndex:
		return workStart.Add(sim.phaseDuration(inst, phase+kexecSuffix))
	}
	installed := start.Add(sim.phaseDuration(inst, phase+kexecSuffix))
	if workStart.After(start) && normal.After(installed) {
		return normal
	}
	if installed.Before(workStart) {
		return workStart
	}
	return installed
}

func (sim *simulation) phaseDuration(inst *simInstall, phase string) time.Duration {
	for _, t := range sim.in.phases {
		if t.Phase == phase && t.Provider == inst.provider {
			return t.Duration
		}
	}
	return 0
}

// explainUnfinished adds a problem to an install that never ends. An install that must ask for a disk gets no end time.
func (sim *simulation) explainUnfinished(inst *simInstall) {
	if inst.AsksForDisk {
		inst.End = time.Time{}
		inst.Phases = inst.Phases[:min(len(inst.Phases), writeIndex)]
		return
	}
	if !inst.End.IsZero() || len(inst.Problems) > 0 || inst.alreadyRunning {
		return
	}
	name := sim.in.clusters[inst.clusterID].name
	inst.Problems = append(inst.Problems, Problem{
		Text: "cluster " + name + " is not bootstrapped, and these servers include none of its control planes: the install would wait",
		Hint: "install a control plane of " + name + " as well",
	})
}

// take draws one call from the budget, or returns when the next one is available.
func (b *simBudget) take(now time.Time) (next time.Time) {
	b.state, next = b.state.Take(b.limit.Calls, b.limit.Window, b.limit.Refill, now)
	if next.IsZero() {
		b.needed++
		b.lastUse = now
	}
	return next
}

// usedBudgets lists the budgets that were drawn on, the scarcest first.
func (sim *simulation) usedBudgets() []PlannedBudget {
	var all []PlannedBudget
	for k, b := range sim.budgets {
		if b.needed == 0 {
			continue
		}
		initial := sim.in.budgets[k]
		p := PlannedBudget{Account: b.account, Group: k.group, Limit: b.limit, Needed: b.needed, LastUse: b.lastUse}
		p.Used, p.RestoredAt = initial.state.Used(b.limit.Calls, b.limit.Window, b.limit.Refill, sim.in.at)
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b PlannedBudget) int {
		return cmp.Or(cmp.Compare(b.utilization(), a.utilization()), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Group, b.Group))
	})
	return all
}

// utilization returns the needed calls as a fraction of one window's limit.
func (b PlannedBudget) utilization() float64 { return float64(b.Needed) / float64(b.Limit.Calls) }

// event schedules an install to advance at a time.
type event struct {
	at      time.Time
	seq     int
	install *simInstall
}

func (sim *simulation) schedule(at time.Time, inst *simInstall) {
	sim.seq++
	heap.Push(&sim.events, event{at, sim.seq, inst})
}

// eventQueue is a heap of events, ordered by time and then by insertion.
type eventQueue []event

// Len implements heap.Interface.
func (q eventQueue) Len() int { return len(q) }

// Less implements heap.Interface.
func (q eventQueue) Less(i, j int) bool {
	if !q[i].at.Equal(q[j].at) {
		return q[i].at.Before(q[j].at)
	}
	return q[i].seq < q[j].seq
}

// Swap implements heap.Interface.
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *eventQueue) Push(e any) { *q = append(*q, e.(event)) }

// Pop implements heap.Interface.
func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
