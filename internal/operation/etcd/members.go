package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// CheckNotMember returns an error if s is a member of the cluster's etcd, or if no other control plane can rule that out.
func (c *Client) CheckNotMember(ctx context.Context, cluster fleet.Cluster, s fleet.Server) error {
	// One whose install has not ended, or stopped, may be a member as well: what counts is who answers.
	planes, err := c.Candidates(ctx, cluster)
	if err != nil {
		return err
	}

	planes = slices.DeleteFunc(planes, func(p fleet.Server) bool { return p.ID == s.ID })
	if len(planes) == 0 {
		return fleet.Errorf(fleet.Refused, "cluster %s has no other control plane than %s: its etcd would be lost", cluster.Name, s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
			WithHint("if it is lost already, create a new cluster: %s. A cluster is bootstrapped only once", fleet.Command("cluster create", fleet.NamePlaceholder))
	}

	var silent []string
	for _, plane := range planes {
		members, err := c.members(ctx, &cluster, plane)
		if err != nil {
			silent = append(silent, plane.Name)
			continue // the next may answer
		}
		for _, m := range members {
			if m.Hostname == s.Hostname() {
				return c.stillMember(ctx, cluster, s, plane, m.ID)
			}
		}
		return nil
	}

	return fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s says whether its etcd counts %s as a member", cluster.Name, s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane, Servers: silent}).
		WithHint("repair one of its control planes first: %s", fleet.Command("cluster health", cluster.Name))
}

// stillMember refuses to wipe a member of etcd, and says how it leaves: one that runs does so by itself.
func (c *Client) stillMember(ctx context.Context, cluster fleet.Cluster, s, plane fleet.Server, id uint64) error {
	leave := fleet.Advicef("remove the member first: %s", fleet.Command("etcd remove", cluster.Name, strconv.FormatUint(id, 16)))
	if service, err := c.Service(ctx, &cluster, s); err == nil && service.State == "Running" {
		leave = fleet.Advicef("it runs, so have it leave first: %s", fleet.ExternalCommand("talosctl -n %s reset --graceful --reboot", s.Address()))
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s still has %s as a member (%x): without it, the cluster is closer to losing its quorum", cluster.Name, s.Hostname(), id).
		WithCause(fleet.Cause{Code: fleet.CodeEtcdMember, Servers: []string{plane.Name}}).WithHint("%s; then retry the operation", leave)
}

func (c *Client) members(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (members []talos.Member, err error) {
	node, err := c.Node(ctx, cluster, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		members, err = node.Members(ctx)
		return err
	})
	return members, err
}

// memberTime is how long a call may take that changes etcd: its members have to agree.
const memberTime = 8 * time.Second

// AtMember does something with the node of a member of etcd.
func (c *Client) AtMember(ctx context.Context, cluster *fleet.Cluster, m Member, do func(context.Context, *talos.Node) error) error {
	s, err := c.ServerOf(ctx, m)
	if err != nil {
		return err
	}
	node, err := c.Node(ctx, cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, memberTime)
	defer cancel()
	return do(ctx, node)
}

// ServerOf is the server of a member of etcd. Members know each other by addresses that may be private.
func (c *Client) ServerOf(ctx context.Context, m Member) (fleet.Server, error) {
	if m.Server == "" {
		return fleet.Server{Name: m.Hostname, IPv4: m.Address}, nil
	}
	return c.Store.Server(ctx, m.Server)
}

// TakeOutMember has the leader of etcd take a member out. Whether that may be is for the caller to know.
func (c *Client) TakeOutMember(ctx context.Context, cluster *fleet.Cluster, look Look, id uint64) error {
	i := slices.IndexFunc(look.Members, func(m Member) bool { return m.Leader && m.ID != id })
	if i < 0 {
		return fleet.Errorf(fleet.Unavailable, "etcd of cluster %s has no leader to take a member out", cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at it: %s", fleet.Command("etcd status", cluster.Name))
	}
	err := c.AtMember(ctx, cluster, look.Members[i], func(ctx context.Context, n *talos.Node) error { return n.RemoveMember(ctx, id) })
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // else somebody was faster
		return err
	}
	look.Members = slices.DeleteFunc(slices.Clone(look.Members), func(m Member) bool { return m.ID == id })
	return c.NoteMembers(ctx, cluster.ID, look)
}

// NoteMembers records the members of etcd after an operation has changed them. If the quorum is lost before the next look at the cluster,
// this record is all that is known of them.
func (c *Client) NoteMembers(ctx context.Context, clusterID string, look Look) error {
	cluster, err := c.Store.Cluster(ctx, clusterID)
	if err != nil {
		return err
	}
	cluster.Health.Members = look.Records()
	return c.Store.SetClusterHealth(ctx, clusterID, cluster.Health)
}

// Lives says why a member that does not answer may be alive all the same, "" if it is dead: this program may be the one that is cut off.
func (c *Client) Lives(ctx context.Context, cluster fleet.Cluster, m Member) (string, error) {
	if m.Server != "" {
		s, err := c.Store.Server(ctx, m.Server)
		if err != nil {
			return "", err
		}
		service, err := c.Service(ctx, &cluster, s)
		switch {
		case service.State != "" && service.Down(): // whatever became of its data
			return "", nil
		case errors.Is(err, talos.ErrNoEtcd):
			return "its node has yet to start it", nil
		case err == nil && service.State == "Running":
			return "its node says that it runs", nil
		case err == nil && !service.Down():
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
		return "Kubernetes says that its node is Ready. After a power cut it takes a minute to notice: try again then", nil
	}
	return "", err
}
