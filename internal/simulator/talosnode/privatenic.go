package talosnode

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// card is a network card. It has no driver and no PCI ID.
type card struct {
	link         string // the name of its linkSpec, to which all its names resolve
	names        []string
	mac, busPath string
	private      world.PrivateNIC // zero for the first card
}

// cards returns the public card, and then one for each Cloud network.
func (n *node) cards() []*card {
	all := []*card{{link: nicName, names: []string{n.linkName()}, mac: n.machine.MAC}}
	for i, nic := range n.machine.PrivateNICs() {
		name := fmt.Sprintf("enp%ds0", 7+i)
		if n.linkName() == "eth0" {
			name = fmt.Sprint("eth", 1+i)
		}
		all = append(all, &card{link: name, names: []string{name}, mac: nic.MAC, private: nic})
	}
	for i, c := range all {
		c.names, c.busPath = append(c.names, "enx"+strings.ReplaceAll(c.mac, ":", "")), fmt.Sprintf("0000:%02d:00.0", i+1)
	}
	return all
}

// addPrivateCard adds the link, addresses and routes of a card in a Cloud network. Talos asks DHCP on a card that the config
// does not name only if defaultDHCP is set. The lease is a single address, a route to the network and the MTU.
func (ls *linkSet) addPrivateCard(c *card, defaultDHCP bool, s *netState) {
	if ls.find(c.link) == nil {
		ls.getOrAdd(c.link).dhcp = defaultDHCP
	}
	l := ls.find(c.link)
	if l.dhcp {
		l.addAddress(netip.PrefixFrom(c.private.Address, 32))
		l.mtu = cmp.Or(l.mtu, world.CloudNetworkMTU)
	}
	if gateway := c.private.Network.Addr().Next(); l.dhcp && !l.ignoreDHCPRoutes {
		l.routes = append(l.routes, linkRoute{to: netip.PrefixFrom(gateway, 32)}, linkRoute{to: c.private.Network, gateway: gateway})
	}
	link := sideLink{link: resources.Link{Name: c.link, MAC: c.mac, MTU: l.mtu}}
	if !l.down {
		link.addresses, link.routes = l.addresses, l.routes
		s.addresses, s.routes = append(s.addresses, l.addresses...), append(s.routes, ls.kernelRoutes(l, false)...)
	}
	s.sideLinks = append(s.sideLinks, link)
}

// hotplug applies the running config to the cards that the machine has now.
func (n *node) hotplug() {
	n.netMu.Lock()
	n.reconfigureNetworkLocked(n.net.Load().config)
	n.netMu.Unlock()
	n.env.Clusters.refreshNode(n)
	n.schedulePublish()
}
