package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A node that was given up as lost keeps its disks. A control plane still has the old etcd on them, and two such servers form
// its quorum. Any lost node takes over its successor's Kubernetes node if both have the same name.

// CheckBootFromDisk refuses to boot the old system of a lost server if that would harm its cluster.
func (r *Runner) CheckBootFromDisk(ctx context.Context, s fleet.Server) error {
	harm, err := r.DescribeLostServerRisk(ctx, s)
	if err != nil || harm == "" {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s was declared lost and must not boot from its disks: %s", s.Name, harm).
		WithCause(fleet.Cause{Code: fleet.CodeLost}).
		WithHint("to inspect its disks: %s. To reuse it: %s", fleet.Command("server rescue", s.Ref()), reuseHint(s))
}

// DescribeLostServerRisk describes the harm that a lost server would do to its cluster by running again, or returns "".
func (r *Runner) DescribeLostServerRisk(ctx context.Context, s fleet.Server) (string, error) {
	if !s.IsLost() {
		return "", nil
	}
	name := "its old cluster"
	var nodes []fleet.Server
	if s.Lost.ClusterID != "" {
		cluster, err := r.Store.Cluster(ctx, s.Lost.ClusterID)
		if fleet.KindOf(err) == fleet.NotFound {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		name = "cluster " + cluster.Name
		if nodes, err = r.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, IncludeMissing: true, WithoutFacts: true}); err != nil {
			return "", err
		}
	}

	var harms []string
	if s.Lost.Role == fleet.ControlPlane {
		harms = append(harms, "it has the old etcd data of "+name+", which could split it")
	}
	if i := slices.IndexFunc(nodes, func(n fleet.Server) bool { return n.ID != s.ID && n.Hostname() == s.Lost.Hostname }); i >= 0 {
		harms = append(harms, fmt.Sprintf("it takes the node name %s from server %s", s.Lost.Hostname, nodes[i].Name))
	}
	return strings.Join(harms, "; "), nil
}

// reuseHint explains how to make a lost server a node again.
func reuseHint(s fleet.Server) fleet.Advice {
	install := fleet.Command("server install", s.Ref())
	assign := fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder)
	switch {
	case s.IsNode():
		return fleet.Advicef("%s, then %s, then %s", fleet.Command("server leave", s.Ref(), "--lost"), assign, install)
	case !s.Assignment.Assigned():
		return fleet.Advicef("%s, then %s", assign, install)
	}
	return fleet.Advicef("%s", install)
}

// SwitchOffHint tells the user how to power off a lost server.
func SwitchOffHint(s fleet.Server) fleet.Advice {
	if s.Provider == fleet.Manual {
		return fleet.Advicef("power it off manually, and keep it off until its disks are wiped")
	}
	return fleet.Advicef("power it off: %s", fleet.Command("server power", s.Ref(), "off"))
}

// LostServer is a server that a cluster has given up as lost.
type LostServer struct {
	fleet.Server
	Harm     string // see DescribeLostServerRisk
	Returned bool   // it is harmful and answers with the cluster's certificates
}

// LostServers lists a cluster's lost servers, and probes the harmful ones to see whether they are running.
func (r *Runner) LostServers(ctx context.Context, cluster fleet.Cluster) ([]LostServer, error) {
	ctx = rights.Unscoped(ctx) // they have left the cluster, but can still harm it
	servers, err := r.Store.Servers(ctx, store.ServerFilter{LostFrom: cluster.ID, IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	all := make([]LostServer, len(servers))
	for i, s := range servers {
		all[i].Server = s
		if all[i].Harm, err = r.DescribeLostServerRisk(ctx, s); err != nil {
			return nil, err
		}
	}

	ForEachParallel(len(all), func(i int) {
		s := &all[i]
		s.Returned = s.Harm != "" && s.State != fleet.Installing && r.answersAsClusterNode(ctx, cluster, s.Server)
	})
	return all, nil
}

// answersAsClusterNode reports whether the server runs Talos with the cluster's certificates. Its address may now belong to its
// successor, so a machine with another UUID does not count.
func (r *Runner) answersAsClusterNode(ctx context.Context, cluster fleet.Cluster, s fleet.Server) bool {
	if s.Address() == "" || !r.Prober.Talos(ctx, s).Configured {
		return false
	}
	node, err := r.ConnectWith(ctx, &cluster, s)
	if err != nil {
		return false
	}
	defer node.Close()

	var identity talos.Identity
	err = r.Prober.Query(ctx, func(ctx context.Context) error {
		if _, err := node.Version(ctx); err != nil {
			return err
		}
		identity, _ = node.Identity(ctx) // an unidentified machine counts as the lost one
		return nil
	})
	known := slices.DeleteFunc([]string{s.LastNodeUUID, s.NodeUUID()}, func(uuid string) bool { return uuid == "" })
	return err == nil && (identity.UUID == "" || len(known) == 0 || slices.Contains(known, identity.UUID))
}

// CheckSafeToJoinEtcd refuses to let a control plane join etcd while a lost control plane runs. Talos joins whichever etcd
// answers, which may be the old one.
func (r *Runner) CheckSafeToJoinEtcd(ctx context.Context, cluster fleet.Cluster, joiner fleet.Server) error {
	all, err := r.LostServers(ctx, cluster)
	if err != nil {
		return err
	}
	for _, s := range all {
		if !s.Returned || s.Lost.Role != fleet.ControlPlane || s.ID == joiner.ID {
			continue
		}
		view, err := r.cachedEtcdView(ctx, Request{Server: joiner, Cluster: cluster})
		if err != nil {
			return err
		}
		if view.IsConfirmedMember(s.Server) {
			continue
		}
		return fleet.Errorf(fleet.Refused, "server %s was declared lost but is running again: %s could join its old etcd", s.Name, joiner.Name).
			WithCause(fleet.Cause{Code: fleet.CodeLost, Servers: []string{s.Name}}).WithHint("%s", SwitchOffHint(s.Server))
	}
	return nil
}
