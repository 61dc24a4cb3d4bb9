package condition

import (
	"fmt"
	"hash/crc32"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// downNode is a server that should be a working node and is not, with the reason.
type downNode struct {
	fleet.Server
	kind     Kind
	since    time.Time
	silent   bool            // its Talos does not answer
	service  fleet.Fault     // of a service that is down, or zero
	op       fleet.Operation // its newest operation, or zero
	shutDown bool            // op switched it off, and it has not run since
	symptoms []fleet.Fault
}

func (n downNode) isControlPlane() bool { return n.Assignment.Role == fleet.ControlPlane }

// isReturning reports whether an operation should bring the node back in time. A wiped node returns only if etcd has a quorum.
func (d *diagnosis) isReturning(n downNode) bool {
	v := verb.ByKind(n.op.Kind)
	return n.kind == KindRecovering && !d.ShutDown[n.op.ID] && !v.EndsInRescue && (!v.Wipes || n.op.State == fleet.Succeeded)
}

// group returns the same key for nodes that are down for the same reason.
func (n downNode) group() string {
	if n.kind == KindNotReady && n.awaitsCNI() {
		return string(KindNoCNI)
	}
	detail := fmt.Sprint(n.shutDown, n.Provider == fleet.Manual)
	switch n.kind {
	case KindService:
		detail = n.service.Check
	case KindStopped:
		detail = n.op.StopKey(n.Name, n.Hostname())
	case KindLate, KindRecovering:
		detail = n.op.Kind
	}
	return fmt.Sprintf("%s/%08x", n.kind, crc32.ChecksumIEEE([]byte(detail)))
}

func hostnames(nodes []downNode) []string {
	return lists.Map(nodes, func(n downNode) string { return n.Hostname() })
}

func serverRefs(nodes []downNode) []string {
	return lists.Map(nodes, func(n downNode) string { return n.Ref() })
}

func ofKind(nodes []downNode, kinds ...Kind) []downNode {
	return lists.Filter(nodes, func(n downNode) bool { return slices.Contains(kinds, n.kind) })
}

// findDownNodes fills d.down, and takes the symptoms of these nodes from d.faults.
func (d *diagnosis) findDownNodes() {
	isSymptom := hasCheck(fleet.FaultTalos, fleet.FaultNode, fleet.FaultService, fleet.FaultDiagnostic)
	symptoms := map[string][]fleet.Fault{}
	for _, f := range d.takeFaults(func(f fleet.Fault) bool { return f.ServerID != "" && isSymptom(f) }) {
		symptoms[f.ServerID] = append(symptoms[f.ServerID], f)
	}
	for _, s := range d.servers {
		if !s.IsNode() {
			continue // the next check ends its faults
		}
		if n := d.examine(s, symptoms[s.ID]); n.kind != "" {
			d.down = append(d.down, n)
		} else {
			d.faults = append(d.faults, symptoms[s.ID]...)
		}
	}
}

// examine finds why a node is down. The kind is "" if it is not.
func (d *diagnosis) examine(s fleet.Server, symptoms []fleet.Fault) downNode {
	n := downNode{Server: s, symptoms: symptoms}
	unhealthy := s.State == fleet.Unhealthy
	if unhealthy {
		n.since = s.StateSince
	}
	if op := d.Latest[s.ID]; op != nil {
		n.op = *op
		n.shutDown = d.ShutDown[op.ID] && op.State == fleet.Succeeded && s.StateSince.Sub(op.FinishedAt) < maxDetectionDelay
	}

	failing, unanswered := false, false
	for _, f := range symptoms {
		if f.Check == fleet.FaultDiagnostic {
			continue
		}
		n.since, unanswered = fleet.Earliest(n.since, f.Since), unanswered || f.Check == fleet.FaultTalos
		if !unhealthy && (d.isTentative(f) || f.Detail.Code == fleet.Firewalled) {
			continue
		}
		failing, n.silent = true, n.silent || f.Check == fleet.FaultTalos
		if f.Detail.Code == fleet.ServiceDown && n.service.Check == "" {
			n.service = f
		}
	}
	off := s.Power == fleet.PowerOff && (unhealthy || unanswered)

	switch {
	case n.since.IsZero() && !unhealthy:
	case d.isOperatedOn(n) && n.op.State == fleet.Succeeded && s.AwaitsCNI(): // it will not come back by itself
		n.kind = KindNotReady
	case d.isOperatedOn(n):
		n.kind = d.kindDuringOperation(n)
	case !unhealthy && !failing && !off:
	case s.IsLost():
		n.kind = KindLost
	case !s.MissingAt.IsZero() && (n.silent || unhealthy):
		n.kind = KindGone
	case off:
		n.kind = KindOff
	case isLeftInRescue(s, n.op):
		n.kind = KindInRescue
	case n.op.State == fleet.Failed && verb.ByKind(n.op.Kind).StopsNode && n.since.After(n.op.CreatedAt) && n.since.Sub(n.op.FinishedAt) < settleTime:
		n.kind = KindStopped
	case n.silent:
		n.kind = KindSilent
	case n.service.Check != "":
		n.kind = KindService
	default:
		n.kind = KindNotReady
	}
	return n
}

// isOperatedOn reports whether an operation has taken the node down or is bringing it back. That includes an operation that has
// just brought it back, while its old symptoms are still recorded.
func (d *diagnosis) isOperatedOn(n downNode) bool {
	v := verb.ByKind(n.op.Kind)
	switch n.op.State {
	case fleet.Pending, fleet.Running, fleet.Waiting:
		return v.StopsNode
	case fleet.Succeeded:
		return v.StopsNode && !v.EndsInRescue && !d.ShutDown[n.op.ID] && n.since.Before(n.op.FinishedAt) && d.Now.Sub(n.op.FinishedAt) < settleTime
	}
	return false
}

func (d *diagnosis) kindDuringOperation(n downNode) Kind {
	switch {
	case !n.op.State.IsFinal() && d.downtime(n) > plannedDuration(n.op):
		return KindLate
	case n.since.Before(attemptStart(n.op)):
		return KindRecovering
	}
	return kindPlanned
}

// downtime returns how long the node has been down during its operation. Waiting for its turn does not count.
func (d *diagnosis) downtime(n downNode) time.Duration {
	return d.Now.Sub(fleet.Latest(n.since, attemptStart(n.op)))
}

// attemptStart returns when an operation was started, or last continued after it had waited for a person.
func attemptStart(op fleet.Operation) time.Time { return fleet.Latest(op.CreatedAt, op.ResumedAt) }

// isOverdue reports whether a node is late enough for an alert. A plan gives the usual time, which many runs exceed slightly.
func (d *diagnosis) isOverdue(n downNode) bool {
	return n.kind == KindLate && d.downtime(n) > 2*plannedDuration(n.op)
}

// plannedDuration returns the time that the page of an action announces for one node.
func plannedDuration(op fleet.Operation) time.Duration {
	return max(verb.ByKind(op.Kind).Duration, time.Minute)
}

// nodeCauses returns a cause for each group of nodes that are down for the same reason.
func (d *diagnosis) nodeCauses() (all []Cause) {
	for _, nodes := range lists.GroupBy(d.down, downNode.group) {
		effects := d.takeEffectsOf(nodes)
		if nodes[0].kind == kindPlanned {
			continue
		}
		c := d.describeNodes(nodes, effects)
		c.Code, c.Impact = Degraded, "is running with "+fleet.Plural(len(nodes), "one node", fmt.Sprint(len(nodes), " nodes"))+" fewer"
		endpointFails := d.cluster.Health.Endpoint.Failing() || slices.ContainsFunc(effects, hasCheck(fleet.FaultEndpoint))
		mayServeAPI := (c.Kind == KindNotReady || c.Kind == KindLate) && !nodes[0].silent
		switch {
		case c.Kind == KindNoCNI:
			c.Impact = impactNoPods
		case slices.ContainsFunc(nodes, d.isEndpoint) && (endpointFails || !mayServeAPI):
			c.Impact = impactNoEndpoint
		}
		if running, voters := d.cluster.Health.CountVoters(); running < voters && running == voters/2+1 && slices.ContainsFunc(nodes, downNode.isControlPlane) {
			c.Meaning = joinSentences(c.Meaning, "etcd cannot lose another member.")
		}
		if c.Kind != KindLost || !slices.ContainsFunc(d.faults, func(f fleet.Fault) bool { return f.Check == fleet.FaultReturned && f.ServerID == nodes[0].ID }) {
			all = append(all, c)
		}
	}
	return all
}

// takeEffectsOf takes the faults of the whole cluster that follow from these nodes being down.
func (d *diagnosis) takeEffectsOf(nodes []downNode) []fleet.Fault {
	return d.takeFaults(func(f fleet.Fault) bool {
		return f.Check == fleet.FaultEtcd && slices.ContainsFunc(nodes, downNode.isControlPlane) ||
			f.Check == fleet.FaultEndpoint && slices.ContainsFunc(nodes, d.isEndpoint)
	})
}

// isEndpoint reports whether the cluster's endpoint is an address of the node.
func (d *diagnosis) isEndpoint(n downNode) bool {
	u, err := url.Parse(d.cluster.Endpoint)
	return err == nil && n.HasAddress(u.Hostname())
}

// describeNodes returns the cause of nodes that are down for the same reason. effects are the faults besides their own symptoms.
func (d *diagnosis) describeNodes(nodes []downNode, effects []fleet.Fault) Cause {
	first := slices.MinFunc(nodes, func(a, b downNode) int { return a.since.Compare(b.since) })
	for _, n := range nodes {
		effects = append(effects, n.symptoms...)
	}
	c := d.newCause(first.kind, first.group(), first.since, lists.Map(nodes, func(n downNode) string { return n.ID }), effects)
	c.Since = first.since
	for _, n := range nodes {
		c.Covers = append(c.Covers, nodeKey(n.ID))
		c.raiseIfConfirmed(nodeKey(n.ID), lists.Filter(n.symptoms, isNodeFailure)...)
		if d.isOverdue(n) {
			c.raise(fmt.Sprint("late/", n.op.ID, "/", attemptStart(n.op).Unix()), false)
		}
	}

	names, count := hostnames(nodes), len(nodes)
	switch c.Kind {
	case KindOff:
		c.Fact, c.Remedies = namesHave(names)+" been powered off", []Remedy{switchOn(nodes)}
		if count == 1 && first.Provider == fleet.HetznerCloud && first.Assignment.Role == fleet.Worker {
			c.Remedies = append(c.Remedies, newRemedy("Or release its volumes", "Their pods then start on other nodes.",
				fleet.Command("server drain", first.Ref())))
		}
		if first.shutDown {
			c.Meaning = first.op.Actor + " powered " + fleet.Plural(count, "it", "them") + " off."
		}
	case KindSilent:
		c.Fact, c.Meaning, c.Remedies = namesHave(names)+" been unreachable", explainSilence(nodes), silentRemedies(nodes)
	case KindGone:
		c.Fact, c.Since = namesHave(names)+" been missing", first.MissingAt
		c.Meaning = "Hetzner no longer lists " + fleet.Plural(count, "it", "them") + "."
		c.Remedies = slices.Concat(successorRemedies(d.cluster, first), []Remedy{syncAccounts()}, giveUpRemedies(first.Server))
	case KindLost:
		c.Fact, c.Since = listNames(names)+fleet.Plural(count, " was", " were")+" declared lost", time.Time{}
		c.Meaning = fleet.Plural(count, "It must not boot from its disks again.", "They must not boot from their disks again.")
		c.Remedies = append(rescueRemedies(first), giveUpRemedies(first.Server)...)
	case KindInRescue:
		c.Fact, c.Meaning = namesHave(names)+" been in the rescue system", first.op.Actor+" started it."
		c.Remedies = []Remedy{newRemedy("Boot Talos on "+first.Name, "", fleet.Command("server boot", first.Ref()))}
	case KindService:
		describeService(&c, nodes)
	case KindNotReady:
		if first.awaitsCNI() {
			d.describeNoCNI(&c, names)
		} else {
			describeNotReady(&c, nodes)
		}
	case KindStopped:
		d.describeStoppedNodes(&c, nodes)
	case KindLate:
		describeLate(&c, first, names)
	case KindRecovering:
		c = describeRecovery(c.withOperation(first.op), first, names, d.ShutDown[first.op.ID])
	}
	return c
}

func explainSilence(nodes []downNode) string {
	count := len(nodes)
	switch {
	case slices.ContainsFunc(nodes[0].symptoms, hasCode(fleet.OtherCluster)):
		return "A node of another cluster responds at the address of " + nodes[0].Hostname() + "."
	case slices.ContainsFunc(nodes, func(n downNode) bool {
		return n.Power != fleet.PowerOn || n.State != fleet.Unhealthy || n.Provider == fleet.Manual
	}):
		return fleet.Plural(count, "It is powered off, hung or disconnected.", "They are powered off, hung or disconnected.")
	}
	return "Hetzner reports that " + fleet.Plural(count, "it is powered on, so it is hung or disconnected.", "they are powered on, so they are hung or disconnected.")
}

// describeRecentChange names who applied settings to a node just before it failed, or returns "".
func describeRecentChange(n downNode) string {
	if !verb.ByKind(n.op.Kind).AppliesSettings || n.since.Sub(n.op.FinishedAt).Abs() > maxDetectionDelay {
		return ""
	}
	return n.op.Actor + " changed the machine config of " + n.Hostname() + " shortly before."
}

func describeService(c *Cause, nodes []downNode) {
	first := nodes[0]
	service := first.service.Detail
	c.Fact = "The " + service.Name + " service on " + listNames(hostnames(nodes)) + " has been down"
	c.Meaning = joinSentences(describeRecentChange(first), fleet.AsSentence("Talos reports: "+service.Text))
	c.Remedies = []Remedy{showLogs(first.Ref(), service.Name), reboot(nodes)}
}

func describeNotReady(c *Cause, nodes []downNode) {
	first := nodes[0]
	c.Fact, c.Meaning = namesHave(hostnames(nodes))+" not been Ready", joinSentences(describeRecentChange(first), fleet.AsSentence(first.StateReason))
	c.Remedies = []Remedy{showLogs(first.Ref(), "kubelet"), reboot(nodes)}
	if slices.ContainsFunc(first.symptoms, hasCode(fleet.NotRegistered)) {
		c.Meaning = "Kubernetes has no node named " + first.Hostname() + ". A kubelet registers only when it starts."
		c.Remedies[0] = newRemedy("Restart kubelet", "Pods keep running.", fleet.Command("node service", first.Ref(), "restart", "kubelet"))
	}
}

// describeStoppedNodes describes nodes that a failed operation has left down.
func (d *diagnosis) describeStoppedNodes(c *Cause, nodes []downNode) {
	stop := d.stopCause(lists.Map(nodes, func(n downNode) fleet.Operation { return n.op }))
	for _, n := range nodes {
		d.explained[n.op.ID], d.explained[n.op.ParentID] = true, true
	}
	c.Fact, c.Since, c.Meaning, c.Remedies = stop.Fact, stop.Since, stop.Meaning, stop.Remedies
	c.OperationID, c.Alarms, c.Covers = stop.OperationID, append(c.Alarms, stop.Alarms...), append(c.Covers, stop.Covers...)
	if nodes[0].silent {
		c.Remedies = append(c.Remedies, silentRemedies(nodes)...)
	}
}

func describeLate(c *Cause, first downNode, names []string) {
	op, planned := first.op, plannedDuration(first.op)
	c.Fact, c.OperationID = namesHave(names)+" been down", op.ID
	c.Meaning = joinSentences(
		fmt.Sprintf("The %s is taking longer than the estimated %s.", verb.ByKind(op.Kind).Noun, fleet.FormatDuration(planned)), fleet.AsSentence(DescribeProgress(op)))
	c.Remedies = []Remedy{showOperation(op.ID, "View progress")}
}

func describeRecovery(c Cause, first downNode, names []string, switchesOff bool) Cause {
	op, count := first.op, len(names)
	if switchesOff || !verb.ByKind(op.Kind).OnlyBoots {
		c.Fact = namesHave(names) + " been down"
		return c
	}
	c.Fact, c.Since = namesHave(names)+" been starting", attemptStart(op)
	c.Meaning = fmt.Sprintf("%s started %s. That usually takes %s.", op.Actor, fleet.Plural(count, "it", "them"), fleet.FormatDuration(plannedDuration(op)))
	return c
}
