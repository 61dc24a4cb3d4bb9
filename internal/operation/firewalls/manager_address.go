package firewalls

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// measureInterval is how often a replica asks a node of each cluster for the address that it sees.
const measureInterval = time.Hour

// MeasureManager records the addresses from which this replica connects to a cluster. It records its own address before it asks a
// node, so that another replica can let it in. It also runs without a firewall: an address that changes must be known beforehand.
func (o *Operations) MeasureManager(ctx context.Context, c fleet.Cluster) error {
	known, err := o.Store.ManagerAddresses(ctx, c.ID)
	if err != nil {
		return err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	if err != nil {
		return err
	}

	for _, s := range oneServerPerPath(servers) {
		local := o.localAddress(ctx, s)
		isFresh := func(proven bool) bool {
			return slices.ContainsFunc(firewall.AddressesInUse(known, o.Now()), func(a fleet.ManagerAddress) bool {
				return a.Host == o.Host && a.Local == local && (a.Seen.IsValid() || !proven) && o.Now().Sub(a.LastAt) < measureInterval
			})
		}
		if !local.IsValid() || isFresh(true) {
			continue
		}
		if !isFresh(false) {
			if err := o.RecordManagerAddress(ctx, c.ID, local, netip.Addr{}); err != nil {
				return err
			}
		}
		if !s.IsNode() {
			continue
		}
		if err := o.measureAt(ctx, c, s); err != nil && fleet.KindOf(err) != fleet.Unavailable {
			return err
		}
	}
	return nil
}

// oneServerPerPath returns a server for each kind of address, a Ready one if possible: IPv4 or IPv6, public or private.
func oneServerPerPath(servers []fleet.Server) (chosen []fleet.Server) {
	type path struct{ v4, private bool }
	index := map[path]int{}
	for _, s := range servers {
		a, err := netip.ParseAddr(s.Address())
		if err != nil {
			continue
		}
		if i, ok := index[path{a.Is4(), a.IsPrivate()}]; !ok {
			index[path{a.Is4(), a.IsPrivate()}], chosen = len(chosen), append(chosen, s)
		} else if chosen[i].State != fleet.Ready && s.IsNode() {
			chosen[i] = s
		}
	}
	return chosen
}

// localAddress returns this host's source address towards a server. To connect a UDP socket sends nothing.
func (o *Operations) localAddress(ctx context.Context, s fleet.Server) netip.Addr {
	conn, err := o.Dial(ctx, "udp", net.JoinHostPort(s.Address(), strconv.Itoa(firewall.TalosPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return local.Addr().Unmap()
}

func (o *Operations) measureAt(ctx context.Context, c fleet.Cluster, s fleet.Server) error {
	return o.WithClusterNode(ctx, &c, s, func(ctx context.Context, node *talos.Node) error {
		local, seen, err := addressSeenBy(ctx, node)
		if err != nil || !seen.IsValid() {
			return err
		}
		return o.RecordManagerAddress(ctx, c.ID, local, seen)
	})
}

// addressSeenBy returns our address in the connection to a node, and the address that the node sees instead. That is invalid if
// NAT has changed the port too, and the node has several callers.
func addressSeenBy(ctx context.Context, node *talos.Node) (local, seen netip.Addr, err error) {
	own, callers, err := node.Callers(ctx)
	if err != nil || !own.IsValid() {
		return local, seen, err
	}
	if slices.Contains(callers, own) {
		return own.Addr(), own.Addr(), nil
	}
	if i := slices.IndexFunc(callers, func(c netip.AddrPort) bool { return c.Port() == own.Port() }); i >= 0 {
		return own.Addr(), callers[i].Addr(), nil
	}
	for _, c := range callers {
		if seen = cmp.Or(seen, c.Addr()); seen != c.Addr() {
			return own.Addr(), netip.Addr{}, nil
		}
	}
	return own.Addr(), seen, nil
}

// RecordManagerAddress records that this replica has the address local, and that a node sees it as seen, if that is valid.
func (o *Operations) RecordManagerAddress(ctx context.Context, clusterID string, local, seen netip.Addr) error {
	a := fleet.ManagerAddress{ClusterID: clusterID, Host: o.Host, Local: local, Seen: seen, LastAt: o.Now()}
	if o.HostNetwork {
		a.Unstable = unstableAddressReason(local)
	}
	return o.Store.RecordManagerAddress(ctx, a, o.Now().Add(-firewall.AddressHistory))
}
