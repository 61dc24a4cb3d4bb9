package hetzner

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// subnetBits is the prefix length that Hetzner's DHCP gives a main address. Neighbours in that network are unreachable.
const subnetBits = 26

// ipView is an address in a listing.
type ipView struct {
	IP              string  `json:"ip"`
	ServerIP        string  `json:"server_ip"`
	ServerNumber    int64   `json:"server_number"`
	Locked          bool    `json:"locked"`
	SeparateMAC     *string `json:"separate_mac"`
	TrafficWarnings bool    `json:"traffic_warnings"`
	TrafficHourly   int     `json:"traffic_hourly"`
	TrafficDaily    int     `json:"traffic_daily"`
	TrafficMonthly  int     `json:"traffic_monthly"`
}

// ipDetailView is a single address, with the fields needed for a static configuration.
type ipDetailView struct {
	ipView
	Gateway   string `json:"gateway"`
	Mask      int    `json:"mask"`
	Broadcast string `json:"broadcast"`
}

func (s *dedicatedServer) viewIP() ipView {
	return ipView{
		IP: s.IPv4.String(), ServerIP: s.IPv4.String(), ServerNumber: s.Number,
		TrafficHourly: 50, TrafficDaily: 50, TrafficMonthly: 8,
	}
}

// viewIPDetail derives the network of the main address. The gateway defaults to the network's first address.
func (s *dedicatedServer) viewIPDetail() ipDetailView {
	network := netip.PrefixFrom(s.IPv4, subnetBits).Masked()
	gateway := s.Gateway
	if !gateway.IsValid() {
		gateway = network.Addr().Next()
	}
	last := network.Addr().As4()
	last[3] |= 1<<(32-subnetBits) - 1
	return ipDetailView{s.viewIP(), gateway.String(), subnetBits, netip.AddrFrom4(last).String()}
}

func (r *Robot) listIPs(c *robotCall) response {
	var all []any
	for _, s := range r.accountServers(c) {
		only := c.form.get("server_ip")
		if s.IPv4.IsValid() && (only == "" || only == s.IPv4.String()) {
			all = append(all, envelope("ip", s.viewIP()))
		}
	}
	return r.listResponse("/ip", all)
}

func (r *Robot) getIP(c *robotCall) response {
	for _, s := range r.accountServers(c) {
		if s.IPv4.IsValid() && s.IPv4.String() == c.args[0] {
			return okResponse(envelope("ip", s.viewIPDetail()))
		}
	}
	return robotErrorResponse(http.StatusNotFound, "IP_NOT_FOUND", "ip not found")
}

// viewSubnet has a null server_ip if the server has no IPv4 address.
func (s *dedicatedServer) viewSubnet() any {
	return struct {
		IP              string  `json:"ip"`
		Mask            int     `json:"mask"`
		Gateway         string  `json:"gateway"`
		ServerIP        *string `json:"server_ip"`
		ServerNumber    int64   `json:"server_number"`
		Failover        bool    `json:"failover"`
		Locked          bool    `json:"locked"`
		TrafficWarnings bool    `json:"traffic_warnings"`
		TrafficHourly   int     `json:"traffic_hourly"`
		TrafficDaily    int     `json:"traffic_daily"`
		TrafficMonthly  int     `json:"traffic_monthly"`
	}{*s.ref().ServerIPv6Net, s.IPv6Net.Bits(), "fe80::1", s.ref().ServerIP, s.Number, false, false, false, 100, 500, 2}
}

func (r *Robot) listSubnets(c *robotCall) response {
	var all []any
	for _, s := range r.accountServers(c) {
		only, ref := c.form.get("server_ip"), s.ref()
		if s.IPv6Net.IsValid() && (only == "" || ref.ServerIP != nil && only == *ref.ServerIP) {
			all = append(all, envelope("subnet", s.viewSubnet()))
		}
	}
	return r.listResponse("/subnet", all)
}

func (r *Robot) getSubnet(c *robotCall) response {
	for _, s := range r.accountServers(c) {
		if net := s.ref().ServerIPv6Net; net != nil && *net == c.args[0] {
			return okResponse(envelope("subnet", s.viewSubnet()))
		}
	}
	return robotErrorResponse(http.StatusNotFound, "SUBNET_NOT_FOUND", "subnet not found")
}

// withOwnAddress wraps a handler so that it accepts only the caller's addresses.
func (r *Robot) withOwnAddress(handle func(*robotCall, string) response) func(*robotCall) response {
	return func(c *robotCall) response {
		addr, err := netip.ParseAddr(c.args[0])
		hasAddress := func(s *dedicatedServer) bool {
			return s.IPv4 == addr || s.IPv6Net.IsValid() && s.IPv6Net.Contains(addr)
		}
		if err != nil || !slices.ContainsFunc(r.accountServers(c), hasAddress) {
			return robotErrorResponse(http.StatusNotFound, "IP_NOT_FOUND", "ip not found")
		}
		return handle(c, addr.String())
	}
}

func rdnsView(ip, ptr string) map[string]any {
	return envelope("rdns", map[string]any{"ip": ip, "ptr": ptr})
}

func (r *Robot) listRDNS(c *robotCall) response {
	var all []any
	addresses := make([]string, 0, len(c.ptrRecords))
	for ip := range c.ptrRecords {
		addresses = append(addresses, ip)
	}
	slices.Sort(addresses)
	for _, ip := range addresses {
		all = append(all, rdnsView(ip, c.ptrRecords[ip]))
	}
	return r.listResponse("/rdns", all)
}

func (r *Robot) getRDNS(c *robotCall, ip string) response {
	ptr, known := c.ptrRecords[ip]
	if !known {
		return robotErrorResponse(http.StatusNotFound, "RDNS_NOT_FOUND", "rdns entry not found")
	}
	return okResponse(rdnsView(ip, ptr))
}

// createRDNS handles PUT, which fails if the record exists.
func (r *Robot) createRDNS(c *robotCall, ip string) response {
	if _, known := c.ptrRecords[ip]; known {
		return robotErrorResponse(http.StatusConflict, "RDNS_ALREADY_EXISTS", "rdns entry already exists")
	}
	return r.setRDNS(c, ip)
}

func (r *Robot) setRDNS(c *robotCall, ip string) response {
	if !c.form.has("ptr") {
		return invalidInput([]string{"ptr"}, nil)
	}
	_, known := c.ptrRecords[ip]
	ptr := c.form.get("ptr")
	if ptr == "" { // back to the default
		ptr = "static." + strings.ReplaceAll(ip, ":", "-") + ".clients.your-server.de"
	}
	c.ptrRecords[ip] = ptr
	resp := okResponse(rdnsView(ip, ptr))
	if !known {
		resp.status = http.StatusCreated
	}
	return resp
}

func (r *Robot) deleteRDNS(c *robotCall, ip string) response {
	if _, known := c.ptrRecords[ip]; !known {
		return robotErrorResponse(http.StatusNotFound, "RDNS_NOT_FOUND", "rdns entry not found")
	}
	delete(c.ptrRecords, ip)
	return response{status: http.StatusOK}
}
