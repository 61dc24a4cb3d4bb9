package clusterspec

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// State is the condition of a control plane.
type State int

// The states of a control plane.
const (
	Up      State = iota // or created, and waiting for the third control plane
	Down                 // its etcd member does not run, but the server is not known to be off
	Off                  // the provider says so
	Deleted              // the provider has no such server
)

// Member is a control plane.
type Member struct {
	ID, Name       string // of its server
	Type, Location string // "" unless it is a Cloud server
	State          State
	IsOwned        bool // the manager has created it, and may delete it
	IsEndpoint     bool // the cluster's endpoint is its address
	Monthly        fleet.Price
}

// Facts is the input of Decide.
type Facts struct {
	Cluster     string
	Spec        fleet.ControlPlaneSpec
	FormerCount int // of the saved spec, or 0
	Members     []Member
	Lost        []string // names of the members that a user has declared lost
	Roll        bool     // members of another type are replaced
}

// Change lists what brings the control planes to their spec, in the order of its fields.
type Change struct {
	Remove  []Member   // lost ones
	Add     [][]string // the locations of each new server, in the order in which they are tried
	Replace []Replacement
	Staying []Member
}

// Replacement deletes a member once its successor has joined.
type Replacement struct {
	Old       Member
	Locations []string // of the successor; nil if an interrupted roll has already created it
}

// IsEmpty reports whether nothing is bought or removed.
func (c Change) IsEmpty() bool { return len(c.Remove)+len(c.Add)+len(c.Replace) == 0 }

// Successors returns how many servers the replacements buy.
func (c Change) Successors() int {
	return len(lists.Filter(c.Replace, func(r Replacement) bool { return r.Locations != nil }))
}

// Leaving returns the members that are removed or replaced.
func (c Change) Leaving() []Member {
	return slices.Concat(c.Remove, lists.Map(c.Replace, func(r Replacement) Member { return r.Old }))
}

// Decide returns the change that brings the control planes to their spec. The caller checks that etcd has a quorum.
func Decide(f Facts) (c Change, err error) {
	var outdated []Member
	for _, m := range f.Members {
		switch isLost, err := f.isLost(m); {
		case err != nil:
			return Change{}, err
		case isLost:
			c.Remove = append(c.Remove, m)
		case !f.Roll || m.Type == "" || m.Type == f.Spec.Type:
			c.Staying = append(c.Staying, m)
		case !m.IsOwned:
			return Change{}, fleet.Errorf(fleet.Refused, "control plane %s cannot be replaced: the manager did not create it", m.Name).
				WithHint("if the record was lost in a restore, adopt it: %s. Otherwise add a control plane, and remove this one: %s",
					fleet.Command("account leftovers", "", "--take-over", m.Name), fleet.Command("server leave", m.Name))
		default:
			outdated = append(outdated, m)
		}
	}
	// The endpoint then moves only once, and to a server that stays.
	if i := slices.IndexFunc(outdated, func(m Member) bool { return m.IsEndpoint }); i >= 0 {
		outdated = slices.Concat(outdated[:i], outdated[i+1:], outdated[i:i+1])
	}

	living := len(c.Staying) + len(outdated)
	surplus := living - f.Spec.Count
	isInterruptedRoll := f.Spec.Count == f.FormerCount && surplus <= len(outdated)
	hasOtherType := func(m Member) bool { return m.Type != "" && m.Type != f.Spec.Type }
	if surplus > 0 && !f.Roll && f.Spec.Count == f.FormerCount && slices.ContainsFunc(c.Staying, hasOtherType) {
		return Change{}, fleet.Errorf(fleet.Refused, "cluster %s has %d control planes instead of %d, because a change of type is unfinished",
			f.Cluster, living, f.Spec.Count).WithHint("finish it: %s", Command(f.Cluster, "--type", f.Spec.Type))
	}
	if surplus > 0 && !isInterruptedRoll {
		return Change{}, fleet.Errorf(fleet.Refused, "cluster %s has %d control planes, and their count cannot be lowered to %d",
			f.Cluster, living, f.Spec.Count).
			WithHint("raise the count, or first remove control planes one at a time: %s",
				fleet.Command("server destroy", fleet.NamePlaceholder))
	}

	used := map[string]int{}
	for _, m := range slices.Concat(c.Staying, outdated) {
		used[m.Location]++
	}
	for range -surplus {
		c.Add = append(c.Add, spread(f.Spec.Locations, used, ""))
	}
	for i, m := range outdated {
		r := Replacement{Old: m}
		if used[m.Location]--; i >= surplus {
			r.Locations = spread(f.Spec.Locations, used, m.Location)
		}
		c.Replace = append(c.Replace, r)
	}
	return c, nil
}

// isLost reports whether a member is gone for good. One that is only down may return with its etcd data, so it blocks
// every change.
func (f Facts) isLost(m Member) (bool, error) {
	isNamed := slices.Contains(f.Lost, m.Name)
	declare := Command(f.Cluster, "--lost", m.Name)
	switch {
	case m.State == Deleted, m.State == Off && isNamed:
		return true, nil
	case m.State == Up && !isNamed:
		return false, nil
	case m.State == Off:
		return false, fleet.Errorf(fleet.Refused, "control plane %s is powered off", m.Name).
			WithHint("power it on: %s. If it is lost for good: %s", fleet.Command("server power", m.Name, "on"), declare)
	case isNamed:
		return false, fleet.Errorf(fleet.Refused, "control plane %s is not confirmed as powered off, so it could return", m.Name).
			WithHint("power it off first: %s", fleet.Command("server power", m.Name, "off"))
	}
	return false, fleet.Errorf(fleet.Refused, "control plane %s is down", m.Name).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{m.Name}}).
		WithHint("find the cause: %s. If it is lost for good: %s, then %s",
			fleet.Command("cluster health", f.Cluster), fleet.Command("server power", m.Name, "off"), declare)
}

// Place returns the locations of n new control planes, each in the order in which they are tried. taken has the
// location of each existing one.
func Place(n int, locations, taken []string) (all [][]string) {
	used := map[string]int{}
	for _, location := range taken {
		used[location]++
	}
	for range n {
		all = append(all, spread(locations, used, ""))
	}
	return all
}

// spread sorts locations by their use, and counts a new server in the first. A tie goes to preferred.
func spread(locations []string, used map[string]int, preferred string) []string {
	rank := func(location string) int {
		if location == preferred {
			return 2*used[location] - 1
		}
		return 2 * used[location]
	}
	sorted := slices.SortedStableFunc(slices.Values(locations), func(a, b string) int { return rank(a) - rank(b) })
	used[sorted[0]]++
	return sorted
}

// CommandName is the command that changes the control planes of a cluster.
const CommandName = "cluster control-planes"

// Command returns that command with arguments.
func Command(cluster string, args ...string) fleet.Remedy {
	return fleet.Command(CommandName, cluster, args...)
}
