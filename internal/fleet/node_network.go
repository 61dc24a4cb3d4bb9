package fleet

import "net/netip"

// NodeNetworkVariable is set in the layer of a private cluster: one that has used its Cloud network for all traffic
// between nodes since its first install. Its value is the network's CIDR. It is a variable so that exports, backups and
// older replicas preserve it along with the patches that belong to it.
const NodeNetworkVariable = "talos-manager.network"

// NodeNetwork returns the NodeNetworkVariable of a cluster's layer, or an invalid prefix.
func (c Contents) NodeNetwork() netip.Prefix {
	network, err := netip.ParsePrefix(c.Variables[NodeNetworkVariable])
	if err != nil || !network.Addr().IsPrivate() {
		return netip.Prefix{}
	}
	return network.Masked()
}
