package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Plan forecasts how installs of some servers would go if they were started now, in this order, with these options. Its
// durations are typical values, or medians measured here.
type Plan struct {
	At      time.Time        // when it was made
	End     time.Time        // of the last install whose end can be predicted; zero if there is none
	Servers []PlannedInstall // in the order to start them
	Budgets []PlannedBudget  // the budgets that the installs draw on
	Phases  []PhaseTime      // the durations that the plan assumes
	// Concurrency is how many steps the engine runs at once. A waiting install does not count.
	Concurrency int
	// Alternatives lists ways to finish earlier, the best first.
	Alternatives []Alternative
}

// Total returns the duration of the whole plan, or 0 if it never ends.
func (p *Plan) Total() time.Duration {
	if p.End.IsZero() {
		return 0
	}
	return p.End.Sub(p.At)
}

// DeliveryNote returns the note on pushed configs if an install that can start would push one, and "" otherwise.
func (p *Plan) DeliveryNote() string {
	if slices.ContainsFunc(p.Servers, func(s PlannedInstall) bool { return s.Delivery == fleet.Push && len(s.Problems) == 0 }) {
		return fleet.Push.Note()
	}
	return ""
}

// PlannedInstall is the forecast for one server.
type PlannedInstall struct {
	ServerID string
	Server   string // name
	UseID    bool   // the name may mean another server
	Cluster  string
	Role     fleet.Role
	Account  string // name
	Delivery fleet.Delivery
	Start    time.Time
	End      time.Time // zero if it would not end by itself; Problems or Questions say why
	Restarts int       // taken from its account's budget if all goes well
	Phases   []client.PlannedPhase
	// Problems would make the install fail or be refused. If there are none, it can start now.
	Problems []Problem
	// Questions are what the install would ask, based on the machine's last facts. The plan assumes immediate answers.
	Questions []string
	// Warnings describe what would go wrong after a successful install.
	Warnings []Problem
	// AsksForDisk is set if the install asks which disk to use. Its later phases and its end are then not predicted.
	AsksForDisk bool
}

// Problem is an obstacle to an install, and what to do about it.
type Problem struct {
	Text, Hint string
	Remedies   []fleet.Remedy // the commands in Hint
	Kind       fleet.Kind     // of the error with which Install refuses; "" if the install would start
}

func problemFrom(err error) Problem {
	advice := fleet.AdviceOf(err)
	return Problem{Text: err.Error(), Hint: advice.Text, Remedies: advice.Remedies}
}

// The phases of an install, in order, followed by the phases of its cluster.
const (
	PhasePrepare   = verb.PhasePrepare
	PhaseRescue    = verb.PhaseRescue
	PhaseWrite     = verb.PhaseWrite
	PhaseBoot      = verb.PhaseBoot
	PhaseNode      = verb.PhaseNode
	PhaseJoin      = verb.PhaseJoin
	PhaseUpgrade   = "upgrade the new node"  // lengthens PhaseNode if the server has own extensions
	PhaseBootstrap = "bootstrap etcd"        // cluster phase, after its first control plane has started
	PhaseAPI       = "start Kubernetes' API" // cluster phase, after PhaseBootstrap
)

// PlannedBudget is the plan's use of one budget of provider calls.
type PlannedBudget struct {
	Account    string // name
	Group      string // the driver's name for the endpoint group
	Limit      provider.Limit
	Used       int       // calls used now
	RestoredAt time.Time // when the used calls are available again; zero if none are used
	Needed     int       // calls that the plan needs
	LastUse    time.Time // when the plan makes its last call
}

// PhaseTime is the assumed duration of a phase.
type PhaseTime struct {
	Provider fleet.Provider
	Phase    string
	Duration time.Duration
	// Samples is the number of past operations from which Duration is the median. If it is 0, Duration is a typical value.
	Samples int
}

// Alternative is a way to finish a Plan earlier.
type Alternative struct {
	Summary      string        // "order the control planes first"
	How          string        // a command, such as "talos-manager server install cp-1 …", or an instruction
	SavesTotal   time.Duration // until all installs are done
	SavesAverage time.Duration // per install
	End          time.Time
	Order        []string         // server IDs in the order to install them; nil keeps the given order
	Boot         fleet.BootMethod // the boot method to request; "" keeps it
}

// PlanInstalls forecasts installs of the servers, given by name or ID, in this order. It changes nothing, and only probes
// manually added servers for maintenance mode. Reasons to refuse an install are part of the plan, not errors. An unknown server
// is a fleet.NotFound error.
func (o *Operations) PlanInstalls(ctx context.Context, refs []string, options Options) (Plan, error) {
	var servers []fleet.Server
	seen := map[string]bool{}
	for _, ref := range refs {
		s, err := o.Store.Server(ctx, ref)
		if err != nil {
			return Plan{}, err
		}
		if !seen[s.ID] {
			seen[s.ID], servers = true, append(servers, s)
		}
	}
	return o.PlanInstallsOn(ctx, servers, options)
}

// PlanInstallsOn is like PlanInstalls for servers whose install disk may differ from the stored one.
func (o *Operations) PlanInstallsOn(ctx context.Context, servers []fleet.Server, options Options) (Plan, error) {
	if err := options.Check(); err != nil {
		return Plan{}, err
	}
	in, err := o.loadForecastInput(ctx, servers, options)
	if err != nil {
		return Plan{}, err
	}
	p := in.forecast()
	p.Alternatives = in.alternatives(p)
	return p, nil
}
