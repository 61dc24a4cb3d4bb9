package firewall

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestMergeHoldsTheSameAddressesInTheFewestNetworks(t *testing.T) {
	address := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, last}) }
	rapid.Check(t, func(t *rapid.T) {
		networks := rapid.SliceOf(rapid.Custom(func(t *rapid.T) netip.Prefix {
			return netip.PrefixFrom(address(rapid.ByteMax(31).Draw(t, "address")), 32-rapid.IntRange(0, 3).Draw(t, "host bits"))
		})).Draw(t, "networks")
		merged := Merge(append(networks, prefixes("2001:db8::/64 2001:db8::1 2001:db8:0:1::/64")...))
		for last := range byte(40) {
			if a := address(last); Contains(merged, a) != Contains(networks, a) {
				t.Fatalf("%s: %v", a, merged)
			}
		}
		for i, p := range merged[1:] {
			if before := merged[i]; before.Overlaps(p) || before.Bits() == p.Bits() && netip.PrefixFrom(p.Addr(), p.Bits()-1).Contains(before.Addr()) {
				t.Fatalf("%s and %s are one network", before, p)
			}
		}
		if !slices.Contains(merged, prefixes("2001:db8::/63")[0]) {
			t.Fatalf("IPv6: %v", merged)
		}
	})
}
