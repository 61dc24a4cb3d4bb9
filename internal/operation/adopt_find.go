package operation

import (
	"context"
	"net"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// FindNodes queries one node of an unmanaged cluster for all its nodes. It uses Talos discovery and falls back to the Kubernetes
// API, which works only if address is a control plane.
func (r *Runner) FindNodes(ctx context.Context, talosconfig []byte, address string) (all []talos.ClusterNode, err error) {
	node, err := talos.Open(ctx, talosconfig, address, r.ClientDialer())
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) (err error) {
		all, err = node.ClusterNodes(ctx)
		return err
	})
	if err != nil || len(all) > 0 {
		return all, err
	}

	var config []byte
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) (err error) {
		config, err = node.Kubeconfig(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	k, err := kube.Open(config, r.ClientDialer(), net.JoinHostPort(address, APIPort))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	for _, n := range nodes {
		hostname, _, _ := strings.Cut(n.Name, ".")
		found := talos.ClusterNode{Hostname: hostname}
		for _, ip := range n.IPs {
			if addr, err := netip.ParseAddr(ip); err == nil {
				found.Addresses = append(found.Addresses, addr)
			}
		}
		all = append(all, found)
	}
	if err == nil && len(all) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "node %s knows of no other node", address)
	}
	return all, err
}
