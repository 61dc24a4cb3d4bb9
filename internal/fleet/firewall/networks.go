package firewall

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Everywhere returns all of IPv4 and all of IPv6. Talos needs both: 0.0.0.0/0 alone leaves IPv6 closed.
func Everywhere() []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
}

// IsEverywhere reports whether merged networks hold every address.
func IsEverywhere(networks []netip.Prefix) bool { return slices.Equal(networks, Everywhere()) }

// Single returns the network that holds only a.
func Single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()) }

// Contains reports whether any of the networks holds a.
func Contains(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a.Unmap()) })
}

// Merge returns the fewest networks that hold exactly the same addresses, sorted.
func Merge(networks []netip.Prefix) []netip.Prefix {
	sorted := lists.Map(networks, netip.Prefix.Masked)
	slices.SortFunc(sorted, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })

	var merged []netip.Prefix
	for _, p := range sorted {
		if len(merged) > 0 && merged[len(merged)-1].Contains(p.Addr()) {
			continue
		}
		for len(merged) > 0 && p.Bits() > 0 {
			last, parent := merged[len(merged)-1], netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked()
			if last.Bits() != p.Bits() || !parent.Contains(last.Addr()) {
				break
			}
			merged, p = merged[:len(merged)-1], parent
		}
		merged = append(merged, p)
	}
	return merged
}

// MergePorts returns the fewest ranges that hold exactly the same ports, sorted. Talos refuses ranges that overlap.
func MergePorts(ports []fleet.PortRange) (merged []fleet.PortRange) {
	for _, r := range slices.SortedFunc(slices.Values(ports), func(a, b fleet.PortRange) int { return cmp.Compare(a.First, b.First) }) {
		if last := len(merged) - 1; last >= 0 && int(r.First) <= int(merged[last].Last)+1 {
			merged[last].Last = max(merged[last].Last, r.Last)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}
