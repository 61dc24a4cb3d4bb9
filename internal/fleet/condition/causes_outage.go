package condition

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	outageGroup   = "outage" // a cluster has one outage at a time, whatever its reason
	impactDown    = "is down"
	outageMeaning = "Pods keep running on nodes that are up, but no pods are scheduled or replaced."
)

// outageCause returns why the cluster is down, and whether it is. A cluster that is down as planned has no cause.
func (d *diagnosis) outageCause() (Cause, bool) {
	h := d.cluster.Health
	if d.cluster.BootstrappedAt.IsZero() || !h.API.Known() && d.isBusy("") { // it is still coming up
		d.takeFaults(hasCheck(fleet.FaultEtcd, fleet.FaultAPI, fleet.FaultEndpoint))
		return Cause{}, false
	}

	roots := lists.Filter(d.down, func(n downNode) bool {
		return n.isControlPlane() && (n.silent || n.kind != KindNotReady && n.kind != KindService && n.kind != KindStopped)
	})
	running, voters := h.CountVoters()
	missing := len(roots) - (voters-1)/2 // how many of them etcd needs
	noQuorum := h.Etcd.Failing() && h.Leader() == "" || slices.ContainsFunc(d.faults, hasCode(fleet.NoQuorum)) || missing > 0 && running <= voters/2 && voters > 0
	overdue := slices.ContainsFunc(roots, d.isOverdue)

	var c Cause
	switch {
	case noQuorum || h.API.Failing() || slices.ContainsFunc(d.faults, hasCheck(fleet.FaultAPI)):
		c = d.explainOutage(roots, missing, noQuorum)
	case slices.ContainsFunc(d.faults, hasCode(fleet.DatabaseFull)):
		c = d.fullDatabaseCause()
	case h.Etcd.Failing():
		c = d.newCause(KindDatabase, outageGroup, h.Etcd.Since, nil, d.takeFaults(hasCheck(fleet.FaultDatabase)))
		c.Code, c.Impact, c.Fact, c.Meaning = NoQuorum, "rejects writes", h.Etcd.Reason, outageMeaning
		c.Remedies = []Remedy{checkAgain(d.cluster.Name)}
	}
	if c.Kind == "" {
		return c, false
	}

	c = d.withOutageAlarms(c, overdue)
	if i := slices.IndexFunc(d.running, d.restoreEtcd(nil).starts); i >= 0 {
		c = c.withOperation(d.running[i])
	}
	if c.Level != Working {
		c.Level = Broken
	}
	return c, true
}

// withOutageAlarms gives an outage its own ID and alarms, so that it begins and ends independently of the nodes that cause it. Only
// its own faults confirm it, or an operation that is overdue: the faults that it absorbs may be much older.
func (d *diagnosis) withOutageAlarms(c Cause, overdue bool) Cause {
	c.ID, c.Alarms, c.Urgent = faultIDPrefix(d.cluster.ID)+outageGroup, nil, false
	own := lists.Filter(d.allFaults, hasCheck(fleet.FaultAPI))
	if len(own) == 0 {
		own = lists.Filter(d.allFaults, func(f fleet.Fault) bool {
			return hasCode(fleet.NoQuorum, fleet.DatabaseFull)(f) || d.cluster.Health.Etcd.Failing() && hasCheck(fleet.FaultEtcd, fleet.FaultDatabase)(f)
		})
	}
	c.raiseIfConfirmed(c.ID, own...)
	if overdue {
		c.raise(c.ID, true)
	}
	if len(c.Alarms) == 0 {
		return c
	}
	for _, f := range d.allFaults {
		if isNodeFailure(f) && isConfirmed(f) && slices.Contains(c.ServerIDs, f.ServerID) {
			c.raise(c.ID+"/"+f.ServerID, false)
		}
	}
	return c
}

// explainOutage finds why Kubernetes does not answer. roots are the control planes that are down, and etcd needs missing of them.
func (d *diagnosis) explainOutage(roots []downNode, missing int, noQuorum bool) Cause {
	h := d.cluster.Health
	_, voters := h.CountVoters()

	// If nothing answers, the cluster may be healthy, unless too many control planes are known to be down.
	silent := ofKind(roots, KindSilent)
	unreachable := len(roots)-len(silent) <= max(0, voters-1)/2 &&
		slices.ContainsFunc(silent, func(n downNode) bool { return slices.ContainsFunc(n.symptoms, hasCode(fleet.CutOff)) })
	if unreachable { // the other control planes remain causes of their own
		roots = silent
	}

	// Without the API, no node can be known to be Ready. Without control planes, workers get no certificates for Talos.
	effects := d.takeFaults(hasCheck(fleet.FaultEtcd, fleet.FaultAPI, fleet.FaultEndpoint, fleet.FaultDiagnostic, fleet.FaultNode, fleet.FaultTalos))
	d.down = slices.DeleteFunc(d.down, func(n downNode) bool {
		if (missing > 0 || unreachable) && slices.ContainsFunc(roots, func(root downNode) bool { return root.ID == n.ID }) {
			return true
		}
		follows := n.kind == KindNotReady || n.kind == KindService || n.kind == KindSilent && (unreachable || len(roots) > 0 && len(roots) >= voters)
		if follows {
			effects = append(effects, n.symptoms...)
		}
		return follows
	})

	code := NoAPI
	if noQuorum {
		code = NoQuorum
	}
	expired := slices.IndexFunc(d.faults, func(f fleet.Fault) bool { return f.Detail.Code == fleet.CAExpiring && f.Detail.At.Before(d.Now) })
	var c Cause
	switch {
	case expired >= 0 && len(ofKind(roots, KindSilent)) == len(roots):
		root := d.faults[expired]
		c = d.newCause(KindCertificate, outageGroup, root.Since, nil, append(d.takeFaults(root.SameAs), effects...))
		d.describeCA(&c, root)
	case unreachable:
		c = d.unreachableCause(roots, effects)
	case missing > 0:
		c = d.quorumCause(roots, missing, effects)
	default:
		c = d.unexplainedOutageCause(noQuorum, effects)
	}
	if c.Kind != KindUnreachable {
		c.Impact = impactDown
	}
	c.Code = code
	return c
}

// unreachableCause describes a cluster in which nothing answers. It offers no restart: the cluster may be healthy.
func (d *diagnosis) unreachableCause(roots []downNode, effects []fleet.Fault) Cause {
	for i := range roots {
		roots[i].kind = KindUnreachable
	}
	c := d.describeNodes(roots, effects)
	c.Impact, c.Fact = "is unreachable", "Talos Manager has been unable to reach any of its nodes"
	c.Meaning = "The cluster may be healthy. Check the network and the firewall between it and Talos Manager before you restart a server."
	c.Remedies = []Remedy{checkAgain(d.cluster.Name)}
	d.nameFirewall(&c)
	return c
}

// quorumCause describes an outage because too many control planes are down. It returns no cause if that is planned.
func (d *diagnosis) quorumCause(roots []downNode, missing int, effects []fleet.Fault) Cause {
	if len(ofKind(roots, kindPlanned)) == len(roots) {
		return Cause{}
	}
	for i, n := range roots {
		switch n.kind {
		case KindStopped: // the operation remains a cause of its own
			roots[i].kind = KindSilent
		case kindPlanned: // its plan did not expect the other control planes to be down
			roots[i].kind = KindRecovering
		}
	}
	returning := lists.Filter(roots, d.isReturning)
	endsByItself := len(returning) >= missing
	if endsByItself { // the other control planes are ordinary causes
		d.down = append(d.down, lists.Filter(roots, func(n downNode) bool { return !d.isReturning(n) })...)
		roots = returning
	}
	order := []Kind{KindOff, KindSilent, KindInRescue, KindLate, KindLost, KindGone, KindRecovering}
	i := slices.IndexFunc(order, func(kind Kind) bool { return len(ofKind(roots, kind)) > 0 })
	if i < 0 {
		return Cause{}
	}

	lead := ofKind(roots, order[i])
	var others []string
	for _, kind := range order[i+1:] {
		if nodes := ofKind(roots, kind); len(nodes) > 0 {
			other := d.describeNodes(nodes, nil)
			others = append(others, other.Sentence(d.Now.UTC()))
		}
	}
	for _, n := range roots {
		if n.kind != order[i] {
			effects = append(effects, n.symptoms...)
		}
	}
	c := d.describeNodes(lead, effects)
	c.ServerIDs = lists.Map(roots, func(n downNode) string { return n.ID })
	if endsByItself {
		return c
	}
	c.Level = Broken
	c.Meaning = joinSentences(c.Meaning, joinSentences(others...), describeNeed(missing, len(roots)), outageMeaning)
	c.Remedies = d.quorumRemedies(c, lead, roots, missing)
	return c
}

func describeNeed(missing, down int) string {
	switch {
	case down == 1:
		return "etcd needs it."
	case missing == 1:
		return "etcd needs one of them."
	}
	return fmt.Sprintf("etcd needs %d of them.", missing)
}

// quorumRemedies adapts the remedies for single nodes to a cluster without a quorum, in which no node can be replaced or removed.
func (d *diagnosis) quorumRemedies(c Cause, lead, roots []downNode, missing int) []Remedy {
	all := lists.Filter(c.Remedies, func(r Remedy) bool { return !r.LosesData })
	if c.Kind == KindOff && len(lead) == 1 && len(roots) > 1 { // the text names other servers too
		all[0].Label = "Power on " + lead[0].Name
	}
	if c.Kind == KindOff && missing == 1 && len(lead) > 1 {
		one := switchOn(lead[:1])
		one.Label, one.Note = "Power on "+lead[0].Name+" only", "That restores etcd quorum."
		all = append(all, one)
	}
	return append(all, d.restoreEtcd(roots))
}

func (d *diagnosis) restoreEtcd(lost []downNode) Remedy {
	r := newRemedy("Restore etcd", "", fleet.Command("cluster recover", d.cluster.Name))
	r.Note = "Only if etcd cannot be repaired. Deletes the etcd data on the control planes and restores a snapshot."
	if len(lost) == 0 {
		return r
	}
	others := lists.Filter(d.cluster.Health.Members, func(m fleet.EtcdMember) bool { return !slices.Contains(hostnames(lost), m.Name) })
	if len(others) == 0 {
		return d.restoreBackup()
	}
	r.Remedy = fleet.Command("cluster recover", d.cluster.Name, "--lost="+strings.Join(serverRefs(lost), ","))
	r.Note = fmt.Sprintf("Only if %s %s permanently lost. You can review the data loss first.", listNames(hostnames(lost)), fleet.Plural(len(lost), "is", "are"))
	survivors := lists.Filter(others, func(m fleet.EtcdMember) bool { return m.Running })
	if len(survivors) == 1 {
		r.Label += " from " + survivors[0].Name
	}
	return r
}

func (d *diagnosis) restoreBackup() Remedy {
	const note = "Only if all control planes are permanently lost. Replaces them and the lost workers. You can review the plan first."
	return newRemedy("Restore a backup", note, fleet.Command("cluster recover", d.cluster.Name, "--identity", "FILE"))
}

// unexplainedOutageCause describes an outage of a cluster whose control planes answer.
func (d *diagnosis) unexplainedOutageCause(noQuorum bool, effects []fleet.Fault) Cause {
	h := d.cluster.Health
	var since time.Time
	for _, status := range []fleet.HealthStatus{h.API, h.Etcd} {
		if status.Failing() {
			since = fleet.Earliest(since, status.Since)
		}
	}
	for _, f := range lists.Filter(effects, hasCheck(fleet.FaultAPI)) {
		since = fleet.Earliest(since, f.Since)
	}

	c := d.newCause(KindNoAPI, outageGroup, since, nil, effects)
	c.Fact, c.Since, c.Meaning = "The Kubernetes API has been unreachable", since, outageMeaning
	c.Remedies = []Remedy{checkAgain(d.cluster.Name)}
	if i := slices.IndexFunc(effects, func(f fleet.Fault) bool { return f.Detail.Code == fleet.ServiceDown && f.Detail.Name == "etcd" }); i >= 0 {
		c.Remedies = []Remedy{showLogs(d.Servers[effects[i].ServerID].Ref(), "etcd")}
	}
	if noQuorum {
		c.Kind, c.Fact, c.Remedies = KindNoQuorum, "etcd has had no quorum", append(c.Remedies, d.restoreEtcd(nil))
		if running, voters := h.CountVoters(); voters > 0 && running <= voters/2 {
			c.Fact, c.Since = describeQuorum(h), time.Time{}
		}
	}
	return c
}

func (d *diagnosis) fullDatabaseCause() Cause {
	faults := d.takeFaults(hasCode(fleet.DatabaseFull, fleet.DatabaseLarge))
	since := faults[slices.IndexFunc(faults, hasCode(fleet.DatabaseFull))].Since
	c := d.newCause(KindDatabase, outageGroup, since, nil, faults)
	c.Code, c.Impact, c.Fact, c.Since = NoQuorum, "rejects writes", "The etcd database has been full", since
	disarm := newRemedy("Disarm alarm", "etcd accepts writes again if it has space.", fleet.Command("etcd alarms", d.cluster.Name, "--disarm"))

	i := slices.IndexFunc(faults, hasCode(fleet.DatabaseLarge))
	if i < 0 { // defragmented, or its quota is smaller than the default
		c.Meaning, c.Remedies = "etcd rejects writes until its alarm is disarmed.", []Remedy{disarm, defragment(d.cluster.Name)}
		return c
	}
	c.Meaning, c.Remedies = describeDatabaseSize(faults[i].Detail), []Remedy{defragment(d.cluster.Name), disarm}
	return d.withRunningRemedy(c)
}

func describeDatabaseSize(db fleet.FaultDetail) string {
	return fmt.Sprintf("It uses %.1f GB; defragmenting frees %.1f GB.", float64(db.Size)/1e9, float64(db.Size-db.InUse)/1e9)
}

// IsEndpointDown reports whether the cluster runs, but its endpoint does not answer.
func (c Cause) IsEndpointDown() bool { return c.Impact == impactNoEndpoint }
