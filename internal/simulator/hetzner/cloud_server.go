package hetzner

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// cloudServer is a machine plus the Cloud's state for it.
type cloudServer struct {
	*world.Machine
	name             string
	labels           map[string]string
	created          time.Time
	serverType       serverType
	location         schema.Location
	image            *schema.Image
	iso              *schema.ISO
	protected        bool // against delete and rebuild
	networks         []schema.ServerPrivateNet
	attaching        []int64                     // IDs of the networks whose attach action still runs
	firewallIDs      []int64                     // applied by ID
	firewalls        map[*cloudFirewall]*ruleSet // in force
	placementGroupID int64                       // 0 if none
	ipv4ID, ipv6ID   int64                       // of the primary IPs
	userData         string
	rescue           *world.Rescue // set by enable_rescue
	armedAt          time.Time     // by the API's clock
	statusOverride   string        // instead of running or off
	runningAction    *action       // locks the server
	lastAction       *action       // the next one waits for it
	orderedWall      time.Time     // zero if it was added to the world directly
	keepsIPv4        bool          // the primary IP has no auto_delete
	deleted          bool          // the API no longer knows it, though its machine may still run

	powerMu       sync.Mutex // serializes power commands and guards the fields below
	powerCommands int        // number so far
	rebooting     bool       // shutting down; will be powered on again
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

func (cl *Cloud) projectServers(c *cloudCall) []*cloudServer {
	var servers []*cloudServer
	for _, m := range cl.world.Machines() {
		if m.Kind == world.Cloud && m.Project == c.Token && !cl.serverFor(c, m).deleted {
			servers = append(servers, cl.serverFor(c, m))
		}
	}
	return servers
}

// DefaultImage is the image reported for a server with a system that was added to the world directly, not through the API.
const DefaultImage = "debian-12"

// serverFor returns the project's state for a machine. It creates the state for machines that were not added through the API.
func (cl *Cloud) serverFor(c *cloudCall, m *world.Machine) *cloudServer {
	v := c.servers[m]
	if v == nil {
		loc, _ := cl.catalog.findLocation(m.Location)
		v = &cloudServer{Machine: m, name: m.Name, labels: map[string]string{}, created: c.now, serverType: cl.catalog.serverTypeOf(m), location: loc}
		if m.OldSystem {
			v.image = cl.catalog.findImage(schema.IDOrName{Name: DefaultImage}, v.serverType.Architecture)
		}
		cl.assignPrimaryIPIDs(v)
		c.servers[m] = v
	}
	return v
}

func (cl *Cloud) assignPrimaryIPIDs(v *cloudServer) {
	if v.IPv4.IsValid() {
		v.ipv4ID = cl.newID()
	}
	if v.IPv6Net.IsValid() {
		v.ipv6ID = cl.newID()
	}
}

func (cl *Cloud) withServer(handle func(*cloudCall, *cloudServer) response) func(*cloudCall) response {
	return func(c *cloudCall) response {
		id := parseID(c.args[0])
		for _, v := range cl.projectServers(c) {
			if v.Number == id {
				return handle(c, v)
			}
		}
		return notFound("server")
	}
}

// status stays "running" while the guest reboots, because Hetzner does not see that.
func (s *cloudServer) status() string {
	s.powerMu.Lock()
	defer s.powerMu.Unlock()
	switch {
	case s.statusOverride != "":
		return s.statusOverride
	case s.rebooting || s.IsOn():
		return "running"
	}
	return "off"
}

// isRescueArmed reports whether the next boot enters the rescue system. It disarms a rescue that is over an hour old.
func (cl *Cloud) isRescueArmed(v *cloudServer, now time.Time) bool {
	if v.rescue == nil || v.ArmedRescue() != v.rescue {
		return false
	}
	if now.Sub(v.armedAt) > cl.world.RealDuration(activationTimeout) {
		v.ArmRescue(nil)
		return false
	}
	return true
}

func (cl *Cloud) viewServer(c *cloudCall, v *cloudServer) serverView {
	s := schema.Server{
		ID: v.Number, Name: v.name, Status: v.status(), Created: apiTime(v.created),
		PrivateNet: v.attachedNetworks(), Location: v.location, Image: v.image, ISO: v.iso,
		RescueEnabled: cl.isRescueArmed(v, c.now), Locked: cl.isLocked(v), IncludedTraffic: 20 << 40,
		Protection: schema.ServerProtection{Delete: v.protected, Rebuild: v.protected}, Labels: v.labels,
		LoadBalancers: c.balancerIDs(func(b *loadBalancer) bool { return b.sendsTo(v) }), PrimaryDiskSize: v.serverType.Disk,
	}
	if g, ok := c.findResource("placement_groups", v.placementGroupID).(*placementGroup); ok {
		s.PlacementGroup = new(g.view(cl.projectServers(c)).(schema.PlacementGroup))
	}
	public := v.publicNetView(c.viewFirewalls(v))
	s.Volumes, public.FloatingIPs = c.attachedTo(v)
	return serverView{Server: s, PublicNet: public, ServerType: v.serverType}
}

func (s *cloudServer) publicNetView(firewalls []schema.ServerFirewall) publicNet {
	p := publicNet{ServerPublicNet: schema.ServerPublicNet{Firewalls: firewalls}}
	if s.ipv4ID != 0 {
		ip := s.IPv4.String()
		p.IPv4 = &schema.ServerPublicNetIPv4{ID: s.ipv4ID, IP: ip, DNSPtr: "static." + ip + ".clients.your-server.de"}
	}
	if s.ipv6ID != 0 {
		p.IPv6 = &schema.ServerPublicNetIPv6{ID: s.ipv6ID, IP: s.IPv6Net.Masked().String(), DNSPtr: []schema.ServerPublicNetIPv6DNSPtr{}}
	}
	return p
}

func (cl *Cloud) listServers(c *cloudCall) response {
	var all []listItem
	for _, v := range cl.projectServers(c) {
		if time.Since(v.orderedWall) < cl.world.RealDuration(cl.cloudFaults.ListLag) {
			continue
		}
		all = append(all, listItem{
			id: v.Number, name: v.name, created: v.created, labels: v.labels, view: func() any { return cl.viewServer(c, v) },
			fields: map[string]string{"status": v.status()},
		})
	}
	return listResponse(c, "servers", all)
}

func (cl *Cloud) getServer(c *cloudCall, v *cloudServer) response {
	return okResponse(map[string]any{"server": cl.viewServer(c, v)})
}

// updateServer changes the name or replaces all labels. Absent fields are left unchanged.
func (cl *Cloud) updateServer(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerUpdateRequest](c)
	if !ok {
		return errResp
	}
	if in.Name != "" && in.Name != v.name {
		if resp, rejected := cl.rejectInvalidName(c, in.Name); rejected {
			return resp
		}
	}
	if resp, rejected := rejectInvalidLabels(in.Labels); rejected {
		return resp
	}
	if in.Name != "" {
		v.name = in.Name
	}
	if in.Labels != nil {
		v.labels = cloneLabels(*in.Labels)
		cl.enforceLater(v, c.firewallsOf(v)...)
	}
	return cl.getServer(c, v)
}

// rejectInvalidName returns an error response and true if name is not a hostname or is taken in the project.
func (cl *Cloud) rejectInvalidName(c *cloudCall, name string) (response, bool) {
	host := regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)
	if !host.MatchString(name) || strings.Contains(name, "..") {
		return invalidField("name", "is not a valid hostname"), true
	}
	if slices.ContainsFunc(cl.projectServers(c), func(v *cloudServer) bool { return v.name == name }) {
		return cloudErrorWithDetails(http.StatusConflict, "uniqueness_error", "server name is already used", struct{}{}), true
	}
	return response{}, false
}

// UserData returns a server's user data for the metadata service, or "".
func (cl *Cloud) UserData(m *world.Machine) string {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if p := cl.projects[m.Project]; p != nil && p.servers[m] != nil {
		return p.servers[m].userData
	}
	return ""
}
