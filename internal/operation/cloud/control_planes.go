package cloud

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// controlPlanes counts a cluster's control planes by their progress.
type controlPlanes struct {
	assigned []fleet.Server
	created  int // the server exists, and is not assigned yet
	ordering int // no server yet
	failed   int // no server, and the order has failed
}

func (c controlPlanes) existing() int { return len(c.assigned) + c.created }

func (c controlPlanes) expected() int { return c.existing() + c.ordering }

// countControlPlanes counts among servers, or among the saved servers if that is nil.
func (o *Operations) countControlPlanes(ctx context.Context, clusterID string, servers []fleet.Server) (c controlPlanes, err error) {
	orders, err := o.unfinishedOrders(ctx, clusterID) // first, or an order that joins meanwhile is in neither list
	if err == nil && servers == nil {
		servers, err = o.Store.Servers(ctx, store.ServerFilter{ClusterID: clusterID, WithoutFacts: true})
	}

	var members []string
	for _, s := range servers {
		if a := s.Assignment; a.ClusterID == clusterID && !a.Draft && s.MissingAt.IsZero() {
			members = append(members, s.ID)
			if a.Role == fleet.ControlPlane {
				c.assigned = append(c.assigned, s)
			}
		}
	}
	for _, order := range orders {
		switch {
		case order.Role != fleet.ControlPlane || order.Cancelled || slices.Contains(members, order.ServerID):
		case order.State == fleet.OrderCreated:
			c.created++
		case isRunning(order):
			c.ordering++
		default:
			c.failed++
		}
	}
	return c, err
}

// checkHasControlPlane refuses a worker that would be billed while it has nothing to join.
func (o *Operations) checkHasControlPlane(ctx context.Context, p Purchase) error {
	if p.Role == fleet.ControlPlane || p.WithControlPlane {
		return nil
	}
	c := p.Cluster
	planes, err := o.countControlPlanes(ctx, c.ID, p.Servers)
	lacksEndpoint := c.Endpoint == fleet.PendingEndpoint && c.Cloud.Balancer.Endpoint == ""
	noneOrdered := planes.expected() == len(planes.assigned)
	mayExist := func(s fleet.Server) bool { return !o.IsDeletedAtProvider(ctx, s) }
	switch {
	case err != nil:
		return err
	case planes.expected() == 0:
		order := createCommand(c, fleet.ControlPlane, 1, p.Type, p.Locations[0])
		err := fleet.Errorf(fleet.Refused, "cannot order workers: cluster %s has no control plane", c.Name)
		if p.Servers != nil {
			return err.WithHint("add a Server with the role controlplane. Or apply the files without this node pool, and order one: %s", order)
		}
		return err.WithHint("assign a control plane first, or order one: %s", order)
	case noneOrdered && !slices.ContainsFunc(planes.assigned, mayExist): // the records are stale, as after a restore
		return fleet.Errorf(fleet.Refused, "cannot order workers: the control planes of cluster %s no longer exist at Hetzner", c.Name).
			WithHint("restore a backup: %s. Or remove it: %s",
				fleet.Command("cluster recover", c.Name, "--identity", "FILE"), fleet.Command("down", c.Name))
	case lacksEndpoint && noneOrdered: // only the order of a control plane sets it
		return fleet.Errorf(fleet.Refused, "cannot order workers: cluster %s has no endpoint", c.Name).
			WithHint("set it first: %s", fleet.Command("cluster endpoint", c.Name, "https://HOST:6443"))
	}
	return nil
}

// checkNoUnmanagedFirewall is for a cluster whose firewall is off in the records, as after a restore. If its control
// planes still run the rules, nothing would add a new server to them.
func (o *Operations) checkNoUnmanagedFirewall(ctx context.Context, c fleet.Cluster) error {
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.Ready)
	for _, s := range planes {
		if s.Observed != nil && s.Observed.Network != nil && s.Observed.Network.Ingress != "" {
			return fleet.Errorf(fleet.Refused, "the firewall of %s is disabled, but %s still enforces its rules, so a new server could not join", c.Name, s.Name).
				WithHint("if it is being disabled, wait for that to finish. Otherwise enable it again: %s", fleet.Command("cluster firewall", c.Name, "on"))
		}
	}
	return err
}

var errSecondControlPlane = errors.New("its server exists, but waits for a third control plane: with two, the loss of either stops the cluster")

// mayAddControlPlane keeps a cluster at one control plane while the third one that was ordered has no server.
func (o *Operations) mayAddControlPlane(ctx context.Context, clusterID string) (bool, error) {
	planes, err := o.countControlPlanes(ctx, clusterID, nil)
	isSecondOfTwo := len(planes.assigned) == 1 && planes.created == 1
	switch {
	case err != nil, isSecondOfTwo && planes.ordering > 0:
		return false, err
	case isSecondOfTwo && planes.failed > 0:
		return false, stopError{error: errSecondControlPlane}
	}
	return true, nil
}
