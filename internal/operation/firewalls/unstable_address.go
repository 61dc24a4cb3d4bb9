package firewalls

import (
	"net"
	"net/netip"
	"os"
	"runtime"
)

// unstableAddressReason returns why this host is known to change its address, or "". A firewall must not rely on such an address.
func unstableAddressReason(local netip.Addr) string {
	switch {
	case os.Getenv("DYNO") != "":
		return "it runs on Heroku, which changes its address"
	case os.Getenv("KUBERNETES_SERVICE_HOST") != "":
		return "it runs in a pod, which may move to another address"
	case runtime.GOOS != "linux":
		return "it runs on a personal computer, whose address changes"
	case local.Is6() && hasSibling(local):
		return "its host has several IPv6 addresses and may switch between them"
	}
	return ""
}

// hasSibling reports whether the host has another address in the same /64, as it has with temporary addresses (RFC 8981).
func hasSibling(local netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	for _, address := range all {
		if p, err := netip.ParsePrefix(address.String()); err == nil && p.Addr() != local && netip.PrefixFrom(local, 64).Contains(p.Addr()) {
			return true
		}
	}
	return err != nil
}
