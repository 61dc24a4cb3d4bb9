package operation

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
func (r *Runner) MeasureManager(ctx context.Context, c fleet.Cluster) error {
	known, err := r.Store.ManagerAddresses(ctx, c.ID)
	if err != nil {
		return err
	}
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	if err != nil {
		return err
	}

	for _, s := range oneServerPerPath(servers) {
		local := r.localAddress(ctx, s)
		isFresh := func(proven bool) bool {
			return slices.ContainsFunc(firewall.AddressesInUse(known, r.Now()), func(a fleet.ManagerAddress) bool {
				return a.Host == r.Host && a.Local == local && (a.Seen.IsValid() || !proven) && r.Now().Sub(a.LastAt) < measureInterval
			})
		}
		if !local.IsValid() || isFresh(true) {
			continue
		}
		if !isFresh(false) {
			if err := r.RecordManagerAddress(ctx, c.ID, local, netip.Addr{}); err != nil {
				return err
			}
		}
		if !s.IsNode() {
			continue
		}
		if err := r.measureAt(ctx, c, s); err != nil && fleet.KindOf(err) != fleet.Unavailable {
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
func (r *Runner) localAddress(ctx context.Context, s fleet.Server) netip.Addr {
	conn, err := r.Dial(ctx, "udp", net.JoinHostPort(s.Address(), strconv.Itoa(firewall.TalosPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return local.Addr().Unmap()
}

func (r *Runner) measureAt(ctx context.Context, c fleet.Cluster, s fleet.Server) error {
	node, err := r.ConnectWith(ctx, &c, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return talos.WithProbeTimeout(ctx, func(ctx context.Context) error {
		local, seen, err := AddressSeenBy(ctx, node)
		if err != nil || !seen.IsValid() {
			return err
		}
		return r.RecordManagerAddress(ctx, c.ID, local, seen)
	})
}

// AddressSeenBy returns our address in the connection to a node, and the address that the node sees instead. That is invalid if
// NAT has changed the port too, and the node has several callers.
func AddressSeenBy(ctx context.Context, node *talos.Node) (local, seen netip.Addr, err error) {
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
func (r *Runner) RecordManagerAddress(ctx context.Context, clusterID string, local, seen netip.Addr) error {
	a := fleet.ManagerAddress{ClusterID: clusterID, Host: r.Host, Local: local, Seen: seen, LastAt: r.Now()}
	if r.HostNetwork {
		a.Unstable = unstableAddressReason(local)
	}
	return r.Store.RecordManagerAddress(ctx, a, r.Now().Add(-firewall.AddressHistory))
}
