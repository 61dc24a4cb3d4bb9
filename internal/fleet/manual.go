package fleet

import (
	"encoding/base64"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// ManualAccount is the name of the default account for servers that are added by address.
const ManualAccount = "manual"

// ParseSSHAddress parses an IP address with an optional port, 22 by default: "203.0.113.10", "203.0.113.10:2222", "2001:db8::1",
// "[2001:db8::1]:2222". It rejects host names, because a name may later resolve to another machine and an install overwrites a
// disk.
func ParseSSHAddress(text string) (netip.AddrPort, error) {
	text = strings.TrimSpace(text)
	addrPort, err := netip.ParseAddrPort(text)
	if err != nil {
		var addr netip.Addr
		addr, err = netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
		addrPort = netip.AddrPortFrom(addr, 22)
	}
	a := addrPort.Addr().Unmap()
	switch {
	case err != nil:
		return netip.AddrPort{}, Errorf(Invalid, "%q is not an IP address", text).
			WithHint("use an IPv4 or IPv6 address, with a port if it is not 22: 203.0.113.10, [2001:db8::1]:2222. Hostnames are not accepted: resolve them first")
	case addrPort.Port() == 0:
		return netip.AddrPort{}, Errorf(Invalid, "%q has an invalid port", text).WithHint("omit the port to use 22")
	case a.Zone() != "" || a.IsLinkLocalUnicast():
		return netip.AddrPort{}, Errorf(Invalid, "%s is a link-local address", a).WithHint("use an address that the manager can reach")
	case a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return netip.AddrPort{}, Errorf(Invalid, "%s is not a host address", a).WithHint("use the address of its rescue system")
	}
	return netip.AddrPortFrom(a, addrPort.Port()), nil
}

// SSHPort returns the port of the server's rescue system, or 0 for the default. Only servers added by address can have another
// port, which is part of their ProviderID.
func (s *Server) SSHPort() int {
	if s.Provider != Manual {
		return 0
	}
	addrPort, err := netip.ParseAddrPort(s.ProviderID)
	if err != nil || addrPort.Port() == 22 {
		return 0
	}
	return int(addrPort.Port())
}

// SetAddress sets the SSH address of a manually added server. The address and port become its ProviderID.
func (s *Server) SetAddress(addr netip.AddrPort) {
	s.ProviderID, s.IPv4, s.IPv6 = addr.String(), "", ""
	if addr.Addr().Is4() {
		s.IPv4 = addr.Addr().String()
	} else {
		s.IPv6 = addr.Addr().String()
	}
}

// HostKeys returns the SHA-256 fingerprints that the operator gave for the rescue system's SSH host keys. The server must
// present one of them. If there are none, the first key seen is pinned for the operation.
func (s *Server) HostKeys() []string { return strings.Fields(s.HostKey) }

// ParseHostKeys parses one or more fingerprints as ssh-keygen prints them ("SHA256:…") and returns them separated by single spaces.
func ParseHostKeys(text string) (string, error) {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\t' || r == '\r' })
	var keys []string
	for _, word := range words {
		rest, ok := strings.CutPrefix(word, "SHA256:")
		rest = strings.TrimRight(rest, "=")
		sum, err := base64.RawStdEncoding.Strict().DecodeString(rest)
		if !ok || err != nil || len(sum) != 32 {
			return "", Errorf(Invalid, "%s is not the SHA-256 fingerprint of an SSH host key", strconv.Quote(word)).
				WithHint("in the rescue system: ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub prints it, as SHA256:…")
		}
		if key := "SHA256:" + rest; !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return strings.Join(keys, " "), nil
}
