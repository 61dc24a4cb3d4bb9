package fleet

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Delivery is how a machine config reaches its machine.
type Delivery string

// The delivery methods. In a request, empty means DefaultDelivery. In a stored install, it means Pull: earlier releases stored
// no decision.
const (
	Pull Delivery = "pull" // the machine fetches it from us (talos.config=)
	Push Delivery = "push" // we send it to the maintenance API, for machines that cannot reach us
)

// Check rejects an unknown delivery method.
func (d Delivery) Check() error {
	switch d {
	case "", Pull, Push:
		return nil
	}
	return Errorf(Invalid, "unknown delivery %q", d).WithHint("use %s or %s", Pull, Push)
}

// Note returns what people must know about the safety of the delivery method, as one sentence, or "".
func (d Delivery) Note() string {
	if d != Push {
		return ""
	}
	return "The manager sends the machine config and its secrets to the server's address: it compares UUID, interfaces and disks " +
		"and pins the certificate, but there is no one-time code, so an attacker on the network path could pose as the server."
}

// DefaultDelivery returns Push if the server cannot reach the manager at managerURL, and Pull otherwise. It neither resolves names
// nor tries a connection, because an attacker could then force the weaker method.
func DefaultDelivery(managerURL string, s Server) Delivery {
	u, err := url.Parse(managerURL)
	if err != nil || u.Hostname() == "" || scopeOf(u.Hostname()) < narrowestScope(s) {
		return Push
	}
	return Pull
}

// narrowestScope returns the most private scope that a server may reach. The networks of a manually added server are unknown.
func narrowestScope(s Server) scope {
	if s.Assignment.PrivateIP != "" || s.InNetwork || s.VSwitchID != "" || s.Provider == Manual {
		return min(scopeOf(s.Address()), privateScope)
	}
	return scopeOf(s.Address())
}

// IsPublicHost reports whether the form of a name or an IP address allows the internet to reach it.
func IsPublicHost(host string) bool { return scopeOf(host) == publicScope }

// scope says from how far an address can be reached.
type scope int

const (
	localScope   scope = iota // this computer
	privateScope              // one network
	publicScope               // the internet
)

var (
	// sharedNetwork is for carrier-grade NAT (RFC 6598). Tailscale uses it, too.
	sharedNetwork = netip.MustParsePrefix("100.64.0.0/10")
	// unroutedNetworks are reserved for documentation and benchmarks (RFC 5737, 2544, 3849). Only simulated servers have them.
	unroutedNetworks = []netip.Prefix{
		netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("203.0.113.0/24"),
		netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("2001:db8::/32"),
	}
	// privateDomains are unknown to public DNS (RFC 6762 with its appendix G, RFC 8375).
	privateDomains = []string{".local", ".localdomain", ".internal", ".intranet", ".private", ".corp", ".home", ".lan", ".home.arpa"}
)

func scopeOf(host string) scope {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return scopeOfName(strings.ToLower(strings.TrimSuffix(host, ".")))
	}

	ip = ip.Unmap()
	switch {
	case ip.IsLoopback(), ip.IsUnspecified(), slices.ContainsFunc(unroutedNetworks, func(p netip.Prefix) bool { return p.Contains(ip) }):
		return localScope
	case ip.IsPrivate(), ip.IsLinkLocalUnicast(), sharedNetwork.Contains(ip):
		return privateScope
	}
	return publicScope
}

func scopeOfName(name string) scope {
	switch {
	case name == "localhost", strings.HasSuffix(name, ".localhost"):
		return localScope
	case !strings.Contains(name, "."), slices.ContainsFunc(privateDomains, func(d string) bool { return strings.HasSuffix(name, d) }):
		return privateScope
	}
	return publicScope
}
