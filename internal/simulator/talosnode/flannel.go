package talosnode

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// flannelSpec returns what Talos puts into Flannel's manifest.
func flannelSpec(cfg config.Provider) world.Flannel {
	c := cfg.K8sFlannelCNIConfig()
	if c == nil {
		return world.Flannel{Disabled: true}
	}
	spec := world.Flannel{Backend: c.BackendType(), Port: c.BackendPort().ValueOrZero(), ExtraArgs: c.ExtraArgs()}
	spec.MTU = c.BackendMTU().ValueOr(newKubeSpan(cfg).mtu)
	return spec
}

// flannelAddress returns where Flannel's tunnel ends on a node. That is the link of the default route whatever the node's IP
// in Kubernetes is, unless an argument names a link or a host to reach.
func (s *netState) flannelAddress(args []string) netip.Addr {
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		host, _ := netip.ParseAddr(value)
		for _, v := range s.sideLinks {
			for _, p := range v.addresses {
				if name == "--iface" && value == v.link.Name || name == "--iface-can-reach" && (p.Contains(host) || s.isOnLinkTo(p, host)) {
					return p.Addr()
				}
			}
		}
	}
	all := s.ips()
	if i := slices.IndexFunc(all, netip.Addr.Is4); i >= 0 {
		return all[i]
	}
	return netip.Addr{}
}

// flannelArgs returns the arguments of the cluster's Flannel, which only control planes have in their config.
func flannelArgs(nodes []*node) (args []string, runs bool) {
	for _, n := range nodes {
		if n.isControlPlane() {
			spec := flannelSpec(n.config())
			return spec.ExtraArgs, !spec.Disabled
		}
	}
	return nil, false
}
