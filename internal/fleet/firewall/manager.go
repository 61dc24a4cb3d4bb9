package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// AddressHistory is how long an address of the manager counts after its last use.
	AddressHistory = 7 * 24 * time.Hour
	// AddressInUseFor is how long an address is taken to be in use. Each replica records its own every hour.
	AddressInUseFor = 2 * time.Hour
	// provingTime is how long a new host may take to reach a node before its own idea of its address is doubted.
	provingTime = 15 * time.Minute
)

// Manager holds the networks that the manager connects from.
type Manager struct {
	Networks []netip.Prefix
	// Unknown says why Networks is everywhere, in a clause such as "its host is behind NAT". It is "" otherwise.
	Unknown string
}

// LocateManager decides where the manager connects from. It names single addresses only if every host has a fixed one of its own,
// because a wrong guess would shut the manager out of all nodes.
func LocateManager(s fleet.FirewallSettings, addresses []fleet.ManagerAddress, now time.Time) Manager {
	addresses = slices.DeleteFunc(slices.Clone(addresses), func(a fleet.ManagerAddress) bool { return now.Sub(a.LastAt) > AddressHistory })
	if slices.Contains(s.Manager, WordEverywhere) {
		return Manager{Everywhere(), "its address is configured as dynamic"}
	}
	if len(s.Manager) > 0 {
		return Manager{Networks: Merge(parseNetworks(s.Manager))}
	}

	var networks []netip.Prefix
	for _, a := range addresses {
		if reason := doubt(a, addresses, now); reason != "" {
			return Manager{Everywhere(), reason}
		}
		networks = append(networks, Single(a.Local))
	}
	if !slices.ContainsFunc(addresses, func(a fleet.ManagerAddress) bool { return a.Seen.IsValid() }) {
		return Manager{Everywhere(), "no node has reported its address yet"}
	}
	return Manager{Networks: Merge(networks)}
}

// doubt returns why an address cannot be relied on, or "".
func doubt(a fleet.ManagerAddress, all []fleet.ManagerAddress, now time.Time) string {
	var isProven bool
	for _, other := range all {
		// A public address needs no node on its own path: the only server there may not be installed yet.
		isProven = isProven || other.Host == a.Host && other.Seen.IsValid() && !a.Local.IsPrivate()
		if !isSamePath(a, other) {
			continue
		}
		if other.Local != a.Local || a.Seen.IsValid() && other.Seen.IsValid() && other.Seen != a.Seen {
			return fmt.Sprintf("its address varies by node or over time: %s, and %s", bestAddress(a), bestAddress(other))
		}
		isProven = isProven || other.Seen.IsValid()
	}

	switch {
	case a.Unstable != "":
		return a.Unstable
	case a.Seen.IsValid() && a.Seen != a.Local:
		return fmt.Sprintf("it is behind NAT: it has %s, and nodes see %s", a.Local, a.Seen)
	case !isProven && now.Sub(a.FirstAt) > provingTime:
		return fmt.Sprintf("a replica has not reached a node from %s", a.Local)
	}
	return ""
}

// isSamePath reports whether one host uses both addresses for the same kind of nodes.
func isSamePath(a, b fleet.ManagerAddress) bool {
	return a.Host == b.Host && a.Local.Is4() == b.Local.Is4() && a.Local.IsPrivate() == b.Local.IsPrivate()
}

// AddressesInUse returns the recent addresses that their host has not replaced since.
func AddressesInUse(all []fleet.ManagerAddress, now time.Time) []fleet.ManagerAddress {
	return slices.DeleteFunc(slices.Clone(all), func(a fleet.ManagerAddress) bool {
		return now.Sub(a.LastAt) >= AddressInUseFor || slices.ContainsFunc(all, func(b fleet.ManagerAddress) bool {
			return isSamePath(a, b) && a.Local != b.Local && b.FirstAt.After(a.LastAt)
		})
	})
}

// UnprovenAddresses returns the addresses in use from which the manager has never reached a node.
func UnprovenAddresses(all []fleet.ManagerAddress, now time.Time) (unproven []netip.Addr) {
	for _, a := range AddressesInUse(all, now) {
		proves := func(b fleet.ManagerAddress) bool { return b.Host == a.Host && b.Local == a.Local && b.Seen.IsValid() }
		if !slices.ContainsFunc(all, proves) {
			unproven = append(unproven, a.Local)
		}
	}
	return unproven
}

func bestAddress(a fleet.ManagerAddress) netip.Addr {
	if a.Seen.IsValid() {
		return a.Seen
	}
	return a.Local
}
