package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// CheckNotMember returns an error if s is a member of the cluster's etcd, or if no other control plane can rule that out.
func (c *Client) CheckNotMember(ctx context.Context, cluster fleet.Cluster, s fleet.Server) error {
	// A server whose install is unfinished or has stopped may be a member too, so all candidates are tried.
	planes, err := c.PossibleMembers(ctx, cluster)
	if err != nil {
		return err
	}

	planes = slices.DeleteFunc(planes, func(p fleet.Server) bool { return p.ID == s.ID })
	if len(planes) == 0 {
		return fleet.Errorf(fleet.Refused, "cluster %s has no control plane other than %s: its etcd would be lost", cluster.Name, s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
			WithHint("if it is already lost, restore a backup: %s",
				fleet.Command("cluster recover", cluster.Name, "--identity", "FILE", "--with", s.Ref()))
	}

	var unreachable []string
	for _, plane := range planes {
		members, err := c.fetchMembers(ctx, &cluster, plane)
		if err != nil {
			unreachable = append(unreachable, plane.Name)
			continue // the next one may answer
		}
		for _, m := range members {
			if m.Hostname == s.Hostname() {
				return c.stillMemberError(ctx, cluster, s, plane, m.ID)
			}
			if s.HasAddress(m.Address) {
				return addressTakenError(cluster, s, m)
			}
		}
		return nil
	}

	return fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s reports whether %s is an etcd member", cluster.Name, s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane, Servers: unreachable}).
		WithHint("repair one of its control planes first: %s", fleet.Command("cluster health", cluster.Name))
}

// stillMemberError returns the refusal to wipe an etcd member, with a hint on how to remove it. A running member must leave by itself.
func (c *Client) stillMemberError(ctx context.Context, cluster fleet.Cluster, s, plane fleet.Server, memberID uint64) error {
	hint := removeMemberHint(cluster, memberID)
	if service, err := c.Service(ctx, &cluster, s); err == nil && service.State == "Running" {
		hint = fleet.Advicef("it is running, so make it leave first: %s", fleet.ExternalCommand("talosctl -n %s reset --graceful --reboot", s.Address()))
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s still has %s as a member (%x): without it, the cluster is closer to losing quorum", cluster.Name, s.Hostname(), memberID).
		WithCause(fleet.Cause{Code: fleet.CodeEtcdMember, Servers: []string{plane.Name}}).WithHint("%s; then retry the operation", hint)
}

// addressTakenError refuses a control plane that got the address of a deleted one. etcd rejects a second member with that peer URL.
func addressTakenError(cluster fleet.Cluster, s fleet.Server, m talos.EtcdMember) error {
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s still has the member %s at %s, which is now the address of %s",
		cluster.Name, m.Hostname, m.Address, s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeEtcdMember}).WithHint("%s; then retry the operation", removeMemberHint(cluster, m.ID))
}

func removeMemberHint(cluster fleet.Cluster, memberID uint64) fleet.Advice {
	return fleet.Advicef("remove the member first: %s", fleet.Command("etcd remove", cluster.Name, strconv.FormatUint(memberID, 16)))
}

func (c *Client) fetchMembers(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (members []talos.EtcdMember, err error) {
	node, err := c.Connect(ctx, cluster, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = c.Timeouts.Query(ctx, func(ctx context.Context) error {
		members, err = node.EtcdMembers(ctx)
		return err
	})
	return members, err
}

// WithMemberNode connects to the member's node and calls do within probe.Write.
func (c *Client) WithMemberNode(ctx context.Context, cluster *fleet.Cluster, m Member, do func(context.Context, *talos.Node) error) error {
	s, err := c.ServerOf(ctx, m)
	if err != nil {
		return err
	}
	node, err := c.Connect(ctx, cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := c.Timeouts.WithTimeout(ctx, probe.Write)
	defer cancel()
	return do(ctx, node)
}

// ServerOf returns the member's server, or a stand-in with the member's address if it has no record. That address may be private.
func (c *Client) ServerOf(ctx context.Context, m Member) (fleet.Server, error) {
	if m.ServerID == "" {
		return m.standIn(), nil
	}
	return c.Store.Server(ctx, m.ServerID)
}

// RemoveMemberUnchecked has the leader remove a member. The caller must have checked that this is safe.
func (c *Client) RemoveMemberUnchecked(ctx context.Context, cluster *fleet.Cluster, view View, memberID uint64) error {
	i := slices.IndexFunc(view.Members, func(m Member) bool { return m.Leader && m.ID != memberID })
	if i < 0 {
		return fleet.Errorf(fleet.Unavailable, "etcd of cluster %s has no leader, and cannot remove a member", cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s", fleet.Command("etcd status", cluster.Name))
	}
	err := c.WithMemberNode(ctx, cluster, view.Members[i], func(ctx context.Context, n *talos.Node) error { return n.RemoveEtcdMember(ctx, memberID) })
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // not found means that it was already removed
		return err
	}
	view.Members = slices.DeleteFunc(slices.Clone(view.Members), func(m Member) bool { return m.ID == memberID })
	return c.RecordMembers(ctx, cluster.ID, view)
}

// RecordMembers stores the members after an operation has changed them. If the quorum is lost before the next health check, this
// record is all that is known of them.
func (c *Client) RecordMembers(ctx context.Context, clusterID string, view View) error {
	cluster, err := c.Store.Cluster(ctx, clusterID)
	if err != nil {
		return err
	}
	cluster.Health.Members = view.Records()
	return c.Store.SetClusterHealth(ctx, clusterID, cluster.Health)
}

// MaybeAliveReason explains why a member that does not answer may still be alive, or returns "" if it is dead. The manager
// itself may be cut off from it.
func (c *Client) MaybeAliveReason(ctx context.Context, cluster fleet.Cluster, m Member) (string, error) {
	if m.ServerID != "" {
		s, err := c.Store.Server(ctx, m.ServerID)
		if err != nil {
			return "", err
		}
		service, err := c.Service(ctx, &cluster, s)
		switch {
		case service.State != "" && service.IsDown(): // regardless of its data
			return "", nil
		case errors.Is(err, talos.ErrEtcdNotStarted):
			return "its node has not started it yet", nil
		case err == nil && service.State == "Running":
			return "its node reports it as running", nil
		case err == nil && !service.IsDown():
			return fmt.Sprintf("its node is starting it (%s)", service.State), nil
		case err == nil:
			return "", nil
		}
	}
	if m.Hostname == "" {
		return "", nil
	}

	k, err := c.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	node, err := k.Node(ctx, m.Hostname)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return "", nil
	case err == nil && node.Ready:
		return "Kubernetes reports its node as Ready. A power loss takes a minute to show: try again then", nil
	}
	return "", err
}
