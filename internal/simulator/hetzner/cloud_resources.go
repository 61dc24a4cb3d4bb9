package hetzner

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	"golang.org/x/crypto/ssh"
)

// resource is a project object other than a server. See resourceKinds.
type resource interface {
	meta() *resourceMeta
	// view returns the object as the API sends it. servers are all servers of the project.
	view(servers []*cloudServer) any
}

// resourceMeta holds the fields common to all resources.
type resourceMeta struct {
	ID      int64
	Name    string
	Labels  map[string]string
	Created time.Time

	protected bool // against deletion
}

func (m *resourceMeta) meta() *resourceMeta { return m }

type sshKey struct {
	resourceMeta
	Fingerprint string
	PublicKey   string
	public      ssh.PublicKey
}

func (k *sshKey) view([]*cloudServer) any {
	return schema.SSHKey{ID: k.ID, Name: k.Name, Labels: k.Labels, Created: k.Created, Fingerprint: k.Fingerprint, PublicKey: k.PublicKey}
}

type network struct {
	resourceMeta
	request schema.NetworkCreateRequest
	project *project
	ipRange netip.Prefix
	Subnets []subnet
}

// subnet has null for vswitch_id unless it is on a vSwitch. The library's type would omit the field.
type subnet struct {
	schema.NetworkSubnet
	VSwitchID *int64 `json:"vswitch_id"`
}

func (n *network) view(servers []*cloudServer) any {
	isAttached := func(v *cloudServer) bool {
		return slices.ContainsFunc(v.networks, func(a schema.ServerPrivateNet) bool { return a.Network == n.ID })
	}
	return struct {
		schema.Network
		Subnets []subnet `json:"subnets"`
	}{schema.Network{
		ID: n.ID, Name: n.Name, Labels: n.Labels, Created: n.Created,
		Protection: schema.NetworkProtection{Delete: n.protected},
		IPRange:    n.request.IPRange, Routes: append([]schema.NetworkRoute{}, n.request.Routes...), ExposeRoutesToVSwitch: n.request.ExposeRoutesToVSwitch,
		Servers: serverIDs(servers, isAttached), LoadBalancers: n.project.balancerIDs(func(b *loadBalancer) bool { return b.network == n }),
	}, n.Subnets}
}

type placementGroup struct{ resourceMeta }

func (g *placementGroup) view(servers []*cloudServer) any {
	members := serverIDs(servers, func(v *cloudServer) bool { return v.placementGroupID == g.ID })
	return schema.PlacementGroup{ID: g.ID, Name: g.Name, Labels: g.Labels, Created: g.Created, Type: "spread", Servers: members}
}

// serverIDs returns the ids of the matching servers. It never returns nil, which would be sent as null.
func serverIDs(servers []*cloudServer, matches func(*cloudServer) bool) []int64 {
	ids := []int64{}
	for _, v := range servers {
		if matches(v) {
			ids = append(ids, v.Number)
		}
	}
	return ids
}

// resourceRequest has the fields that all requests to create or update a resource share.
type resourceRequest = schema.SSHKeyUpdateRequest

type resourceKind struct {
	plural, singular string
	create           func(c *cloudCall, h resourceMeta) (resource, response) // returns the resource, or nil and an error response
}

func (cl *Cloud) resourceKinds() []resourceKind {
	return []resourceKind{
		{"ssh_keys", "ssh_key", newSSHKey},
		{"networks", "network", newNetwork},
		{"firewalls", "firewall", newCloudFirewall},
		{"placement_groups", "placement_group", newPlacementGroup},
		{"load_balancers", "load_balancer", cl.newLoadBalancer},
		{"volumes", "volume", cl.newVolume},
		{"certificates", "certificate", newCertificate},
	}
}

// findResource returns nil if there is no such resource.
func (p *project) findResource(plural string, id int64) resource {
	for _, res := range p.resources[plural] {
		if res.meta().ID == id {
			return res
		}
	}
	return nil
}

func (cl *Cloud) listResourcesHandler(kind resourceKind) func(*cloudCall) response {
	return func(c *cloudCall) response {
		var all []listItem
		for _, res := range c.resources[kind.plural] {
			meta := res.meta()
			i := listItem{id: meta.ID, name: meta.Name, labels: meta.Labels, view: func() any { return res.view(cl.projectServers(c)) }}
			if k, isKey := res.(*sshKey); isKey {
				i.fields = map[string]string{"fingerprint": k.Fingerprint}
			}
			all = append(all, i)
		}
		return listResponse(c, kind.plural, all)
	}
}

func (cl *Cloud) withResource(kind resourceKind, handle func(*cloudCall, resource) response) func(*cloudCall) response {
	return func(c *cloudCall) response {
		res := c.findResource(kind.plural, parseID(c.args[0]))
		if res == nil {
			return notFound(strings.ReplaceAll(kind.singular, "_", " "))
		}
		return handle(c, res)
	}
}

func (cl *Cloud) getResourceHandler(kind resourceKind) func(*cloudCall) response {
	return cl.withResource(kind, func(c *cloudCall, res resource) response {
		return okResponse(map[string]any{kind.singular: res.view(cl.projectServers(c))})
	})
}

func (cl *Cloud) createResourceHandler(kind resourceKind) func(*cloudCall) response {
	return func(c *cloudCall) response {
		in, errResp, ok := decodeBody[resourceRequest](c)
		switch {
		case !ok:
			return errResp
		case in.Name == "":
			return invalidField("name", "is required")
		}
		if resp, rejected := rejectInvalidLabels(in.Labels); rejected {
			return resp
		}
		meta := resourceMeta{ID: cl.newID(), Name: in.Name, Labels: map[string]string{}, Created: apiTime(c.now)}
		if in.Labels != nil {
			meta.Labels = cloneLabels(*in.Labels)
		}
		res, errResp := kind.create(c, meta)
		if res == nil {
			return errResp
		}
		b, isBalancer := res.(*loadBalancer)
		if c.isNameTaken(kind, in.Name) {
			if isBalancer {
				b.close()
			}
			return uniquenessError("name")
		}
		body := map[string]any{}
		switch res.(type) {
		case *loadBalancer, *volume, *certificate:
			body["action"] = cl.startResourceAction(c, "create_"+kind.singular, kind.singular, res).view()
		}
		if f, isFirewall := res.(*cloudFirewall); isFirewall {
			actions, errResp := cl.applyFirewall(c, f)
			if actions == nil {
				return errResp
			}
			body["actions"] = actions
		}
		c.resources[kind.plural] = append(c.resources[kind.plural], res)
		body[kind.singular] = res.view(cl.projectServers(c))
		return response{status: http.StatusCreated, body: body}
	}
}

func (p *project) isNameTaken(kind resourceKind, name string) bool {
	return slices.ContainsFunc(p.resources[kind.plural], func(t resource) bool { return t.meta().Name == name })
}

func (cl *Cloud) updateResourceHandler(kind resourceKind) func(*cloudCall) response {
	return cl.withResource(kind, func(c *cloudCall, res resource) response {
		in, errResp, ok := decodeBody[resourceRequest](c)
		if !ok {
			return errResp
		}
		if in.Name != "" && in.Name != res.meta().Name && c.isNameTaken(kind, in.Name) {
			return uniquenessError("name")
		}
		if resp, rejected := rejectInvalidLabels(in.Labels); rejected {
			return resp
		}
		if in.Name != "" {
			res.meta().Name = in.Name
		}
		if in.Labels != nil {
			res.meta().Labels = cloneLabels(*in.Labels)
		}
		return okResponse(map[string]any{kind.singular: res.view(cl.projectServers(c))})
	})
}

func (cl *Cloud) deleteResourceHandler(kind resourceKind) func(*cloudCall) response {
	return cl.withResource(kind, func(c *cloudCall, res resource) response {
		if res.meta().protected {
			return cloudError(http.StatusLocked, "protected", kind.singular+" deletion is protected")
		}
		if v, isVolume := res.(*volume); isVolume && v.server != nil {
			return unprocessable("service_error", "volume is still attached to a server")
		}
		if f, isFirewall := res.(*cloudFirewall); isFirewall && !cl.releaseFirewall(c, f) {
			return cloudError(http.StatusUnprocessableEntity, "resource_in_use", "firewall is still in use")
		}
		for _, v := range cl.projectServers(c) { // deleting a network or a group detaches its servers
			c.leaveNetwork(v, res.meta().ID)
			if v.placementGroupID == res.meta().ID {
				v.placementGroupID = 0
			}
		}
		for _, b := range c.balancers() {
			if res == b {
				b.close()
			} else if res == b.network {
				b.network = nil
			}
		}
		c.resources[kind.plural] = slices.DeleteFunc(c.resources[kind.plural], func(o resource) bool { return o == res })
		if b, isBalancer := res.(*loadBalancer); isBalancer { // hcloud-go expects an action
			a := cl.startResourceAction(c, "delete_load_balancer", kind.singular, b)
			return okResponse(map[string]any{"action": a.view()})
		}
		return response{status: http.StatusNoContent}
	})
}

// newSSHKey requires a unique fingerprint as well as a unique name.
func newSSHKey(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.SSHKeyCreateRequest](c)
	if !ok {
		return nil, errResp
	}
	public := parseKey(in.PublicKey)
	if public == nil {
		return nil, invalidField("public_key", "is not a valid SSH public key")
	}
	k := &sshKey{resourceMeta: meta, Fingerprint: ssh.FingerprintLegacyMD5(public), PublicKey: strings.TrimSpace(in.PublicKey), public: public}
	if slices.ContainsFunc(c.resources["ssh_keys"], func(t resource) bool { return t.(*sshKey).Fingerprint == k.Fingerprint }) {
		return nil, uniquenessError("fingerprint")
	}
	return k, response{}
}

func newNetwork(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.NetworkCreateRequest](c)
	if !ok {
		return nil, errResp
	}
	ipRange, err := netip.ParsePrefix(in.IPRange)
	if err != nil {
		return nil, invalidField("ip_range", "is not a network")
	}
	n := &network{resourceMeta: meta, request: in, project: c.project, ipRange: ipRange.Masked(), Subnets: []subnet{}}
	for _, s := range in.Subnets {
		if resp, refused := n.tryAddSubnet(s); refused {
			return nil, resp
		}
	}
	return n, response{}
}

// findFreeIP returns the wanted address if it is free or, without one, the first free address in the last subnet that has one. A
// subnet's first two addresses are reserved.
func (n *network) findFreeIP(wantIP *string, used map[string]bool) (string, bool) {
	for _, s := range slices.Backward(n.Subnets) {
		r, err := netip.ParsePrefix(s.IPRange)
		if err != nil || s.Type == "vswitch" {
			continue
		}
		if wantIP != nil && *wantIP != "" {
			if a, err := netip.ParseAddr(*wantIP); err == nil && r.Contains(a) && !used[*wantIP] {
				return *wantIP, true
			}
			continue
		}
		for a := r.Masked().Addr().Next().Next(); r.Contains(a); a = a.Next() {
			if !used[a.String()] {
				return a.String(), true
			}
		}
	}
	return "", false
}

func newPlacementGroup(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.PlacementGroupCreateRequest](c)
	switch {
	case !ok:
		return nil, errResp
	case in.Type != "spread":
		return nil, invalidField("type", "must be spread")
	case len(c.resources["placement_groups"]) >= maxPlacementGroups:
		return nil, projectLimitExceeded("placement_group_limit", "placement group limit reached")
	}
	return &placementGroup{resourceMeta: meta}, response{}
}
