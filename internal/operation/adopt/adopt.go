// Package adopt brings running Talos nodes under management without reinstalling them. It finds the nodes, verifies
// that each is the server in the records, and reads their machine configs. Package takeover turns those into records.
//
// Adoption runs within the request, not as a durable operation. It neither changes a node's machine config nor
// reboots it.
package adopt

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
)

// Adopter adopts nodes and whole clusters.
type Adopter struct {
	*operation.Runner
	manager *manage.Manager
}

// New returns an Adopter that reaches nodes through runner, and writes records through m.
func New(runner *operation.Runner, m *manage.Manager) *Adopter {
	return &Adopter{Runner: runner, manager: m}
}

// Adopt takes over a server that already runs Talos. The server must be assigned to a cluster whose secrets were imported, and
// must answer with that cluster's certificates as the assigned node. The machine is not changed.
func (ad *Adopter) Adopt(ctx context.Context, actor, ref string) (fleet.Server, error) {
	s, err := ad.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	if err := checkAdoptable(s); err != nil {
		return s, err
	}

	cluster, err := ad.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return s, err
	}
	node, err := ad.verifyAssignedNode(ctx, &cluster, s)
	if err != nil {
		return s, err
	}

	if err := ad.RecordNodeUUID(ctx, s, node.UUID); err != nil {
		return s, err
	}
	ad.recordFacts(ctx, &s)
	if s.Assignment.Role == fleet.ControlPlane {
		if err := ad.adoptEtcd(ctx, cluster, s); err != nil {
			return s, err
		}
	}

	s.Assignment.Hostname = cmp.Or(node.Hostname, s.Hostname()) // the node keeps its name even if the server is renamed

	if s.Assignment.InstallDisk == "" && len(s.Facts.Disks) > 1 { // an install could not tell which it is
		s.Assignment.InstallDisk = systemDisk(s.Facts)
	}
	if _, err := ad.Store.Assign(ctx, s.ID, s.Assignment); err != nil {
		return s, err
	}

	if err := ad.Store.SetTakenOver(ctx, s.ID); err != nil {
		return s, err
	}

	err = ad.keepForeignRules(ctx, s)
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // a cluster is also adopted while its API is down
		ad.Log.Warn("the node may lose labels and taints from another manager's rules", "server", s.Name, "error", err)
	}

	state := fleet.Configured
	if why, err := ad.NotReadyReason(ctx, s); err == nil && why == "" {
		state = fleet.Ready
	}
	if err := ad.SetServerState(ctx, s, state); err != nil {
		return s, err
	}
	s.State = state
	return s, ad.Audit(ctx, actor, "server.adopt", "server", s.ID, s.Name+" runs Talos "+node.Talos+" as "+string(s.Assignment.Role)+" in "+cluster.Name+" and was adopted")
}

// keepForeignRules keeps the labels and taints of another manager's rules, which would count as those of deleted rules.
func (ad *Adopter) keepForeignRules(ctx context.Context, s fleet.Server) error {
	rules, err := ad.Store.NodeRules(ctx, s)
	if err != nil {
		return err
	}
	queryCtx, cancel := ad.Prober.WithTimeout(ctx, probe.Query)
	defer cancel()
	k, err := ad.Kubernetes(queryCtx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	defer k.Close()
	n, err := k.Node(queryCtx, s.Hostname())
	if err != nil {
		return err
	}
	labels, taints := fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), rules)
	return ad.Prober.Write(ctx, func(ctx context.Context) error { return k.DisownExcept(ctx, n.Name, labels, taints) })
}

// recordFacts reads the hardware of a server from its node, unless it is known. Variables such as ${mac} need it. Failures are
// tolerated, because Talos before 1.8 does not report it.
func (ad *Adopter) recordFacts(ctx context.Context, s *fleet.Server) {
	if !s.Facts.At.IsZero() {
		return
	}
	node, err := ad.Connect(ctx, *s)
	if err != nil {
		return
	}
	defer node.Close()

	facts, err := node.Facts(ctx)
	if err != nil {
		return
	}
	facts.At = ad.Now()
	if err := ad.Store.SetFacts(ctx, s.ID, facts); err != nil {
		ad.Log.Warn("cannot save the hardware of an adopted server", "server", s.ID, "error", err)
		return
	}
	s.Facts = facts
}

func checkAdoptable(s fleet.Server) error {
	switch {
	case !s.Assignment.Assigned():
		return fleet.Errorf(fleet.Invalid, "server %s is not assigned to a cluster", s.Name).
			WithHint("%s; that cluster must have the secrets that the node uses", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
	case s.IsNode():
		return fleet.Errorf(fleet.Conflict, "server %s is already a node of its cluster", s.Name).WithHint("there is nothing to adopt")
	case s.State == fleet.Installing:
		return fleet.Errorf(fleet.Conflict, "server %s is being installed", s.Name).WithHint("wait, or cancel its operation")
	case s.Address() == "":
		return fleet.Errorf(fleet.Refused, "server %s has no address", s.Name).WithHint("order one for it at Hetzner, then %s", fleet.Command("server sync", ""))
	}
	return nil
}

// verifyAssignedNode checks that the machine at the server's address is the node that the records describe.
func (ad *Adopter) verifyAssignedNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (operation.RunningNode, error) {
	n, err := ad.IdentifyNode(ctx, cluster, s)
	if err != nil {
		return n, fleet.Errorf(fleet.KindOf(err), "server %s is unreachable with the certificates of cluster %s: %w", s.Name, cluster.Name, err).
			WithHint("check that it is in that cluster, the secrets were imported, and port 50000 is open. Or install it: %s", fleet.Command("server install", s.Ref()))
	}
	install, err := ad.FindUnjoinedInstall(ctx, s)
	if err != nil {
		return n, err
	}
	if install != "" {
		return n, fleet.Errorf(fleet.Refused, "server %s is not a node: its install stopped before it joined cluster %s", s.Name, cluster.Name).
			WithHint("continue that install: %s", fleet.Command("operation retry", install))
	}
	return n, checkMatchesAssignment(s, n)
}

func checkMatchesAssignment(s fleet.Server, n operation.RunningNode) error {
	if err := operation.CheckSerial(s, n.Serial); err != nil {
		return err
	}
	switch {
	case s.NodeUUID() != "" && n.UUID != s.NodeUUID():
		return fleet.Errorf(fleet.Refused, "the node at %s has UUID %s, but server %s has %s: it is a different machine", s.Address(), n.UUID, s.Name, s.NodeUUID()).
			WithHint("check at Hetzner which server has this address")
	case n.Role != s.Assignment.Role:
		return fleet.Errorf(fleet.Refused, "server %s runs as %s but is assigned as %s", s.Name, n.Role, s.Assignment.Role).
			WithHint("%s", fleet.Command("server assign", s.Ref(), "--role", string(n.Role)))
	case s.Assignment.Hostname != "" && n.Hostname != s.Hostname(): // a default name yields to the node's own
		return fleet.Errorf(fleet.Refused, "server %s runs as node %s but is assigned as %s", s.Name, n.Hostname, s.Hostname()).
			WithHint("%s", fleet.Command("server assign", s.Ref(), "--hostname", n.Hostname))
	}
	return checkSameNodeName(n.Hostname, n.KubernetesName)
}

// checkSameNodeName refuses a node whose Kubernetes name differs from its hostname, because the records have one name for both.
func checkSameNodeName(hostname, kubernetesName string) error {
	if kubernetesName == "" || kubernetesName == hostname {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "node %s is named %s in Kubernetes, so the manager could not find or drain it", hostname, kubernetesName).
		WithHint("drain the node, remove registerWithFQDN and the kubelet's hostname-override from its machine config, and use a lowercase hostname. "+
			"If it rejoins under a new name, delete the old node: %s", fleet.ExternalCommand("kubectl delete node %s", kubernetesName))
}

// adoptEtcd marks the cluster as bootstrapped if the control plane has etcd data, so that it is never bootstrapped again.
func (ad *Adopter) adoptEtcd(ctx context.Context, cluster fleet.Cluster, s fleet.Server) error {
	state, err := ad.Etcd.Service(ctx, &cluster, s)
	if err != nil || !state.HasData || !cluster.BootstrappedAt.IsZero() {
		return err
	}
	if _, err := ad.Store.ClaimBootstrap(ctx, cluster.ID, s.ID); err != nil {
		return err
	}
	return ad.Store.MarkBootstrapped(ctx, cluster.ID, ad.Now())
}
