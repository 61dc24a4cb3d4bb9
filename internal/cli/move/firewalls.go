package move

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// checkFirewalls refuses a move to a server that a cluster's firewall shuts out. From there, the manager could not let itself in.
func (c *dataCopy) checkFirewalls(ctx context.Context, s *store.Store, records *store.Records, p *Plan) error {
	sources := slices.DeleteFunc(slices.Clone(p.addresses), func(a netip.Addr) bool { return !a.IsGlobalUnicast() || a.IsPrivate() })
	if !slices.ContainsFunc(sources, netip.Addr.Is4) { // behind NAT, it may have any address
		sources = append(sources, netip.IPv4Unspecified())
	}

	for id, f := range records.Firewalls {
		name := records.Clusters[id].Name
		if slices.ContainsFunc(sources, func(a netip.Addr) bool { return !firewall.AdmitsManager(f.Ingress, a) }) {
			return fleet.Errorf(fleet.Refused, "the firewall of cluster %s would lock the manager out of all nodes: it does not allow %s", name, p.Server).
				WithHint("open the Talos API first: %s. After the move, repeat that with --manager-cidr measured", fleet.Command("cluster firewall", name, "on", "--manager-cidr", firewall.WordEverywhere))
		}
		if err := c.checkFirewallInEffect(ctx, s, name, f); err != nil {
			return err
		}
	}
	return nil
}

// checkFirewallInEffect looks for servers that may still have older rules than the records.
func (c *dataCopy) checkFirewallInEffect(ctx context.Context, s *store.Store, cluster string, f fleet.Firewall) error {
	last, err := s.Operations(ctx, store.OperationFilter{ClusterID: f.ClusterID, Kind: verb.Firewall.Kind, Limit: 1})
	if err != nil {
		return err
	}
	if len(last) > 0 && last[0].State != fleet.Succeeded {
		return fleet.Errorf(fleet.Refused, "the firewall update of cluster %s did not finish, so some servers may lock the manager out after the move", cluster).
			WithHint("let operation %s finish first", last[0].ID)
	}

	nodes, err := s.Servers(ctx, store.ServerFilter{ClusterID: f.ClusterID, States: fleet.NodeStates})
	var behind []string
	for _, n := range nodes {
		if o := n.Observed; o != nil && o.Network != nil && o.Network.Ingress != "" && o.Network.Ingress != f.Ingress.Of(n.Assignment.Role).Hash {
			behind = append(behind, n.Name)
		}
	}
	if len(behind) > 0 {
		c.warnf("These nodes have outdated firewall rules, which may permanently lock the manager out after the move: %s. Recover them first.", fleet.JoinTruncated(behind, 5))
	}
	return err
}
