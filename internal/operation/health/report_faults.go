package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// EtcdHealth evaluates the reported etcd members. Zero voters means that no control plane reported any; the members known
// earlier may or may not be running.
func (r ClusterReport) EtcdHealth() etcd.Health {
	h := etcd.HealthOf(r.Members, r.isMemberRunning)
	if h.Running < h.Quorum && r.noControlPlaneAnswered() {
		return etcd.HealthOf(nil, r.isMemberRunning)
	}
	return h
}

// noControlPlaneAnswered reports whether all control planes were unreachable. They may be down, or we may be cut off from a
// healthy cluster.
func (r ClusterReport) noControlPlaneAnswered() bool {
	planes := r.controlPlanes()
	return len(planes) > 0 && !slices.ContainsFunc(planes, func(n operation.NodeReport) bool { return n.Problem == "" || n.Talos != "" }) &&
		!slices.ContainsFunc(r.Members, func(m etcd.Member) bool { return m.State != "" })
}

// isMemberRunning reports whether an etcd member runs as far as is known. A member whose Talos is unreachable counts as running
// if its node is Ready.
func (r ClusterReport) isMemberRunning(m etcd.Member) bool {
	return m.State == "Running" || m.State == "" && r.isNodeReady(m.Hostname)
}

// isNodeReady reports whether Kubernetes lists the node as Ready, or as lacking only a CNI.
// Kubernetes lists nodes only while etcd has a quorum.
func (r ClusterReport) isNodeReady(node string) bool {
	return r.Kubernetes.Problem == "" && slices.ContainsFunc(r.Kubernetes.Nodes, func(n KubeNode) bool {
		return n.Name == node && (n.Ready || n.AwaitsCNI())
	})
}

// KubeNodeOf returns the server's Kubernetes node, or nil if it has none.
func (r ClusterReport) KubeNodeOf(serverID string) *KubeNode {
	for i := range r.Kubernetes.Nodes {
		if n := &r.Kubernetes.Nodes[i]; n.ServerID == serverID {
			return n
		}
	}
	return nil
}

// Problems describes the faults in sentences, most urgent first: lost servers that run, etcd, the Kubernetes API, then each
// node. It is empty if everything queried answered and is healthy.
func (r ClusterReport) Problems() (all []string) {
	for _, fault := range r.Faults() {
		text := fault.String()
		if slices.Contains([]string{fleet.FaultVote, fleet.FaultReturned, fleet.FaultAddress}, fault.Check) {
			text += ". " + fleet.Capitalize(fault.Hint.Text)
		}
		all = append(all, text)
	}
	return all
}

// Faults returns the same problems as Problems, each with a hint.
func (r ClusterReport) Faults() []fleet.Fault {
	all := append(r.lostServerFaults(), r.etcdFaults()...)
	if r.Kubernetes.Problem != "" {
		fault := r.urgentFault(fleet.FaultAPI, r.Kubernetes.Problem, fleet.Advicef("check its control planes: %s", fleet.Command("etcd status", r.Cluster)))
		if r.lacksQuorum() { // with a quorum, the API should answer regardless
			fault.CausedBy = r.downVoterServerIDs()
		}
		all = append(all, fault)
	}
	if r.Kubernetes.EndpointProblem != "" {
		fault := r.urgentFault(fleet.FaultEndpoint, r.Kubernetes.EndpointProblem,
			fleet.Advicef("set another endpoint: %s", fleet.Command("cluster endpoint", r.Cluster, "https://HOST:6443")))
		if r.Kubernetes.endpointServerID != "" {
			fault.CausedBy = []string{r.Kubernetes.endpointServerID}
		}
		all = append(all, fault)
	}
	all = append(all, r.manifests.faults...)
	all = slices.Concat(all, r.addons.faults, r.workloads.faults)
	if r.areControlPlanesFirewalled() {
		fault := r.urgentFault(fleet.FaultTalos, "the Talos API (port 50000) is unreachable on the control planes, although Kubernetes responds",
			fleet.Advicef("check whether a firewall blocks the manager, then refresh: %s", fleet.Command("cluster health", r.Cluster)))
		fault.Urgent, fault.Detail.Code = false, fleet.Firewalled
		all = append(all, fault)
	}

	for _, n := range r.Nodes {
		all = append(all, r.nodeFaults(n)...)
	}
	for _, n := range r.Kubernetes.Nodes {
		if !n.Ready {
			fault := r.urgentFault(fleet.FaultNode, "Kubernetes reports it as not Ready: "+n.Reason, fleet.Advicef("check the node: %s", fleet.Command("cluster health", r.Cluster)))
			fault.Node, fault.ServerID = n.Name, n.ServerID
			if n.AwaitsCNI() {
				fault.Detail.Code, fault.Hint = fleet.NoCNI, operation.InstallCNIHint(r.Cluster)
			}
			all = append(all, fault)
		}
	}
	if !r.acceptsPods() { // otherwise they are warnings
		all = append(all, r.uninitializedFaults()...)
	}
	return all
}

// areControlPlanesFirewalled reports whether isFirewalled holds for every control plane.
func (r ClusterReport) areControlPlanesFirewalled() bool {
	planes := r.controlPlanes()
	return len(planes) > 0 && !slices.ContainsFunc(planes, func(n operation.NodeReport) bool { return !r.isFirewalled(n) })
}

// isFirewalled reports whether the node is Ready in Kubernetes while its Talos port does not answer us.
func (r ClusterReport) isFirewalled(n operation.NodeReport) bool {
	return n.Problem != "" && n.Talos == "" && !n.Skipped && !n.OtherCluster && r.isNodeReady(n.Server.Hostname())
}

func (r ClusterReport) controlPlanes() []operation.NodeReport {
	return lists.Filter(r.Nodes, func(n operation.NodeReport) bool {
		return n.Server.Assignment.Role == fleet.ControlPlane
	})
}

func (r ClusterReport) urgentFault(check, why string, hint fleet.Advice) fleet.Fault {
	return fleet.Fault{Check: check, Reason: why, Hint: hint, Urgent: true}
}

func (r ClusterReport) nodeFaults(n operation.NodeReport) (all []fleet.Fault) {
	add := func(check, why string, hint fleet.Advice) {
		fault := r.urgentFault(check, why, hint)
		fault.Node, fault.ServerID = n.Server.Hostname(), n.Server.ID
		all = append(all, fault)
	}
	name, talosctlHint := n.Server.Ref(), func(what string) fleet.Advice {
		return fleet.Advicef("check the node: %s", fleet.ExternalCommand("talosctl -n %s %s", n.Server.Address(), what))
	}

	switch {
	case n.Problem == "" || n.Skipped || r.isFirewalled(n) && r.areControlPlanesFirewalled(): // healthy, unknown, or reported for the whole cluster
	case n.Server.IsLost():
		add(fleet.FaultTalos, "it was declared lost", fleet.Advicef("replace it: %s. Or remove it: %s",
			fleet.Command("server replace", name, "--with="+fleet.NamePlaceholder, "--lost"), fleet.Command("server leave", name, "--lost")))
	case r.isFirewalled(n):
		add(fleet.FaultTalos, n.Problem,
			fleet.Advicef("Kubernetes reports it as Ready: check whether a firewall blocks port 50000: %s", fleet.Command("server show", name)))
		all[0].Urgent, all[0].Detail.Code = false, fleet.Firewalled
	case len(r.Nodes) > 1 && r.Kubernetes.Problem != "" && !slices.ContainsFunc(r.Nodes, func(n operation.NodeReport) bool { return n.Problem == "" }): // the cluster may be healthy
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("its whole cluster is unreachable: before you reboot a server, check whether a firewall blocks the manager: %s", fleet.Command("server show", name)))
		all[0].Detail.Code = fleet.CutOff
	case n.Server.Provider == fleet.Manual:
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("check the server's screen: %s", fleet.Command("server show", name)))
	default:
		add(fleet.FaultTalos, n.Problem, fleet.Advicef("check the server's screen, and force a reboot: %s", fleet.Command("server reboot", name, "--hard")))
	}
	if len(all) > 0 && n.OtherCluster {
		all[0].Detail.Code = fleet.OtherCluster
	}
	if len(all) > 0 && n.Server.Assignment.Role == fleet.Worker && r.noControlPlaneAnswered() { // workers get their API certificates from the control planes
		all[0].CausedBy = r.downVoterServerIDs()
	}
	if n.Joining && !r.joinedRecently(n) {
		add(fleet.FaultVote, "it is stuck as an etcd learner, which blocks other members from joining", fleet.Advicef("rejoin it: %s", fleet.Command("server renew-etcd", name)))
	}
	for _, service := range n.UnhealthyServices {
		id, state, _ := strings.Cut(service, ": ")
		add(fleet.FaultService+" "+id, "service "+service, talosctlHint("logs "+id))
		all[len(all)-1].Detail = fleet.FaultDetail{Code: fleet.ServiceDown, Name: id, Text: state}
		if id == "etcd" && r.lacksQuorum() { // etcd is waiting for the other members
			all[len(all)-1].CausedBy = r.downVoterServerIDs()
		}
	}
	diagnostics := n.Diagnostics
	if n.Joining { // already reported
		diagnostics = slices.DeleteFunc(slices.Clone(diagnostics), func(text string) bool { return strings.Contains(text, "etcd") })
	}
	if node := r.KubeNodeOf(n.Server.ID); node != nil && node.AwaitsCNI() { // also reported
		diagnostics = slices.DeleteFunc(slices.Clone(diagnostics), func(text string) bool { return strings.HasPrefix(text, "nodeReady:") })
	}
	if len(n.UnhealthyServices) == 0 && len(diagnostics) > 0 {
		add(fleet.FaultDiagnostic, strings.Join(diagnostics, "; "), talosctlHint("dmesg"))
	}
	if r.KubeNodeOf(n.Server.ID) == nil && r.Kubernetes.Problem == "" {
		add(fleet.FaultNode, "Kubernetes has no node with its name", // also after an etcd restore: a kubelet registers only at startup
			fleet.Advicef("make its kubelet register again: %s. If that does not help, %s", fleet.Command("node service", name, "restart", "kubelet"), talosctlHint("logs kubelet")))
		all[len(all)-1].Detail.Code = fleet.NotRegistered
	}
	return all
}

func (r ClusterReport) joinedRecently(n operation.NodeReport) bool {
	return etcd.MayBeJoining(n.Server, r.At)
}

// Notes returns remarks on healthy nodes, such as a cordon or a differing Talos version.
func (r ClusterReport) Notes() (all []string) {
	for _, n := range r.Nodes {
		name := n.Server.Hostname()
		if n.Joining && r.joinedRecently(n) {
			all = append(all, name+" is joining etcd as a learner, which takes up to a minute")
		}
		if n.Talos != "" && r.Talos != "" && n.Talos != r.Talos {
			all = append(all, fmt.Sprintf("%s runs Talos %s, but the cluster version is %s", name, n.Talos, r.Talos))
		}
	}
	for _, n := range r.Kubernetes.Nodes {
		if n.Ready && n.ServerID == "" {
			all = append(all, n.Name+" matches no installed server. To adopt it: "+fleet.AdoptAdvice(r.Cluster).Text)
		}
		if n.hasWrongProviderID {
			all = append(all, fmt.Sprintf("%s has the provider ID of another server, which breaks load balancers (%s, then %s)",
				n.Name, fleet.ExternalCommand("kubectl delete node %s", n.Name),
				fleet.Command("server reboot", n.ServerID, "--pods=stop")))
		}
		if n.Cordoned && n.CordonedByOperation != "" {
			all = append(all, fmt.Sprintf("%s is cordoned by an operation (%s)", n.Name, fleet.Command("operation show", n.CordonedByOperation)))
		} else if n.Cordoned {
			all = append(all, n.Name+" is cordoned and accepts no new pods ("+r.uncordonCommand(n).Command+")")
		}
	}
	return all
}

func (r ClusterReport) uncordonCommand(n KubeNode) fleet.Remedy {
	if i := slices.IndexFunc(r.Nodes, func(node operation.NodeReport) bool { return node.Server.ID == n.ServerID }); i >= 0 {
		return fleet.Command("server uncordon", r.Nodes[i].Server.Ref())
	}
	return fleet.ExternalCommand("kubectl uncordon %s", n.Name)
}

func (r ClusterReport) etcdFaults() []fleet.Fault {
	newFault := func(why string, hint fleet.Advice) []fleet.Fault {
		fault := r.urgentFault(fleet.FaultEtcd, why, hint)
		fault.CausedBy = r.downVoterServerIDs()
		return []fleet.Fault{fault}
	}
	statusHint := fleet.Advicef("check the members: %s", fleet.Command("etcd status", r.Cluster))
	switch h := r.EtcdHealth(); {
	case h.Voters == 0 && (len(r.Nodes) == 0 || r.areControlPlanesFirewalled()):
		return nil // nothing runs yet, or other faults report it as unreachable
	case h.Voters == 0:
		return newFault("no control plane listed the members", statusHint)
	case h.Split:
		return newFault("control planes list different members, so it may be split; find the cause before you restore any of them", statusHint)
	case h.Running < h.Quorum:
		all := newFault(fmt.Sprintf("no quorum, %d of %d members are running and %d are needed", h.Running, h.Voters, h.Quorum),
			fleet.Advicef("bring back a missing member. If none comes back: %s", fleet.Command("cluster recover", r.Cluster)))
		all[0].Detail.Code = fleet.NoQuorum
		return all
	case h.Running < h.Voters:
		return newFault(fmt.Sprintf("%d of %d members are running", h.Running, h.Voters), statusHint)
	}
	return nil
}

// lacksQuorum reports whether fewer etcd members are known to run than the quorum needs.
func (r ClusterReport) lacksQuorum() bool {
	h := r.EtcdHealth()
	return h.Running < h.Quorum
}

// downVoterServerIDs returns the servers whose etcd voters do not run or, if no members are known, the unreachable control planes.
func (r ClusterReport) downVoterServerIDs() (servers []string) {
	for _, m := range r.Members {
		if !m.Learner && !r.isMemberRunning(m) {
			servers = append(servers, m.ServerID)
		}
	}
	if len(r.Members) == 0 {
		for _, n := range r.controlPlanes() {
			if n.Problem != "" {
				servers = append(servers, n.Server.ID)
			}
		}
	}
	return servers
}
