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
	impactNoEndpoint = "is up, but kubectl cannot connect"
	impactForNow     = "is at risk"
	dateLayout       = "2 January 2006"
)

// faultCauses returns a cause for each group of unexplained faults that differ only in their node.
func (d *diagnosis) faultCauses(isDown bool) (all []Cause) {
	if !isDown { // an outage explains them
		d.addHealthFaults()
	}
	all = d.balancerCauses()
	for _, faults := range lists.GroupBy(d.faults, faultGroup) {
		all = append(all, d.withRunningRemedy(d.describeFaults(faults)))
	}
	return all
}

func faultGroup(f fleet.Fault) string { return f.Check + "/" + string(f.Detail.Code) }

// addHealthFaults adds the problems that the cluster's health has and its faults lack, because the two are checked separately.
func (d *diagnosis) addHealthFaults() {
	h := d.cluster.Health
	if d.cluster.BootstrappedAt.IsZero() || h.API.Failing() || d.isBusy("") {
		return
	}
	if h.Endpoint.Failing() && !slices.ContainsFunc(d.faults, hasCheck(fleet.FaultEndpoint)) && !slices.ContainsFunc(d.down, d.isEndpoint) {
		d.faults = append(d.faults, fleet.Fault{Check: fleet.FaultEndpoint, Urgent: true, Stage: fleet.StageSeen, Since: h.Endpoint.Since})
	}
	if h.Talos.Failing() && !slices.ContainsFunc(d.faults, hasCode(fleet.Firewalled)) {
		d.faults = append(d.faults, fleet.Fault{Check: fleet.FaultTalos, Detail: fleet.FaultDetail{Code: fleet.Firewalled}, Stage: fleet.StageSeen, Since: h.Talos.Since})
	}
}

func (d *diagnosis) describeFaults(faults []fleet.Fault) Cause {
	first := faults[0]
	var ids, nodes []string
	for _, f := range faults {
		if f.ServerID != "" {
			ids = append(ids, f.ServerID)
		}
		if f.Node != "" {
			nodes = append(nodes, f.Node)
		}
	}
	slices.SortFunc(nodes, fleet.CompareNames)
	c := d.newCause(KindOther, faultGroup(first), first.Since, ids, faults)
	for _, f := range faults {
		c.raiseIfConfirmed(faultKey(f), f)
	}
	if len(faults) == 1 {
		c.Effects = nil // the sentence says it all
	}
	if slices.ContainsFunc(faults, isUrgent) {
		c.Code = Degraded
	}

	switch detail := first.Detail; {
	case first.Check == fleet.FaultEndpoint:
		d.describeEndpoint(&c, first)
	case strings.HasPrefix(first.Check, fleet.FaultGroup+" "):
		c.isPoolHold, c.Fact, c.Remedies = true, describeFault(first), d.remediesOfHint(first)
	case first.Check == fleet.FaultTaint:
		d.describeUninitialized(&c, first, nodes)
	case first.Check == fleet.FaultManifest:
		c.Kind, c.Code, c.Impact, c.Fact = KindManifest, Degraded, "is missing objects", describeFault(first)
		c.Meaning = "Talos keeps retrying, and may not create the objects that follow. Fix or remove the patch, then apply."
		c.Remedies = d.remediesOfHint(first)
	case detail.Code == fleet.LinkDown:
		c.Kind, c.Code, c.Impact, c.Since = KindPrivateLink, Degraded, "is degraded", first.Since
		c.Fact, c.Remedies = namesHave(nodes)+" been cut off from "+detail.Name, d.remediesOfHint(first)
		c.Meaning = "Kubernetes still schedules pods there, but they reach no other node. " +
			"Check the attachment at Hetzner, and the firewalls."
	case detail.Code == fleet.ControllerDown:
		c.Kind, c.Code, c.Impact = KindController, Degraded, "is degraded"
		c.Fact, c.Remedies = detail.Name+" does not stay up on "+listNames(nodes), lists.Map(first.Hint.Remedies, labelRemedy)
		c.Meaning = "Without one, no pod is replaced. If a patch is the cause, fix it, then apply."
	case detail.Code == fleet.TokenOutdated:
		c.Kind, c.Impact, c.Fact, c.Remedies = KindAddon, impactForNow, describeFault(first), d.remediesOfHint(first)
	case hasCheck(fleet.FaultAddon)(first):
		c.Kind, c.Code, c.Impact = KindAddon, Degraded, "is degraded"
		c.Fact, c.Remedies = describeFault(first), d.remediesOfHint(first)
	case first.Check == fleet.FaultCordon:
		d.describeCordons(&c, faults, nodes)
	case detail.Code == fleet.Firewalled:
		d.describeFirewall(&c, faults, nodes)
	case detail.Code == fleet.DiskFilling:
		d.describeDisks(&c, faults, nodes)
	case detail.Code == fleet.DatabaseLarge:
		c.Kind, c.Impact, c.Fact, c.Meaning = KindDatabase, impactForNow, "The etcd database is almost full", describeDatabaseSize(detail)
		c.Remedies = []Remedy{defragment(d.cluster.Name)}
	case detail.Code == fleet.CAExpiring:
		d.describeCA(&c, first)
	case detail.Code == fleet.CertExpiring:
		c.Kind, c.Impact = KindCertificate, impactForNow
		c.Fact = "The certificate of " + detail.Name + " on " + listNames(nodes) + " " + d.describeExpiry(detail.At)
		c.Meaning, c.Remedies = "It was not renewed in time. Clients reject expired certificates.", d.remediesOfHint(first)
	case detail.Code == fleet.BackupOverdue:
		d.describeOverdueBackup(&c, detail.At)
	case detail.Code == fleet.RestoreTestFailed || detail.Code == fleet.RestoreTestOverdue:
		d.describeRestoreTest(&c, first)
	case detail.Code == fleet.LostServerRuns:
		c.Kind, c.Impact, c.Fact, c.Since = KindLostRuns, "is at risk", detail.Name+" was declared lost, but has been running again", first.Since
		c.Meaning, c.Remedies = joinSentences(fleet.AsSentence(detail.Text), "Keep it powered off until its disks are wiped."), d.remediesOfHint(first)
	default:
		c.Fact, c.Remedies = describeFault(first), d.remediesOfHint(first)
		if len(nodes) > 1 {
			c.Meaning = listNames(nodes) + " are affected."
		}
	}
	return c
}

// remediesOfHint returns our own commands from a fault's hint. Without any, it leads to the server, or else keeps the commands of
// other programs.
func (d *diagnosis) remediesOfHint(f fleet.Fault) []Remedy {
	all := lists.Map(f.Hint.Remedies, labelRemedy)
	if own := lists.Filter(all, func(r Remedy) bool { return r.Action != "" }); len(own) > 0 {
		return own
	}
	if s, known := d.Servers[f.ServerID]; known {
		return append([]Remedy{showServer(s.Ref())}, all...)
	}
	return all
}

func (d *diagnosis) describeCordons(c *Cause, faults []fleet.Fault, nodes []string) {
	count := len(nodes)
	c.Kind, c.Fact, c.Since = KindCordoned, namesHave(nodes)+" been cordoned", faults[0].Since
	c.Impact = "is up, but " + fleet.Plural(count, "one node is", fmt.Sprint(count, " nodes are")) + " cordoned"
	c.Meaning = fleet.Plural(count, "It accepts", "They accept") + " no new pods."
	if op := d.Latest[faults[0].ServerID]; op != nil && count == 1 && c.Since.After(op.CreatedAt) && !c.Since.After(op.FinishedAt) {
		c.Meaning = op.Actor + " cordoned it, so it accepts no new pods."
	}
	if len(c.ServerIDs) == 0 {
		c.Remedies = d.remediesOfHint(faults[0])
		return
	}
	names := lists.Map(c.ServerIDs, func(id string) string { return d.Servers[id].Ref() })
	c.Remedies = []Remedy{newRemedy("Uncordon "+pronoun(len(names)), "", fleet.Command("server uncordon", names[0])).forServers(names)}
}

func (d *diagnosis) describeFirewall(c *Cause, faults []fleet.Fault, nodes []string) {
	subject := listNames(nodes)
	if len(nodes) < len(faults) {
		subject, c.Code = "its control planes", Degraded
	}
	c.Kind, c.Fact, c.Since = KindFirewall, "Talos Manager has been unable to reach "+subject, faults[0].Since
	c.Meaning = "Kubernetes reports no problem, so a firewall probably blocks Talos Manager. Open port 50000 for it."
	c.Remedies = []Remedy{checkAgain(d.cluster.Name)}
	d.nameFirewall(c)
}

// nameFirewall adds the cluster's own firewall to a cause about nodes that the manager does not reach.
func (d *diagnosis) nameFirewall(c *Cause) {
	address, isOn := d.Firewalls[d.cluster.ID]
	if !isOn {
		return
	}
	show := newRemedy("View firewall", "", fleet.Command("cluster firewall", d.cluster.Name))
	if address == "" {
		c.Remedies = append(c.Remedies, show)
		return
	}
	c.Meaning = "The cluster's firewall does not allow " + address + ", a new address of Talos Manager. The cluster may be healthy. " +
		"Run Talos Manager from an allowed address, and it will add the new one."
	c.Remedies = append([]Remedy{show}, c.Remedies...)
}

func (d *diagnosis) describeDisks(c *Cause, faults []fleet.Fault, nodes []string) {
	fullest := slices.MaxFunc(faults, func(a, b fleet.Fault) int { return a.Detail.Percent - b.Detail.Percent })
	c.Kind, c.Impact = KindDisk, impactForNow
	c.Fact = fmt.Sprintf(fleet.Plural(len(nodes), "The disk of %s is %d %% full", "The disks of %s are up to %d %% full"), listNames(nodes), fullest.Detail.Percent)
	c.Meaning = "The affected file system is " + fullest.Detail.Name + "."
	if fullest.Detail.Name == "/var" {
		c.Meaning = "At 90 %, Kubernetes starts evicting pods."
	}
	s := d.Servers[fullest.ServerID]
	c.Remedies = []Remedy{showServer(s.Ref()), newRemedy("Drain "+s.Name, "Evicts its pods and cordons the node.", fleet.Command("server drain", s.Ref()))}
}

func (d *diagnosis) describeCA(c *Cause, f fleet.Fault) {
	c.Kind, c.Impact, c.Fact = KindCertificate, impactForNow, "The CA of "+f.Detail.Name+" "+d.describeExpiry(f.Detail.At)
	c.Meaning, c.Remedies = "After that, every certificate it signed is rejected.", d.remediesOfHint(f)
	if len(c.Remedies) == 0 {
		c.Meaning += " Talos cannot rotate this CA: migrate to a new cluster."
		return
	}
	c.Remedies[0].Label, c.Remedies[0].Note = "Rotate CA", "No node reboots."
}

func (d *diagnosis) describeExpiry(at time.Time) string {
	if at.Before(d.Now) {
		return "expired on " + at.UTC().Format(dateLayout)
	}
	return "expires on " + at.UTC().Format(dateLayout)
}

// describeOverdueBackup describes a missing backup. It absorbs the failed backup operation, whose error is the reason.
func (d *diagnosis) describeOverdueBackup(c *Cause, last time.Time) {
	c.Kind, c.Fact, c.Since = KindBackup, "There has been no backup", last
	if last.IsZero() {
		c.Fact = "There is no backup yet"
	}
	c.Remedies = []Remedy{
		newRemedy("Back up now", "", fleet.Command("cluster backup now", d.cluster.Name)),
		newRemedy("Change backup destination", "", fleet.Command("cluster backup plan", d.cluster.Name)),
	}
	for _, op := range d.Stopped {
		if op.ClusterID == d.cluster.ID && c.Remedies[0].starts(op) && op.State == fleet.Failed {
			c.Meaning, c.OperationID, d.explained[op.ID] = fleet.AsSentence("The last attempt failed: "+op.Error), op.ID, true
		}
	}
}

func (d *diagnosis) describeRestoreTest(c *Cause, f fleet.Fault) {
	c.Kind, c.Meaning = KindBackup, "Only a restore test proves that a backup is usable."
	switch {
	case f.Detail.Code == fleet.RestoreTestFailed:
		c.Fact, c.Meaning = "The last restore test failed", fleet.AsSentence(f.Detail.Text)
		c.raiseIfConfirmed(faultKey(f)+"/failed", f) // it may have been overdue before
	case f.Detail.At.IsZero():
		c.Fact = "No backup has passed a restore test yet"
	default:
		c.Fact, c.Since = "No backup has passed a restore test", f.Detail.At
	}
	c.Remedies = d.remediesOfHint(f)
	for i := range c.Remedies {
		c.Remedies[i].Label = "Run restore test"
	}
}

func (d *diagnosis) describeEndpoint(c *Cause, f fleet.Fault) {
	c.Kind, c.Impact, c.Since = KindEndpoint, impactNoEndpoint, f.Since
	c.Fact = "The endpoint " + d.cluster.Endpoint + " has been unreachable"
	c.Meaning = "The control planes are reachable, so the address does not route to them. Check its DNS record or load balancer."
	if d.cluster.BalancerStatus().Gone {
		c.Meaning = "Its load balancer was deleted at Hetzner. A new one has another address."
		create := fleet.Command("cluster endpoint", d.cluster.Name, "--create-load-balancer")
		c.Remedies = []Remedy{newRemedy("Create a load balancer", "Shows its cost first.", create)}
	}
	change := fleet.Command("cluster endpoint", d.cluster.Name, "https://HOST:6443")
	c.Remedies = append(c.Remedies, newRemedy("Change endpoint", "No node reboots.", change))
}
