package operation

import (
	"context"
	"net"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// FindNodes asks one node of a cluster that is in no record for all of them: by discovery, and where that is off, by Kubernetes, which only
// control planes lead to.
func (o *Runner) FindNodes(ctx context.Context, talosconfig []byte, address string) (all []talos.ClusterNode, err error) {
	node, err := talos.Open(ctx, talosconfig, address, o.Dial)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		all, err = node.ClusterNodes(ctx)
		return err
	})
	if err != nil || len(all) > 0 {
		return all, err
	}

	var config []byte
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		config, err = node.Kubeconfig(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	k, err := kube.Open(config, o.Dial, net.JoinHostPort(address, APIPort))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	for _, n := range nodes {
		hostname, _, _ := strings.Cut(n.Name, ".")
		found := talos.ClusterNode{Hostname: hostname}
		for _, ip := range n.InternalIPs {
			if at, err := netip.ParseAddr(ip); err == nil {
				found.Addresses = append(found.Addresses, at)
			}
		}
		all = append(all, found)
	}
	if err == nil && len(all) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "node %s knows of no other node", address)
	}
	return all, err
}
