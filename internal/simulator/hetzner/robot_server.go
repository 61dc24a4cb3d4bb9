package hetzner

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// dedicatedServer is a machine plus Robot's state for it.
type dedicatedServer struct {
	*world.Machine
	name             string
	rescue           *rescueActivation // the latest activation, or nil
	manualResetUntil time.Time         // a technician is busy until then
	firewall         firewall
}

// serverRef identifies the server in every response.
type serverRef struct {
	ServerIP      *string `json:"server_ip"` // null: IPv6 only
	ServerIPv6Net *string `json:"server_ipv6_net"`
	ServerNumber  int64   `json:"server_number"`
}

func (s *dedicatedServer) ref() serverRef {
	ref := serverRef{ServerNumber: s.Number}
	if s.IPv4.IsValid() {
		ref.ServerIP = new(s.IPv4.String())
	}
	if s.IPv6Net.IsValid() {
		ref.ServerIPv6Net = new(s.IPv6Net.Masked().Addr().String())
	}
	return ref
}

// serverSummary is a server in a listing.
type serverSummary struct {
	serverRef
	ServerName       string         `json:"server_name"`
	Product          string         `json:"product"`
	DC               string         `json:"dc"`
	Traffic          string         `json:"traffic"`
	Status           string         `json:"status"`
	Cancelled        bool           `json:"cancelled"`
	PaidUntil        string         `json:"paid_until"`
	IP               []string       `json:"ip"`
	Subnet           []serverSubnet `json:"subnet"`
	LinkedStorageBox *int64         `json:"linked_storagebox"`
}

// serverSubnet is a subnet as /server returns it, with the mask as a string. Other endpoints use a number.
type serverSubnet struct {
	IP   string `json:"ip"`
	Mask string `json:"mask"`
}

// serverDetail is the response for a single server.
type serverDetail struct {
	serverSummary
	Reset   bool `json:"reset"`
	Rescue  bool `json:"rescue"`
	VNC     bool `json:"vnc"`
	Windows bool `json:"windows"`
	Plesk   bool `json:"plesk"`
	CPanel  bool `json:"cpanel"`
	WOL     bool `json:"wol"`
	HotSwap bool `json:"hot_swap"`
}

func (s *dedicatedServer) summary(now time.Time) serverSummary {
	v := serverSummary{
		serverRef: s.ref(), ServerName: s.name, Product: s.Product, DC: s.Location, Traffic: "unlimited",
		Status: "ready", PaidUntil: now.AddDate(0, 1, 0).Format(time.DateOnly),
	}
	if s.IPv4.IsValid() {
		v.IP = []string{s.IPv4.String()}
	}
	if s.IPv6Net.IsValid() {
		v.Subnet = []serverSubnet{{s.IPv6Net.Masked().Addr().String(), strconv.Itoa(s.IPv6Net.Bits())}}
	}
	return v
}

func (s *dedicatedServer) detail(now time.Time) serverDetail {
	return serverDetail{
		serverSummary: s.summary(now), Reset: true, Rescue: true, VNC: true, Windows: s.Arch == "amd64",
		Plesk: true, CPanel: true, WOL: true,
	}
}

// accountServers returns the caller's servers in the order they were added to the world.
func (r *Robot) accountServers(c *robotCall) []*dedicatedServer {
	var servers []*dedicatedServer
	for _, m := range r.world.Machines() {
		if m.Kind == world.Dedicated && m.Project == c.User {
			servers = append(servers, c.serverFor(m))
		}
	}
	return servers
}

// serverFor returns the account's state for a machine, creating it on first use.
func (a *account) serverFor(m *world.Machine) *dedicatedServer {
	s := a.servers[m]
	if s == nil {
		s = &dedicatedServer{Machine: m, name: m.Name, firewall: newFirewall()}
		a.servers[m] = s
	}
	return s
}

// findServer finds a server by number, main IPv4 address or IPv6 network.
func (r *Robot) findServer(c *robotCall, ref string) *dedicatedServer {
	number, _ := strconv.ParseInt(ref, 10, 64)
	addr, _ := netip.ParseAddr(strings.TrimSuffix(ref, "/64"))
	for _, m := range r.world.Machines() {
		if m.Kind != world.Dedicated || m.Project != c.User {
			continue
		}
		byNet := addr.IsValid() && m.IPv6Net.IsValid() && m.IPv6Net.Masked().Addr() == addr
		byAddr := addr.IsValid() && m.IPv4 == addr
		if number > 0 && m.Number == number || byAddr || byNet {
			return c.serverFor(m)
		}
	}
	return nil
}

// withServer passes handle the server named by the first path variable.
func (r *Robot) withServer(handle func(*robotCall, *dedicatedServer) response) func(*robotCall) response {
	return func(c *robotCall) response {
		s := r.findServer(c, c.args[0])
		if s == nil {
			return robotErrorResponse(http.StatusNotFound, "SERVER_NOT_FOUND", "server not found")
		}
		return handle(c, s)
	}
}

// getRoot serves "/", which hrobot-go requests to check credentials.
func (r *Robot) getRoot(*robotCall) response { return response{status: http.StatusOK} }

// listResponse returns a listing of wrapped objects. The response for an empty one depends on the endpoint.
func (r *Robot) listResponse(path string, wrapped []any) response {
	if len(wrapped) > 0 {
		return okResponse(wrapped)
	}
	observedEmpty := path == "/server" || path == "/vswitch" || path == "/rdns"
	switch {
	case path == "/vswitch", observedEmpty && !r.o.DocumentedEmptyLists:
		return okResponse([]any{})
	case path == "/server":
		return robotErrorResponse(http.StatusNotFound, "SERVER_NOT_FOUND", "No server found")
	}
	return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "No "+strings.TrimPrefix(path, "/")+"s found")
}

func envelope(name string, v any) map[string]any { return map[string]any{name: v} }

func (r *Robot) listServers(c *robotCall) response {
	var all []any
	for _, s := range r.accountServers(c) {
		all = append(all, envelope("server", s.summary(c.now)))
	}
	return r.listResponse("/server", all)
}

func (r *Robot) getServer(c *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("server", s.detail(c.now)))
}

func (r *Robot) renameServer(c *robotCall, s *dedicatedServer) response {
	if !c.form.has("server_name") {
		return invalidInput([]string{"server_name"}, nil)
	}
	name := c.form.get("server_name")
	bad := func(l rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._ ", l)
	}
	if len(name) > 100 || strings.ContainsFunc(name, bad) {
		return invalidInput(nil, []string{"server_name"})
	}
	s.name = name
	return r.getServer(c, s)
}

func (r *Robot) getCancellation(c *robotCall, s *dedicatedServer) response {
	type cancellation struct {
		serverRef
		ServerName               string   `json:"server_name"`
		EarliestCancellationDate string   `json:"earliest_cancellation_date"`
		Cancelled                bool     `json:"cancelled"`
		ReservationPossible      bool     `json:"reservation_possible"`
		Reserved                 bool     `json:"reserved"`
		CancellationDate         *string  `json:"cancellation_date"`
		CancellationReason       []string `json:"cancellation_reason"` // possible reasons, while not cancelled
	}
	return okResponse(envelope("cancellation", cancellation{
		serverRef: s.ref(), ServerName: s.name,
		EarliestCancellationDate: c.now.AddDate(0, 1, 0).Format(time.DateOnly),
		CancellationReason:       []string{"Upgrade to a new server", "Dissatisfied with the hardware", "Server no longer necessary"},
	}))
}

// emptyListHandler lists a kind of object that the simulator never has.
func (r *Robot) emptyListHandler(path string) func(*robotCall) response {
	return func(*robotCall) response { return r.listResponse(path, nil) }
}

func (r *Robot) failoverNotFound(*robotCall) response {
	return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "failover ip not found")
}

// orderingDisabled responds like an account that has not enabled ordering: 401 despite valid credentials.
func (r *Robot) orderingDisabled(*robotCall) response {
	return robotErrorResponse(http.StatusUnauthorized, "UNAUTHORIZED", "Unauthorized")
}

// queryTraffic always reports zero traffic.
func (r *Robot) queryTraffic(c *robotCall) response {
	if missing := c.form.missingParams("type", "from", "to"); len(missing) > 0 {
		return invalidInput(missing, nil)
	}
	if !slices.Contains([]string{"day", "month", "year"}, c.form.get("type")) {
		return invalidInput(nil, []string{"type"})
	}
	type sums struct {
		In  float64 `json:"in"`
		Out float64 `json:"out"`
		Sum float64 `json:"sum"`
	}
	data := map[string]sums{}
	for _, ip := range append(c.form.list("ip"), c.form.list("subnet")...) {
		data[ip] = sums{}
	}
	return okResponse(envelope("traffic", map[string]any{"type": c.form.get("type"), "from": c.form.get("from"), "to": c.form.get("to"), "data": data}))
}
