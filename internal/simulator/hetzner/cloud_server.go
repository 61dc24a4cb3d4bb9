package hetzner

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// virtual is what the Cloud knows of a machine besides the machine.
type virtual struct {
	*world.Machine
	name     string
	labels   map[string]string
	created  time.Time
	kind     serverType
	place    schema.Location
	image    *schema.Image
	iso      *schema.ISO
	guarded  bool // against delete and rebuild
	nets     []schema.ServerPrivateNet
	walls    []int64 // firewalls
	group    int64   // placement group, 0 if none
	v4, v6   int64   // ids of the primary IPs
	userData string
	rescue   *world.Rescue // armed by enable_rescue
	armed    time.Time     // when, by the clock of the API
	phase    string        // instead of running or off
	running  *action       // locks the server

	switches  sync.Mutex // guards what is below: orders to one power supply come one after the other
	orders    int        // so far
	rebooting bool       // it goes off, and is to be switched on again
}

// serverView replaces the two fields that the library cannot encode as the API does.
type serverView struct {
	schema.Server
	PublicNet  publicNet  `json:"public_net"`
	ServerType serverType `json:"server_type"`
}

// publicNet has null for an address that the server lacks. The library's type would send an empty object.
type publicNet struct {
	schema.ServerPublicNet
	IPv4 *schema.ServerPublicNetIPv4 `json:"ipv4"`
	IPv6 *schema.ServerPublicNetIPv6 `json:"ipv6"`
}

// all gives the servers of the caller.
func (cl *Cloud) all(c *cloudCall) []*virtual {
	var mine []*virtual
	for _, m := range cl.world.Machines() {
		if m.Kind == world.Cloud && m.Project == c.Token {
			mine = append(mine, cl.know(c, m))
		}
	}
	return mine
}

// DefaultImage is what a server was ordered with that was put into the world by others, and has a system.
const DefaultImage = "debian-12"

// know gives what the project knows of a machine, and takes in one that was put into the world by others.
func (cl *Cloud) know(c *cloudCall, m *world.Machine) *virtual {
	v := c.servers[m]
	if v == nil {
		place, _ := cl.catalog.place(m.Location)
		v = &virtual{Machine: m, name: m.Name, labels: map[string]string{}, created: c.now, kind: cl.catalog.typeOf(m), place: place}
		if m.OldSystem {
			v.image = cl.catalog.image(schema.IDOrName{Name: DefaultImage}, v.kind.Architecture)
		}
		cl.address(v)
		c.servers[m] = v
	}
	return v
}

// address gives the primary IPs of a server their ids.
func (cl *Cloud) address(v *virtual) {
	if v.IPv4.IsValid() {
		v.v4 = cl.id()
	}
	if v.IPv6Net.IsValid() {
		v.v6 = cl.id()
	}
}

func (cl *Cloud) withServer(handle func(*cloudCall, *virtual) answer) func(*cloudCall) answer {
	return func(c *cloudCall) answer {
		id := number(c.args[0])
		for _, v := range cl.all(c) {
			if v.Number == id {
				return handle(c, v)
			}
		}
		return notFound("server")
	}
}

// status stays running while a system reboots: to Hetzner that is the guest's own affair.
func (v *virtual) status() string {
	v.switches.Lock()
	defer v.switches.Unlock()
	switch {
	case v.phase != "":
		return v.phase
	case v.rebooting || v.On():
		return "running"
	}
	return "off"
}

// rescued says whether the next boot enters the rescue system, and lets that lapse after an hour.
func (cl *Cloud) rescued(v *virtual, now time.Time) bool {
	if v.rescue == nil || v.Armed() != v.rescue {
		return false
	}
	if now.Sub(v.armed) > cl.world.Real(valid) {
		v.Arm(nil)
		return false
	}
	return true
}

func (cl *Cloud) view(c *cloudCall, v *virtual) serverView {
	s := schema.Server{
		ID: v.Number, Name: v.name, Status: v.status(), Created: apiTime(v.created),
		PrivateNet: append([]schema.ServerPrivateNet{}, v.nets...), Location: v.place, Image: v.image, ISO: v.iso,
		RescueEnabled: cl.rescued(v, c.now), Locked: v.running != nil, IncludedTraffic: 20 << 40,
		Protection: schema.ServerProtection{Delete: v.guarded, Rebuild: v.guarded}, Labels: v.labels,
		Volumes: []int64{}, LoadBalancers: []int64{}, PrimaryDiskSize: v.kind.Disk,
	}
	if g, ok := c.thing("placement_groups", v.group).(*placementGroup); ok {
		s.PlacementGroup = new(g.view(cl.all(c)).(schema.PlacementGroup))
	}
	return serverView{Server: s, PublicNet: v.public(), ServerType: v.kind}
}

func (v *virtual) public() publicNet {
	p := publicNet{ServerPublicNet: schema.ServerPublicNet{FloatingIPs: []int64{}, Firewalls: []schema.ServerFirewall{}}}
	if v.v4 != 0 {
		ip := v.IPv4.String()
		p.IPv4 = &schema.ServerPublicNetIPv4{ID: v.v4, IP: ip, DNSPtr: "static." + ip + ".clients.your-server.de"}
	}
	if v.v6 != 0 {
		p.IPv6 = &schema.ServerPublicNetIPv6{ID: v.v6, IP: v.IPv6Net.Masked().String(), DNSPtr: []schema.ServerPublicNetIPv6DNSPtr{}}
	}
	for _, id := range v.walls {
		p.Firewalls = append(p.Firewalls, schema.ServerFirewall{ID: id, Status: "applied"})
	}
	return p
}

func (cl *Cloud) listServers(c *cloudCall) answer {
	var all []item
	for _, v := range cl.all(c) {
		all = append(all, item{
			id: v.Number, name: v.name, created: v.created, labels: v.labels, view: func() any { return cl.view(c, v) },
			fields: map[string]string{"status": v.status()},
		})
	}
	return list(c, "servers", all)
}

func (cl *Cloud) getServer(c *cloudCall, v *virtual) answer {
	return ok(map[string]any{"server": cl.view(c, v)})
}

// update changes the name, or replaces all labels; what is absent stays.
func (cl *Cloud) updateServer(c *cloudCall, v *virtual) answer {
	in, refusal, good := read[schema.ServerUpdateRequest](c)
	if !good {
		return refusal
	}
	if in.Name != "" && in.Name != v.name {
		if a, wrong := cl.badName(c, in.Name); wrong {
			return a
		}
	}
	if a, wrong := badLabels(in.Labels); wrong {
		return a
	}
	if in.Name != "" {
		v.name = in.Name
	}
	if in.Labels != nil {
		v.labels = cloneLabels(*in.Labels)
	}
	return cl.getServer(c, v)
}

// badName refuses a name that is no hostname or that another server of the project has.
func (cl *Cloud) badName(c *cloudCall, name string) (answer, bool) {
	host := regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)
	if !host.MatchString(name) || strings.Contains(name, "..") {
		return wrongField("name", "is not a valid hostname"), true
	}
	if slices.ContainsFunc(cl.all(c), func(v *virtual) bool { return v.name == name }) {
		return notUniqueField("name"), true
	}
	return answer{}, false
}

func (cl *Cloud) deleteServer(c *cloudCall, v *virtual) answer {
	if a, busy := v.busy(); busy {
		return a
	}
	if v.guarded {
		return refuse(http.StatusLocked, "protected", "server deletion is protected")
	}
	v.phase = "deleting"
	a := cl.work(c, v, "delete_server", 2*time.Second, func() { cl.world.RemoveMachine(v.Machine) }, func() {
		delete(c.servers, v.Machine)
	})
	return ok(schema.ServerDeleteResponse{Action: a.view()})
}

// UserData gives what a server was created with, "" if nothing; for the metadata service.
func (cl *Cloud) UserData(m *world.Machine) string {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if p := cl.projects[m.Project]; p != nil && p.servers[m] != nil {
		return p.servers[m].userData
	}
	return ""
}

// primaryIPs lists the addresses of the servers. The simulator has no unassigned ones.
func (cl *Cloud) primaryIPs(c *cloudCall) []item {
	var all []item
	add := func(v *virtual, id int64, kind, ip string) {
		name := "primary_ip-" + strconv.FormatInt(id, 10)
		all = append(all, item{id: id, name: name, created: v.created, fields: map[string]string{"ip": ip}, view: show(schema.PrimaryIP{
			ID: id, IP: ip, Type: kind,
			Name: name, AssigneeID: &v.Number, AssigneeType: "server", AutoDelete: true, DNSPtr: []schema.PrimaryIPDNSPTR{}, Location: v.place,
			Labels: map[string]string{}, Created: apiTime(v.created),
		})})
	}
	for _, v := range cl.all(c) {
		if v.v4 != 0 {
			add(v, v.v4, "ipv4", v.IPv4.String())
		}
		if v.v6 != 0 {
			add(v, v.v6, "ipv6", v.IPv6Net.Masked().String())
		}
	}
	return all
}

func (cl *Cloud) listPrimaryIPs(c *cloudCall) answer { return list(c, "primary_ips", cl.primaryIPs(c)) }

func (cl *Cloud) getPrimaryIP(c *cloudCall) answer {
	return oneOf("primary_ip", func() []item { return cl.primaryIPs(c) })(c)
}
