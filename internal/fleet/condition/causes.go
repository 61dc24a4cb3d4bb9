package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Snapshot holds the records that causes are derived from.
type Snapshot struct {
	Now      time.Time
	Clusters []fleet.Cluster
	Accounts []fleet.Account // only failing ones
	Unknown  []UnknownServers
	Panic    Panic                   // the last one
	Faults   []fleet.Fault           // open, at any stage, oldest first
	Servers  map[string]fleet.Server // by ID: servers that need attention, or that Faults and Stopped name

	Stopped  []fleet.Operation           // asking or failed, and not followed by another; newest first
	Active   []fleet.Operation           // may be empty if nothing is wrong
	Latest   map[string]*fleet.Operation // the newest operation of each of Servers
	ShutDown map[string]bool             // IDs of the operations in Latest that switch their server off
	Alone    []AloneRun
	PodLists map[string]fleet.PodList // by cluster ID

	// Firewalls has the IDs of the clusters whose firewall is on, each with the manager's address that it shuts out, or "".
	Firewalls map[string]string
}

// OffSince returns since when each node that is known to be off has been down, by server ID. The states of servers lag behind it.
func (s Snapshot) OffSince() map[string]time.Time {
	since := map[string]time.Time{}
	for _, f := range s.Faults {
		if f.Check == fleet.FaultTalos && s.Servers[f.ServerID].Power == fleet.PowerOff {
			since[f.ServerID] = f.Since
		}
	}
	for id, v := range s.Servers {
		if v.State == fleet.Unhealthy && v.Power == fleet.PowerOff {
			since[id] = fleet.Earliest(since[id], v.StateSince)
		}
	}
	return since
}

// Causes reduces the symptoms in a snapshot to their causes, and returns the worst first.
//
// Each cluster is diagnosed from the root outwards: first the nodes that are down, then an outage, then what remains. Each step
// takes the faults that it explains, so no fault appears twice.
func Causes(s Snapshot) []Cause {
	explained := map[string]bool{}
	byCluster := map[string]*diagnosis{}
	for _, c := range s.Clusters {
		byCluster[c.ID] = &diagnosis{Snapshot: &s, cluster: c, explained: explained}
	}
	for _, v := range s.Servers {
		if d := byCluster[v.Assignment.ClusterID]; d != nil {
			d.servers = append(d.servers, v)
		}
	}
	for _, f := range s.Faults {
		if d := byCluster[f.ClusterID]; d != nil {
			d.faults = append(d.faults, f)
		}
	}
	for _, op := range s.Active {
		if d := byCluster[op.ClusterID]; d != nil && op.State != fleet.Asking {
			d.running = append(d.running, op)
		}
	}

	var all []Cause
	for _, c := range s.Clusters {
		all = append(all, byCluster[c.ID].causes()...)
	}
	all = append(all, s.operationCauses(explained)...)
	for _, run := range s.Alone {
		all = append(all, s.aloneCause(run))
	}
	for _, a := range s.Accounts {
		all = append(all, accountCause(a))
	}
	if s.Panic.At.Add(panicShownFor).After(s.Now) && s.Panic.Component != "" {
		all = append(all, panicCause(s.Panic))
	}
	for _, u := range s.Unknown {
		all = append(all, unknownServersCause(u))
	}

	for i := range all {
		slices.SortStableFunc(all[i].Remedies, func(a, b Remedy) int { return compareBools(a.LosesData, b.LosesData) })
	}
	slices.SortFunc(all, func(a, b Cause) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), a.Began.Compare(b.Began), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// rank returns a lower number for a worse cause.
func rank(c Cause) int {
	return slices.Index([]bool{
		c.Level == Broken, c.IsOutage(), c.Kind == KindLostRuns, c.Code == Degraded && c.Level != Working, c.Code == Degraded,
		c.Code == Asks, c.Code == Stopped, c.Level != Working && !c.IsCapacityWarning(), !c.IsCapacityWarning(), true,
	}, true)
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// diagnosis is the search for the causes of one cluster.
type diagnosis struct {
	*Snapshot
	cluster fleet.Cluster
	servers []fleet.Server
	running []fleet.Operation

	allFaults []fleet.Fault
	faults    []fleet.Fault   // not explained yet
	down      []downNode      // not explained yet
	explained map[string]bool // IDs of stopped operations that are part of another cause
}

func (d *diagnosis) causes() []Cause {
	slices.SortFunc(d.servers, func(a, b fleet.Server) int {
		return cmp.Or(fleet.CompareNames(a.Hostname(), b.Hostname()), cmp.Compare(a.ID, b.ID))
	})
	d.allFaults = slices.Clone(d.faults)
	d.findDownNodes()
	settings := d.settingsCauses()
	d.faults = slices.DeleteFunc(d.faults, d.isTentative)

	outage, isDown := d.outageCause()
	all := slices.Concat(d.nodeCauses(), d.faultCauses(isDown), settings, d.capacityCauses())
	for i := range all {
		switch {
		case isDown:
			all[i].Impact = "has another problem"
		case d.cluster.BootstrappedAt.IsZero():
			all[i].Impact = "is not running"
		}
	}
	if isDown {
		all = append(all, outage)
	}
	return all
}

// settleTime is how long the records may lag behind an operation that has ended.
const settleTime = 90 * time.Second

// isTentative reports whether a fault is too new to show, because work that is running or has just ended may explain it.
func (d *diagnosis) isTentative(f fleet.Fault) bool {
	switch {
	case f.Check == fleet.FaultRecovery: // the installs that still run cannot end it
		return false
	case f.Check == fleet.FaultTaint && f.Urgent && !d.isBusy(f.ServerID): // no restart causes it
		return false
	case f.Detail.Code == fleet.NoQuorum && slices.ContainsFunc(d.down, d.isFailedControlPlane):
		return false
	case f.Stage != fleet.StageSeen:
		return f.Stage == fleet.StageExpected
	case f.Detail.Code == fleet.Firewalled && f.ServerID != "": // Kubernetes lists a dead node as Ready for most of a minute
		return true
	case d.isBusy(f.ServerID):
		return true
	}
	op := d.Latest[f.ServerID]
	return op != nil && op.State == fleet.Succeeded && verb.ByKind(op.Kind).StopsNode && d.Now.Sub(op.FinishedAt) < settleTime
}

// isFailedControlPlane reports whether n is a control plane that no operation has taken down.
func (d *diagnosis) isFailedControlPlane(n downNode) bool {
	return n.isControlPlane() && !n.shutDown && !d.isOperatedOn(n)
}

// isBusy reports whether an operation is working on the server or its whole cluster. For "", any server counts.
func (d *diagnosis) isBusy(serverID string) bool {
	return slices.ContainsFunc(d.running, func(op fleet.Operation) bool {
		return AffectsAllNodes(op) || op.ServerID != "" && (serverID == "" || op.ServerID == serverID)
	})
}

// takeFaults removes the unexplained faults that match, and returns them.
func (d *diagnosis) takeFaults(match func(fleet.Fault) bool) (taken []fleet.Fault) {
	d.faults = slices.DeleteFunc(d.faults, func(f fleet.Fault) bool {
		if !match(f) {
			return false
		}
		taken = append(taken, f)
		return true
	})
	return taken
}

// hasCheck returns a function that matches the faults of the checks, such as "service kubelet" for fleet.FaultService.
func hasCheck(checks ...string) func(fleet.Fault) bool {
	return func(f fleet.Fault) bool {
		check, _, _ := strings.Cut(f.Check, " ")
		return slices.Contains(checks, check)
	}
}

func hasCode(codes ...fleet.FaultCode) func(fleet.Fault) bool {
	return func(f fleet.Fault) bool { return slices.Contains(codes, f.Detail.Code) }
}

// maxEffects limits the effects that a cause lists.
const maxEffects = 20

// newCause returns a cause of the cluster that explains faults, without alarms. group identifies it within the cluster, and must not
// depend on which servers it has.
func (d *diagnosis) newCause(kind Kind, group string, began time.Time, serverIDs []string, faults []fleet.Fault) Cause {
	c := Cause{
		ID: faultIDPrefix(d.cluster.ID) + group, Kind: kind, Level: Attention, ClusterID: d.cluster.ID, Cluster: d.cluster.Name,
		ServerIDs: serverIDs, Impact: "is running", Began: began, Covers: lists.Map(faults, faultKey),
	}
	for _, f := range faults[:min(len(faults), maxEffects)] {
		c.Effects = append(c.Effects, Note{describeFault(f), f.Since})
	}
	if more := len(faults) - maxEffects; more > 0 {
		c.Effects = append(c.Effects, Note{fmt.Sprintf("And %d more", more), faults[maxEffects].Since})
	}
	return c
}

func describeFault(f fleet.Fault) string {
	switch {
	case f.Check == fleet.FaultEndpoint: // its reason ends with a command line
		return "The endpoint is unreachable"
	case f.Node != "":
		return f.Node + ": " + f.Reason
	}
	return fleet.Capitalize(f.String())
}

// withRunningRemedy marks c as Working if operations are applying its first remedy to the cluster or to all of its servers.
func (d *diagnosis) withRunningRemedy(c Cause) Cause {
	if len(c.Remedies) == 0 {
		return c
	}
	v, ok := verb.ByCommand(c.Remedies[0].Action)
	if !ok {
		return c
	}
	ops := slices.DeleteFunc(slices.Clone(d.running), func(op fleet.Operation) bool {
		return op.Kind != v.Kind || op.ServerID != "" && !slices.Contains(c.ServerIDs, op.ServerID)
	})
	if len(ops) == 0 || v.Target() == verb.Server && len(ops) < len(c.ServerIDs) {
		return c
	}
	return c.withOperation(ops[0])
}

// withOperation returns c as it is shown while op applies a remedy.
func (c Cause) withOperation(op fleet.Operation) Cause {
	c.Level, c.OperationID, c.Remedies = Working, op.ID, []Remedy{showOperation(op.ID, "Watch")}
	c.Meaning = fmt.Sprintf("The %s started by %s is in progress.", verb.ByKind(op.Kind).Noun, op.Actor)
	return c
}

// listNames joins names for a sentence: "a and b", or "a, b and 5 more".
func listNames(names []string) string {
	if len(names) > maxNamesShown {
		return fleet.JoinTruncated(names, maxNamesShown-1)
	}
	return fleet.JoinAnd(names)
}

// namesHave starts a sentence: "a has" or "a and b have".
func namesHave(names []string) string {
	return listNames(names) + fleet.Plural(len(names), " has", " have")
}

func joinSentences(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), " ")
}
