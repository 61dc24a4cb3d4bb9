package talosnode

import (
	"context"
	"net/netip"
	"slices"

	sideronet "github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"
)

// selectEtcdIPs returns the addresses that etcd advertises, or none if Talos creates no etcd spec. Source: controllers/etcd/spec.go.
func selectEtcdIPs(cfg config.Provider, all []netip.Addr) []netip.Addr {
	etcd := cfg.Cluster().Etcd()
	if etcd == nil {
		return nil
	}
	all = excludeKubeCIDRs(cfg, all)
	if listen := etcd.ListenSubnets(); len(listen) > 0 && len(filterIPs(all, listen)) == 0 {
		return nil
	}
	if subnets := etcd.AdvertisedSubnets(); len(subnets) > 0 {
		return filterIPs(all, subnets)
	}
	return all[:min(1, len(all))]
}

// selectNodeIPs returns the node's addresses in Kubernetes, at most one of each family. Source: controllers/k8s/nodeip.go.
func selectNodeIPs(cfg config.Provider, all []netip.Addr) []netip.Addr {
	all = excludeKubeCIDRs(cfg, all)
	c := cfg.K8sNodeConfig()
	if c == nil || c.NodeIP() == nil || len(c.NodeIP().ValidSubnets()) == 0 {
		return all[:min(1, len(all))]
	}
	var picked []netip.Addr
	for _, a := range filterIPs(all, c.NodeIP().ValidSubnets()) {
		if !slices.ContainsFunc(picked, func(p netip.Addr) bool { return p.Is4() == a.Is4() }) {
			picked = append(picked, a)
		}
	}
	return picked
}

// excludeKubeCIDRs returns the addresses outside the pod and service networks, sorted.
func excludeKubeCIDRs(cfg config.Provider, all []netip.Addr) []netip.Addr {
	if k := cfg.K8sNetworkConfig(); k != nil {
		for _, p := range slices.Concat(k.PodCIDRs(), k.ServiceCIDRs()) {
			all = slices.DeleteFunc(all, p.Contains)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}

// filterIPs returns the addresses within subnets. An entry with "!" excludes addresses that earlier entries selected.
func filterIPs(all []netip.Addr, subnets []string) []netip.Addr {
	found, _ := sideronet.FilterIPs(all, subnets) // a failing controller also selects nothing
	return found
}

// peerAddresses returns the addresses that other etcd members use.
func (n *node) peerAddresses() (all []string) {
	for _, a := range n.net.Load().etcdIPs {
		all = append(all, a.String())
	}
	return all
}

// kubeletAddresses returns the node's addresses in Kubernetes.
func (n *node) kubeletAddresses() []netip.Addr { return n.net.Load().nodeIPs }

// awaitEtcdSpec waits until etcd has an address. Talos has no timeout for this.
func (n *node) awaitEtcdSpec(ctx context.Context, report func(string)) bool {
	if !n.waitForCRI(ctx, report) {
		return false
	}
	hasAddress := func() bool { return len(n.net.Load().etcdIPs) > 0 }
	if !hasAddress() {
		report("Waiting for etcd spec")
	}
	return n.pollUntil(ctx, hasAddress)
}

// startKubelet loads the kubelet service once it has a spec. Until then the node does not list the service, and the boot does
// not wait for it. Source: controllers/k8s/kubelet_service.go.
func (n *node) startKubelet() {
	if n.hasKubeletSpec() {
		n.services.start(n.kubeletService())
		return
	}
	if !n.hasNodeIP() {
		n.log("machined", "no suitable node IP found, please make sure .machine.kubelet.nodeIP filters and pod/service subnets are set up correctly")
	}
	n.spawn(func() {
		if n.pollUntil(n.ctx, n.hasKubeletSpec) {
			n.services.start(n.kubeletService())
		}
	})
}

// hasKubeletSpec reports whether the kubelet has an address, and a config that Talos can decode. Source: controllers/k8s/kubelet_spec.go.
func (n *node) hasKubeletSpec() bool { return n.hasNodeIP() && n.kube.kubeletSpec() != nil }

func (n *node) hasNodeIP() bool {
	k := n.config().K8sKubeletConfig()
	return len(n.kubeletAddresses()) > 0 || k != nil && len(k.ExtraArgs()["node-ip"]) > 0
}

// pollUntil polls until cond is true. It returns false if ctx ends first.
func (n *node) pollUntil(ctx context.Context, cond func() bool) bool {
	for !cond() {
		if !n.sleepPollInterval(ctx, retryInterval) {
			return false
		}
	}
	return true
}
