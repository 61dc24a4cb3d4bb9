package operation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// Etcd judges what was told of etcd's members. Without voters nobody told of any: those of before may run, or not.
func (l ClusterLook) Etcd() etcd.Health {
	h := etcd.HealthOf(l.Members, l.runs)
	if h.Running < h.Quorum && l.unheard() {
		return etcd.HealthOf(nil, l.runs)
	}
	return h
}

// unheard says that no control plane told anything: they may be dead, or we are cut off from a cluster that is well.
func (l ClusterLook) unheard() bool {
	planes := l.planes()
	return len(planes) > 0 && !slices.ContainsFunc(planes, func(n NodeLook) bool { return n.Problem == "" || n.Talos != "" }) &&
		!slices.ContainsFunc(l.Members, func(m etcd.Member) bool { return m.State != "" })
}

// runs says whether a member of etcd runs, as far as anybody knows: the node of one whose Talos is silent may be Ready. Then only we do not reach it.
func (l ClusterLook) runs(m etcd.Member) bool {
	return m.State == "Running" || m.State == "" && l.lives(m.Hostname)
}

// lives says whether Kubernetes has a node as Ready. It lists nodes only while etcd has its quorum.
func (l ClusterLook) lives(node string) bool {
	return l.Kubernetes.Problem == "" && slices.ContainsFunc(l.Kubernetes.Nodes, func(n KubeNode) bool { return n.Name == node && n.Ready })
}

// KubeNodeOf is what Kubernetes says of a server's node; nil if it has none.
func (l ClusterLook) KubeNodeOf(serverID string) *KubeNode {
	for i := range l.Kubernetes.Nodes {
		if n := &l.Kubernetes.Nodes[i]; n.Server == serverID {
			return n
		}
	}
	return nil
}

// Problems says in sentences what is not well, the most urgent first: lost servers that run, etcd, the Kubernetes API, then node by node.
// None: all that was asked answered, and is well.
func (l ClusterLook) Problems() (all []string) {
	for _, t := range l.Troubles() {
		text := t.String()
		if slices.Contains([]string{fleet.FaultVote, fleet.FaultReturned, fleet.FaultAddress}, t.Check) {
			text += ". " + fleet.Capitalize(t.Hint.Text)
		}
		all = append(all, text)
	}
	return all
}

// Troubles are the problems, each with what helps.
func (l ClusterLook) Troubles() []fleet.Fault {
	all := append(l.lostTroubles(), l.etcdTroubles()...)
	if l.Kubernetes.Problem != "" {
		t := l.trouble(fleet.FaultAPI, l.Kubernetes.Problem, fleet.Advicef("look at its control planes: %s", fleet.Command("etcd status", l.Cluster)))
		if l.unwritable() { // else enough of them run, and should answer
			t.CausedBy = l.missing()
		}
		all = append(all, t)
	}
	if l.Kubernetes.Endpoint != "" {
		t := l.trouble(fleet.FaultEndpoint, l.Kubernetes.Endpoint,
			fleet.Advicef("give it another one: %s", fleet.Command("cluster endpoint", l.Cluster, "https://HOST:6443")))
		if l.Kubernetes.endsAt != "" {
			t.CausedBy = []string{l.Kubernetes.endsAt}
		}
		all = append(all, t)
	}
	if l.shutOut() {
		t := l.trouble(fleet.FaultTalos, "Talos does not answer on port 50000 of the control planes, though Kubernetes does",
			fleet.Advicef("see whether a firewall keeps the manager away from it, and ask the nodes again: %s", fleet.Command("cluster health", l.Cluster)))
		t.Urgent = false
		all = append(all, t)
	}

	for _, n := range l.Nodes {
		all = append(all, l.nodeTroubles(n)...)
	}
	for _, n := range l.Kubernetes.Nodes {
		if !n.Ready {
			t := l.trouble(fleet.FaultNode, "Kubernetes says it is not Ready: "+n.Reason, fleet.Advicef("see what it says itself: %s", fleet.Command("cluster health", l.Cluster)))
			t.Node, t.ServerID = n.Name, n.Server
			all = append(all, t)
		}
	}
	return all
}

// shutOut says that no control plane's Talos answers to us, while Kubernetes has them as Ready.
func (l ClusterLook) shutOut() bool {
	planes := l.planes()
	return len(planes) > 0 && !slices.ContainsFunc(planes, func(n NodeLook) bool { return !l.unreached(n) })
}

// unreached says that nothing answers to us on the port of Talos of a node that is Ready.
func (l ClusterLook) unreached(n NodeLook) bool {
	return n.Problem != "" && n.Talos == "" && !n.Unasked && !n.Foreign && l.lives(n.Server.Hostname())
}

func (l ClusterLook) planes() (all []NodeLook) {
	for _, n := range l.Nodes {
		if n.Server.Assignment.Role == fleet.ControlPlane {
			all = append(all, n)
		}
	}
	return all
}

func (l ClusterLook) trouble(check, why string, hint fleet.Advice) fleet.Fault {
	return fleet.Fault{Check: check, Reason: why, Hint: hint, Urgent: true}
}

// nodeTroubles are what a node says of itself.
func (l ClusterLook) nodeTroubles(n NodeLook) (all []fleet.Fault) {
	add := func(check, why string, hint fleet.Advice) {
		t := l.trouble(check, why, hint)
		t.Node, t.ServerID = n.Server.Hostname(), n.Server.ID
		all = append(all, t)
	}
	name, ask := n.Server.Name, func(what string) fleet.Advice {
		return fleet.Advicef("ask the node: %s", fleet.ExternalCommand("talosctl -n %s %s", n.Server.Address(), what))
	}

	switch {
	case n.Problem == "" || n.Unasked || l.unreached(n) && l.shutOut(): // it is well, nobody knows, or it is said of all
	case n.Server.IsLost():
		add(fleet.FaultTalos, "it was given up as lost", fleet.Advicef("give it a successor: %s. Without one: %s",
			fleet.Command("server replace", name, "--with="+fleet.NamePlaceholder, "--lost"), fleet.Command("server leave", name, "--lost")))
	case l.unreached(n):
		add(fleet.FaultTalos, n.Problem,
			fleet.Advicef("Kubernetes says that it is Ready: see whether a firewall closes its port 50000: %s", fleet.Command("server show", name)))
		all[0].Urgent = false
	case len(l.Nodes) > 1 && l.Kubernetes.Problem != "" && !slices.ContainsFunc(l.Nodes, func(n NodeLook) bool { return n.Problem == "" }): // all of it may be well
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("nothing of its cluster answers: see whether a firewall keeps the manager away from it, before you reboot a server: %s", fleet.Command("server show", name)))
	case n.Server.Provider == fleet.Manual:
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("look at the server's screen: %s", fleet.Command("server show", name)))
	default:
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("look at the server's screen, and reboot it by force: %s", fleet.Command("server reboot", name, "--hard")))
	}
	if len(all) > 0 && n.Server.Assignment.Role == fleet.Worker && l.unheard() { // control planes give workers the certificates with which they answer
		all[0].CausedBy = l.missing()
	}
	if n.Joining && !l.young(n) {
		add(fleet.FaultVote, "it joined etcd long ago and still has no vote: it is stuck, and no other can join", fleet.Advicef("have it join anew: %s", fleet.Command("server renew-etcd", name)))
	}
	for _, service := range n.Ailing {
		id, _, _ := strings.Cut(service, ":")
		add(fleet.FaultService+" "+id, "service "+service, ask("logs "+id))
		if id == "etcd" && l.unwritable() { // it waits for the others
			all[len(all)-1].CausedBy = l.missing()
		}
	}
	says := n.Says
	if n.Joining { // said already
		says = slices.DeleteFunc(slices.Clone(says), func(text string) bool { return strings.Contains(text, "etcd") })
	}
	if len(n.Ailing) == 0 && len(says) > 0 {
		add(fleet.FaultDiagnostic, strings.Join(says, "; "), ask("dmesg"))
	}
	if l.KubeNodeOf(n.Server.ID) == nil && l.Kubernetes.Problem == "" {
		add(fleet.FaultNode, "Kubernetes has no node of its name", // also after a restore of etcd: a kubelet registers only when it starts
			fleet.Advicef("have its kubelet register again: %s. If that does not help, %s", fleet.Command("node service", name, "restart", "kubelet"), ask("logs kubelet")))
	}
	return all
}

func (l ClusterLook) young(n NodeLook) bool { return etcd.StillJoins(n.Server, l.At) }

// Notes says what a person may want to know of nodes that are well.
func (l ClusterLook) Notes() (all []string) {
	for _, n := range l.Nodes {
		name := n.Server.Hostname()
		if n.Joining && l.young(n) {
			all = append(all, name+" is joining etcd: it has no vote yet, which takes up to a minute")
		}
		if n.Talos != "" && l.Talos != "" && n.Talos != l.Talos {
			all = append(all, fmt.Sprintf("%s runs Talos %s, the cluster %s", name, n.Talos, l.Talos))
		}
	}
	for _, n := range l.Kubernetes.Nodes {
		if n.Cordoned && n.HeldBy != "" {
			all = append(all, fmt.Sprintf("%s takes no new pods while an operation works on it (%s)", n.Name, fleet.Command("operation show", n.HeldBy)))
		} else if n.Cordoned {
			all = append(all, n.Name+" takes no new pods: it is cordoned ("+l.uncordon(n).Command+")")
		}
	}
	return all
}

// uncordon is how a node takes pods again.
func (l ClusterLook) uncordon(n KubeNode) fleet.Remedy {
	if i := slices.IndexFunc(l.Nodes, func(own NodeLook) bool { return own.Server.ID == n.Server }); i >= 0 {
		return fleet.Command("server uncordon", l.Nodes[i].Server.Name)
	}
	return fleet.ExternalCommand("kubectl uncordon %s", n.Name)
}

func (l ClusterLook) etcdTroubles() []fleet.Fault {
	one := func(why string, hint fleet.Advice) []fleet.Fault {
		t := l.trouble(fleet.FaultEtcd, why, hint)
		t.CausedBy = l.missing()
		return []fleet.Fault{t}
	}
	look := fleet.Advicef("see which member has what: %s", fleet.Command("etcd status", l.Cluster))
	switch h := l.Etcd(); {
	case h.Voters == 0 && (len(l.Nodes) == 0 || l.shutOut()):
		return nil // nothing runs yet, or we do not reach it, as other troubles say
	case h.Voters == 0:
		return one("no control plane told of members", look)
	case h.Split:
		return one("control planes list different members, it may be split; restore none of them before you know why", look)
	case h.Running < h.Quorum:
		return one(fmt.Sprintf("no quorum, %d of %d members run and %d are needed", h.Running, h.Voters, h.Quorum),
			fleet.Advicef("bring one back that is missing. If none comes back: %s", fleet.Command("cluster recover", l.Cluster)))
	case h.Running < h.Voters:
		return one(fmt.Sprintf("%d of %d members run", h.Running, h.Voters), look)
	}
	return nil
}

// unwritable says that etcd is not known to have its quorum.
func (l ClusterLook) unwritable() bool {
	h := l.Etcd()
	return h.Running < h.Quorum
}

// missing are the ids of the servers whose members of etcd do not run; of the control planes that do not answer, if nobody knows of members.
func (l ClusterLook) missing() (servers []string) {
	for _, m := range l.Members {
		if !m.Learner && !l.runs(m) {
			servers = append(servers, m.Server)
		}
	}
	if len(l.Members) == 0 {
		for _, n := range l.planes() {
			if n.Problem != "" {
				servers = append(servers, n.Server.ID)
			}
		}
	}
	return servers
}
