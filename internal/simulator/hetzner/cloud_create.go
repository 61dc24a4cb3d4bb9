package hetzner

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// createRequest is the body of POST /servers. The API also accepts SSH keys by name, which the library's type cannot hold.
type createRequest struct {
	schema.ServerCreateRequest
	SSHKeys []schema.IDOrName `json:"ssh_keys"`
}

func (in createRequest) wantsIPv4() bool { return in.PublicNet == nil || in.PublicNet.EnableIPv4 }
func (in createRequest) wantsIPv6() bool { return in.PublicNet == nil || in.PublicNet.EnableIPv6 }

// createServer responds with a server that is initializing. Its machine is already in the world.
//
// The order of the real checks is unknown. The name comes last here, so a client that repeats a request which took the last
// server in stock, or the last that the limit allows, is not told that the first one worked.
func (cl *Cloud) createServer(c *cloudCall) response {
	in, errResp, ok := decodeBody[createRequest](c)
	if !ok {
		return errResp
	}
	if resp, rejected := cl.rejectInvalidCreate(c, in); rejected {
		return resp
	}

	kind, img, errResp := cl.findTypeAndImage(in)
	if img == nil {
		return errResp
	}
	loc, errResp := cl.chooseLocation(kind, in.Location)
	if errResp.status != 0 {
		return errResp
	}
	if resp, rejected := cl.rejectOverLimit(c, in, kind); rejected {
		return resp
	}
	if resp, rejected := cl.rejectInvalidName(c, in.Name); rejected {
		return resp
	}

	v := cl.addServer(c, in, kind, loc, img)
	c.servers[v.Machine] = v
	for _, n := range in.Networks {
		if resp, refused := cl.tryAttachNetwork(c, v, n, nil); refused {
			cl.world.RemoveMachine(v.Machine) // it never ran, so this does not wait
			delete(c.servers, v.Machine)
			return resp
		}
	}
	c.record(v).CreatedBy = c.caller
	cl.enforceLater(v, c.firewallsOf(v)...)
	return cl.startCreateActions(c, v, in)
}

// rejectInvalidCreate returns an error response and true if the request has a missing field, an unknown reference, or an invalid
// label.
func (cl *Cloud) rejectInvalidCreate(c *cloudCall, in createRequest) (response, bool) {
	switch {
	case in.Name == "":
		return invalidField("name", "is required"), true
	case in.ServerType == schema.IDOrName{}:
		return invalidField("server_type", "is required"), true
	case in.Image == schema.IDOrName{}:
		return invalidField("image", "is required"), true
	case len(in.UserData) > 32<<10:
		return invalidField("user_data", "is longer than 32 KiB"), true
	case !in.wantsIPv4() && !in.wantsIPv6() && len(in.Networks) == 0:
		return invalidField("public_net", "the server needs a public or a private address"), true
	case len(in.Firewalls) > maxFirewallsPerServer:
		return limitExceeded("firewalls per server"), true
	case in.PlacementGroup != 0 && c.findResource("placement_groups", in.PlacementGroup) == nil:
		return notFound("placement group"), true
	}

	for _, k := range in.SSHKeys {
		if !slices.ContainsFunc(c.resources["ssh_keys"], func(t resource) bool { return refersTo(k, t.meta().ID, t.meta().Name) }) {
			return notFound("ssh key"), true
		}
	}

	for _, f := range in.Firewalls {
		if c.findResource("firewalls", f.Firewall) == nil {
			return notFound("firewall"), true
		}
	}

	return rejectInvalidLabels(in.Labels)
}

// findTypeAndImage resolves the request's server type and image. The image must match the type's architecture.
func (cl *Cloud) findTypeAndImage(in createRequest) (serverType, *schema.Image, response) {
	i := slices.IndexFunc(cl.catalog.types, func(t serverType) bool { return refersTo(in.ServerType, t.ID, t.Name) })
	if i < 0 {
		return serverType{}, nil, invalidField("server_type", "unknown server type")
	}
	img := cl.catalog.findImage(in.Image, cl.catalog.types[i].Architecture)
	if img == nil {
		return serverType{}, nil, invalidField("image", "unknown image for this architecture")
	}
	return cl.catalog.types[i], img, response{}
}

// addServer adds the server's machine to the world.
func (cl *Cloud) addServer(c *cloudCall, in createRequest, kind serverType, loc schema.Location, img *schema.Image) *cloudServer {
	id := cl.newID()
	for slices.ContainsFunc(cl.world.Machines(), func(m *world.Machine) bool { return m.Kind == world.Cloud && m.Number == id }) {
		id = cl.newID()
	}

	ipv4, ipv6 := cl.takeAddresses(id)
	if !in.wantsIPv4() {
		ipv4 = netip.Addr{}
	}
	if !in.wantsIPv6() {
		ipv6 = netip.Prefix{}
	}

	arch := map[string]string{"x86": "amd64", "arm": "arm64"}[kind.Architecture]
	m := cl.world.AddMachine(world.Spec{
		Kind: world.Cloud, Number: id, Name: in.Name, Product: kind.Name, Location: loc.Name,
		Arch: arch, UEFI: bootsByUEFI(kind.Name), Cores: kind.Cores, MemoryBytes: int64(kind.Memory) << 30, IPv4: ipv4, IPv6Net: ipv6,
		Gateway: netip.AddrFrom4([4]byte{172, 31, 1, 1}), Project: c.Token, OldSystem: cl.o.Install == nil,
		Disks: []*world.Disk{{
			Name: "sda", Model: "QEMU HARDDISK", Serial: fmt.Sprintf("drive-scsi0-0-0-0-%d", id), SizeBytes: diskBytes(kind.Disk), Transport: "scsi",
		}},
	})
	v := &cloudServer{
		Machine: m, name: in.Name, labels: map[string]string{}, created: c.now, serverType: kind, location: loc, image: img,
		userData: in.UserData, placementGroupID: in.PlacementGroup, orderedWall: time.Now(),
	}
	cl.assignPrimaryIPIDs(v)

	if in.Labels != nil {
		v.labels = cloneLabels(*in.Labels)
	}
	for _, f := range in.Firewalls {
		v.firewallIDs = append(v.firewallIDs, f.Firewall)
	}
	return v
}

// bootsByUEFI reports whether a server type has UEFI firmware. The cx types and the first generation of cpx have a BIOS.
func bootsByUEFI(typeName string) bool {
	isOldCPX := strings.HasPrefix(typeName, "cpx") && strings.HasSuffix(typeName, "1")
	return !isOldCPX && !strings.HasPrefix(typeName, "cx")
}

// diskBytes returns the real size of a root disk. A "40 GB" disk was observed to have just over 38 GiB.
func diskBytes(gb int) int64 { return int64(gb) * 40961572864 / 40 / 512 * 512 }

// startCreateActions starts create_server, followed by the actions for networks and firewalls, and by start_server unless the
// request opts out.
func (cl *Cloud) startCreateActions(c *cloudCall, v *cloudServer, in createRequest) response {
	v.statusOverride = "initializing"
	nothing, image := func() {}, *v.image
	a := cl.startServerAction(c, v, "create_server", cmp.Or(cl.cloudFaults.CreationTime, 4*time.Second), func() { cl.installImage(v.Machine, image) }, nothing)
	next := []schema.Action{}
	for _, id := range in.Networks {
		next = append(next, cl.startAttachAction(c, v, id).view())
	}
	for _, ref := range in.Firewalls {
		f := c.findResource("firewalls", ref.Firewall).(*cloudFirewall)
		next = append(next, cl.startServerAction(c, v, "apply_firewall", time.Second, func() { cl.enforce(f, v) }, nothing).view())
	}
	if (in.StartAfterCreate == nil || *in.StartAfterCreate) && a.errorCode == "" {
		next = append(next, cl.startServerAction(c, v, "start_server", 2*time.Second, v.PowerOn, nothing).view())
	}
	body := map[string]any{"server": cl.viewServer(c, v), "action": a.view(), "next_actions": next, "root_password": nil}
	if len(in.SSHKeys) == 0 {
		body["root_password"] = randomPassword(16)
	}
	return response{status: http.StatusCreated, body: body}
}

// tryAttachNetwork assigns the server an address in a network. On failure it returns an error response and true.
func (cl *Cloud) tryAttachNetwork(c *cloudCall, v *cloudServer, networkID int64, wantIP *string) (response, bool) {
	n, known := c.findResource("networks", networkID).(*network)
	if !known {
		return notFound("network"), true
	}
	if slices.ContainsFunc(v.networks, func(a schema.ServerPrivateNet) bool { return a.Network == networkID }) {
		return cloudError(http.StatusUnprocessableEntity, "server_already_attached", "server is already attached to this network"), true
	}
	if len(v.networks) >= maxNetworksPerServer {
		return limitExceeded("networks per server"), true
	}
	ip, found := n.findFreeIP(wantIP, c.usedIPs(n))
	if !found {
		return cloudError(http.StatusUnprocessableEntity, "no_subnet_available", "no free address in the network"), true
	}
	v.networks = append(v.networks, schema.ServerPrivateNet{
		Network: networkID, IP: ip, AliasIPs: []string{},
		MACAddress: fmt.Sprintf("86:00:%02x:%02x:%02x:%02x", byte(networkID), byte(v.Number>>16), byte(v.Number>>8), byte(v.Number)),
	})
	c.plugNICs(v)
	return response{}, false
}

func (cl *Cloud) attachToNetwork(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionAttachToNetworkRequest](c)
	if !ok {
		return errResp
	}
	if resp, refused := cl.tryAttachNetwork(c, v, in.Network, in.IP); refused {
		return resp
	}
	return actionCreated(cl.startAttachAction(c, v, in.Network), nil)
}

func (cl *Cloud) detachFromNetwork(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionDetachFromNetworkRequest](c)
	if !ok {
		return errResp
	}
	if !slices.ContainsFunc(v.networks, func(a schema.ServerPrivateNet) bool { return a.Network == in.Network }) {
		return notFound("network attachment")
	}
	return actionCreated(cl.startServerAction(c, v, "detach_from_network", time.Second, func() {}, func() { c.leaveNetwork(v, in.Network) }), nil)
}
