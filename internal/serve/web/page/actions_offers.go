package page

import (
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// handWritten describes an action whose page is not generated from a verb.
type handWritten struct {
	command, rule string
	label         string
	title         string // with %s for the subject's name
	href          string
	keywords      string
	applies       bool
}

func (h handWritten) offer(name string) offer {
	return offer{Action{Command: h.command, Label: h.label, Title: strings.Replace(h.title, "%s", name, 1), Href: h.href, Keywords: strings.Fields(h.keywords), rule: h.rule}, h.applies}
}

func (o offer) common(common bool) offer {
	o.Common = common
	return o
}

func (o offer) losingData() offer {
	o.LosesData = true
	return o
}

func serverOffers(subject Subject) []offer {
	s := subject.Server
	all := append(serverVerbOffers(subject), serverSetupOffers(subject)...)
	for i := range all {
		all[i].applies = all[i].applies && !subject.Busy
	}
	logs := handWritten{"node logs", "show-node-log", "Logs", "Logs of %s", "/servers/" + url.PathEscape(s.ID) + "/logs", "log dmesg kernel kubelet", s.IsNode()}
	return append(all, logs.offer(s.Name).common(true))
}

func serverVerbOffers(subject Subject) []offer {
	s := subject.Server
	available, removeURL := verb.AvailableFor(*s), "/servers/"+url.PathEscape(s.ID)+"/remove-node"
	var all []offer
	for _, v := range verb.GeneratedFor(verb.Server) {
		applies := slices.ContainsFunc(available, func(other verb.Verb) bool { return other.Kind == v.Kind }) && s.MissingAt.IsZero() && s.Power != fleet.PowerOff
		o := offer{verbAction(v, s.ID, s.Name), applies}
		switch {
		case v.IsPower():
			all = append(powerOffers(v, s), all...)
			continue
		case v.OnlyBoots && s.IsLost(): // it would boot with its old data
			o.applies = false
		case subject.lacksArgumentOf(v):
			o.applies = false
		case v.Page.RemovalMode == verb.KeepServer: // its page offers both modes
			o = handWritten{
				v.Command(), v.Action(), "Remove node…", "Remove node %s", removeURL,
				"delete destroy terminate wipe detach release leave decommission lost", s.IsNode(),
			}.offer(s.Name).common(true).losingData()
		case v.CloudOnly: // also one that is off or missing
			o.applies = !s.IsNode() && s.Provider == fleet.HetznerCloud && (s.Assignment.Assigned() || subject.HasOrder)
			o.Label, o.Title, o.Href = "Delete server…", "Delete server "+s.Name, removeURL
		case v.Page.WorksWhenOff:
			o.applies = s.IsNode()
		case v.CordonedOnly:
			o.applies = applies && subject.Cordoned
		case v.UncordonedOnly:
			o.applies = applies && !subject.Cordoned
		case !s.IsNode(): // only its provider can restart it
			o.applies = applies && s.Provider != fleet.Manual
			o.Href, o.Common = ActionURL(v, s.ID, url.Values{"hard": {"true"}}), false
		}
		all = append(all, o)
	}
	return all
}

// powerOffers returns switching on, which starts at once, and switching off. A server that was given up as lost is never offered
// to be switched on, because it would boot with its old data.
func powerOffers(v verb.Verb, s *fleet.Server) []offer {
	switchable := s.Provider != fleet.Manual && s.MissingAt.IsZero()
	maybeOff := s.Power == fleet.PowerOff || s.Power != fleet.PowerOn && s.State == fleet.Unhealthy
	address := func(state string) string { return ActionURL(v, s.ID, url.Values{"state": {state}}) }

	on := handWritten{v.Command(), v.Action(), "Power on", "Power on %s", address("on"), "switch start boot turn wake", switchable && maybeOff && !s.IsLost()}.offer(s.Name)
	on.Immediate, on.Common = true, true
	off := handWritten{v.Command(), v.Action(), "Power off…", "Power off %s", address("off"), "switch cut cycle turn", switchable && s.Power != fleet.PowerOff}.offer(s.Name)
	return []offer{on, off}
}

// serverSetupOffers returns the actions that prepare a server, or change its record.
func serverSetupOffers(subject Subject) []offer {
	s := subject.Server
	at := "/servers/" + url.PathEscape(s.ID) + "/"
	assigned, manual, node := s.Assignment.Assigned(), s.Provider == fleet.Manual, s.IsNode()
	ours := !s.IsUnadopted() || s.WasNode()
	ranTalos := s.WasNode() || s.State == fleet.Unhealthy
	assign := handWritten{"server assign", "assign-server", "Assign to a cluster…", "Assign %s to a cluster", at + "assign", "change role hostname disk config schematic", true}
	installRule := "assign-server" // the wizard assigns a free server first
	if assigned {
		installRule = "install-servers"
		assign.label, assign.title = "Edit assignment…", "Edit the assignment of %s"
	}

	return []offer{
		handWritten{"server adopt", "adopt-nodes", "Adopt…", "Adopt %s", at + "adopt", "take over import", s.IsUnadopted()}.offer(s.Name).common(true),
		handWritten{"server install", installRule, "Install Talos…", "Install Talos on %s", "/install?server=" + url.QueryEscape(s.ID), "setup provision", !node && ours}.offer(s.Name).common(true),
		assign.offer(s.Name).common(!node),
		handWritten{"server boot", "boot-server", "Exit rescue system…", "Exit the rescue system on %s", at + "boot", "leave boot disk", !node && subject.InRescue && !s.IsLost()}.offer(s.Name).common(true),
		handWritten{"server rescue", "rescue-server", "Boot rescue system…", "Boot the rescue system on %s", at + "rescue", "hardware disks ssh", !node && ours || s.State == fleet.Unhealthy || node && s.Power == fleet.PowerOff}.offer(s.Name).common(s.IsLost()),
		handWritten{"server rename", "change-server", "Rename…", "Rename %s", at + "rename", "name", !node}.offer(s.Name),
		handWritten{
			"server price", "change-server", "Set price…", "Set the price of %s", at + "price", "monthly",
			s.Provider != fleet.HetznerCloud,
		}.offer(s.Name),
		handWritten{"server vswitch", "change-server", "Change vSwitch…", "Move %s to another vSwitch", at + "vswitch", "change vlan private network", s.Provider == fleet.HetznerRobot}.offer(s.Name),
		handWritten{"server recover-uuid", "recover-uuid", "Recover UUID…", "Recover the UUID of %s", at + "recover-uuid", "mainboard give back", assigned && ranTalos && !slices.Contains([]fleet.State{fleet.Ready, fleet.Configured, fleet.Installing}, s.State)}.offer(s.Name),
		handWritten{"server override-uuid", "change-server", "Override UUID…", "Override the UUID of %s", at + "override-uuid", "set smbios", !node}.offer(s.Name),
		handWritten{"server probe", "probe-server", "Probe…", "Probe %s", at + "probe", "check what answers ping reach", manual}.offer(s.Name),
		handWritten{"server move", "change-server", "Change address…", "Change the address of %s", at + "move", "move ip", manual}.offer(s.Name),
		handWritten{releaseCommand, "assign-server", "Detach from cluster…", "Detach %s from its cluster", at + "release", "take out release unassign free", assigned && !node}.offer(s.Name),
		handWritten{"server remove", "remove-server", "Remove server…", "Remove %s", at + "remove", "forget delete", !assigned && (manual || !s.MissingAt.IsZero())}.offer(s.Name).losingData(),
	}
}

// releaseCommand tells taking a server out of its cluster from other changes of its assignment.
const releaseCommand = "server assign --cluster ''"

func clusterOffers(subject Subject) (all []offer) {
	c := subject.Cluster
	at := "/clusters/" + url.PathEscape(c.ID) + "/"
	runs := !c.BootstrappedAt.IsZero()
	for _, v := range verb.GeneratedFor(verb.Cluster) {
		applies := runs && !subject.lacksArgumentOf(v)
		if v.Kind == verb.DestroyCluster.Kind {
			applies = runs || subject.HasOrder
		}
		if v.CloudOnly {
			applies = runs && subject.HasOrder
		}
		if v.Page.AddsBalancer {
			applies = runs && c.Endpoint != c.Cloud.Balancer.Endpoint
		}
		all = append(all, offer{verbAction(v, c.ID, c.Name), applies})
	}
	// Menus start with the upgrades, which the registry lists after the other roll-outs.
	slices.SortStableFunc(all, func(a, b offer) int { return upgradeRank(a) - upgradeRank(b) })

	return append(all,
		handWritten{"cluster kubeconfig", "list-access", "Kubeconfig", "Kubeconfig of %s", at + "access", "talosconfig kubectl access credentials download", true}.offer(c.Name),
		handWritten{"server install", "install-servers", "Add nodes…", "Add nodes to %s", "/install?cluster=" + url.QueryEscape(c.ID), "install grow scale worker", true}.offer(c.Name).common(!runs),
		handWritten{"server create --cluster", OrderAction, "Create Cloud servers…", "Create Cloud servers for %s", CreateServersPath + "?cluster=" + url.QueryEscape(c.ID), "order buy new add grow scale worker", true}.offer(c.Name),
		handWritten{"cluster workers --group", OrderAction, "Create node pool…", "Create a node pool in %s", at + "workers?new=true", "keep group workers scale count replace auto-repair", runs}.offer(c.Name),
		handWritten{"cluster backup drill", "note-drill", "Test restore…", "Restore test of %s", at + "restore-test", "drill check verify backup", runs}.offer(c.Name),
		handWritten{"cluster bootstrap", "bootstrap-cluster", "Bootstrap etcd…", "Bootstrap etcd of %s", at + "bootstrap", "start", !runs}.offer(c.Name),
		handWritten{"cluster endpoint", "set-cluster-endpoint", "Change endpoint…", "Change the endpoint of %s", at + "endpoint", "address api dns load balancer", true}.offer(c.Name),
		handWritten{"cluster firewall on", "set-firewall", "Configure firewall…", "Configure the firewall of %s", at + "firewall/on", "enable set switch on change open close ports", true}.offer(c.Name),
		handWritten{
			"addon install", "change-addon", "Install add-on…", "Install an add-on in %s", at + "addons/change",
			"addon helm chart", true,
		}.offer(c.Name),
		handWritten{"cluster adopt", "adopt-nodes", "Adopt nodes…", "Adopt the nodes of %s", at + "adopt", "take over running import", true}.offer(c.Name),
		handWritten{"cluster delete", "delete-cluster", "Delete cluster…", "Delete %s", at + "delete", "remove forget destroy", true}.offer(c.Name).losingData(),
	)
}

func upgradeRank(o offer) int {
	if strings.HasPrefix(o.Label, "Upgrade") {
		return 0
	}
	return 1
}
