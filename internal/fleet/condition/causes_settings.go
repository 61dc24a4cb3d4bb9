package condition

import (
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// settingsCauses returns the causes that follow from the records of servers that are not down. They raise no alert.
func (d *diagnosis) settingsCauses() (all []Cause) {
	down := map[string]bool{}
	for _, n := range d.down {
		down[n.ID] = true
	}
	reconfiguring := slices.ContainsFunc(d.running, func(op fleet.Operation) bool { return verb.ByKind(op.Kind).Reconfigures })
	var drifted, waiting, cancelled, unlisted, missing []fleet.Server
	for _, s := range d.servers {
		op := d.Latest[s.ID]
		switch {
		case down[s.ID]:
		case !s.MissingAt.IsZero() && s.IsNode():
			unlisted = append(unlisted, s)
		case !s.MissingAt.IsZero():
			missing = append(missing, s)
		case s.Cancelled:
			cancelled = append(cancelled, s)
		case reconfiguring || op != nil && !op.State.IsFinal() && op.ParentID == "": // the operation may be changing its config
		case s.DriftedFields > 0 && !s.PendingReboot.Staged:
			drifted = append(drifted, s)
		case s.PendingReboot.IsPending():
			waiting = append(waiting, s)
		}
	}

	if len(drifted) > 0 {
		all = append(all, d.withRunningRemedy(d.driftCause(drifted)))
	}
	if nodes := d.nodesWithImageDrift(down); len(nodes) > 0 {
		all = append(all, d.imageCause(nodes))
	}
	if len(waiting) > 0 {
		all = append(all, d.withRunningRemedy(d.pendingRebootCause(waiting)))
	}
	if len(cancelled) > 0 {
		all = append(all, d.cancelledCause(cancelled))
	}
	if len(unlisted) > 0 {
		all = append(all, d.unlistedCause(unlisted))
	}
	if len(missing) > 0 {
		all = append(all, d.missingCause(missing))
	}
	return all
}

// newServersCause returns a cause about servers, and their names. since returns when it began for one server.
func (d *diagnosis) newServersCause(kind Kind, servers []fleet.Server, since func(fleet.Server) time.Time) (c Cause, names []string) {
	var began time.Time
	for _, s := range servers {
		began = fleet.Earliest(began, since(s))
	}
	c = d.newCause(kind, string(kind), began, lists.Map(servers, func(s fleet.Server) string { return s.ID }), nil)
	c.Since = began
	return c, lists.Map(servers, func(s fleet.Server) string { return s.Hostname() })
}

func (d *diagnosis) driftCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindSettings, servers, func(s fleet.Server) time.Time { return s.DriftedSince })
	c.Fact = namesHave(names) + " had config drift"
	c.Meaning = "A change was saved but not applied, or was made on the " + fleet.Plural(len(names), "node", "nodes") + " directly."
	hasOldKubelet := func(s fleet.Server) bool {
		return s.KubernetesVersion != "" && s.KubernetesVersion != d.cluster.KubernetesVersion
	}
	if i := slices.IndexFunc(servers, hasOldKubelet); i >= 0 {
		c.Meaning = fmt.Sprintf("%s runs kubelet %s, but the cluster has Kubernetes %s. Applying the machine config also changes the kubelet.",
			names[i], servers[i].KubernetesVersion, d.cluster.KubernetesVersion)
	}
	command := fleet.Command("cluster apply", d.cluster.Name)
	if len(servers) == 1 {
		command = fleet.Command("server apply", servers[0].Ref())
	}
	c.Remedies = []Remedy{newRemedy("Apply machine config", "You can review the diff first.", command)}
	return c
}

// nodesWithImageDrift leaves out the nodes that an operation may be upgrading.
func (d *diagnosis) nodesWithImageDrift(down map[string]bool) []fleet.Server {
	if slices.ContainsFunc(d.running, func(op fleet.Operation) bool { return verb.ByKind(op.Kind).RollsOutImages }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.servers), func(s fleet.Server) bool {
		op := d.Latest[s.ID]
		return s.ImageDrift.IsZero() || down[s.ID] || op != nil && !op.State.IsFinal()
	})
}

func (d *diagnosis) imageCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindImage, servers, func(fleet.Server) time.Time { return time.Time{} })
	upgrade := fleet.PendingUpgrade{Cluster: d.cluster.Name, Nodes: servers}
	c.Fact, c.Meaning = upgrade.Text(), "Only an upgrade changes a node's image."
	c.Remedies = []Remedy{newRemedy("Upgrade "+fleet.Plural(len(names), "it", "them"), "The Talos version is unchanged. "+fleet.Plural(len(names), "The node reboots.", "The nodes reboot one by one."), upgrade.Command())}
	return c
}

func (d *diagnosis) pendingRebootCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindReboot, servers, func(s fleet.Server) time.Time { return s.PendingReboot.Since })
	c.Fact = namesHave(names) + " been waiting for a reboot"
	c.Meaning = "These changes require a reboot: " + servers[0].PendingReboot.Summary() + "."
	c.Remedies = []Remedy{newRemedy("Reboot them", "One at a time.", fleet.Command("cluster reboot", d.cluster.Name, "--waiting"))}
	if len(servers) == 1 {
		c.Remedies = []Remedy{reboot([]downNode{{Server: servers[0]}})}
	}
	return c
}

func (d *diagnosis) cancelledCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindCancelled, servers, func(fleet.Server) time.Time { return time.Time{} })
	c.Impact, c.Fact = impactForNow, listNames(names)+fleet.Plural(len(names), " was", " were")+" cancelled at Hetzner"
	c.Meaning = "Hetzner powers off a server when its contract ends."
	first := servers[0]
	c.Remedies = []Remedy{showServer(first.Ref())}
	if first.IsNode() {
		c.Remedies = append(c.Remedies, newRemedy("Replace "+first.Name, "Its disk is wiped.", fleet.Command("server replace", first.Ref(), "--with="+fleet.NamePlaceholder)))
	}
	return c
}

// unlistedCause describes nodes that work, although their account no longer lists them.
func (d *diagnosis) unlistedCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindGone, servers, func(s fleet.Server) time.Time { return s.MissingAt })
	c.ID += "/running"
	c.Code, c.Impact, c.Fact = Degraded, impactForNow, "Hetzner has not listed "+listNames(names)
	c.Meaning = fleet.Plural(len(names), "It is still running", "They are still running") + ", but power and rescue actions are unavailable."
	c.Remedies = []Remedy{syncAccounts()}
	return c
}

// missingCause describes servers that are assigned to the cluster, never became nodes, and are no longer listed.
func (d *diagnosis) missingCause(servers []fleet.Server) Cause {
	c, names := d.newServersCause(KindGone, servers, func(s fleet.Server) time.Time { return s.MissingAt })
	c.Code, c.Fact = Degraded, namesHave(names)+" been missing"
	c.Meaning = "Hetzner no longer lists " + fleet.Plural(len(names), "it", "them") + "."
	c.Remedies = []Remedy{newRemedy("Detach "+servers[0].Name+" from the cluster", "", fleet.UnassignCommand(servers[0].Ref()))}
	return c
}
