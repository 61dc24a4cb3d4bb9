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

// thing is an object of a project that is only kept: an SSH key, a network, a firewall, a placement group.
type thing interface {
	top() *head
	// view returns the object as the API sends it. servers are all servers of the project.
	view(servers []*virtual) any
}

// head is what they have in common.
type head struct {
	ID      int64
	Name    string
	Labels  map[string]string
	Created time.Time
}

func (h *head) top() *head { return h }

type sshKey struct {
	head
	Fingerprint string
	PublicKey   string
	public      ssh.PublicKey
}

func (k *sshKey) view([]*virtual) any {
	return schema.SSHKey{ID: k.ID, Name: k.Name, Labels: k.Labels, Created: k.Created, Fingerprint: k.Fingerprint, PublicKey: k.PublicKey}
}

type network struct {
	head
	request schema.NetworkCreateRequest
	Subnets []subnet
}

// subnet has null for vswitch_id unless it is on a vSwitch. The library's type would omit the field.
type subnet struct {
	schema.NetworkSubnet
	VSwitchID *int64 `json:"vswitch_id"`
}

func (n *network) view(servers []*virtual) any {
	isAttached := func(v *virtual) bool {
		return slices.ContainsFunc(v.nets, func(a schema.ServerPrivateNet) bool { return a.Network == n.ID })
	}
	return struct {
		schema.Network
		Subnets []subnet `json:"subnets"`
	}{schema.Network{
		ID: n.ID, Name: n.Name, Labels: n.Labels, Created: n.Created,
		IPRange: n.request.IPRange, Routes: append([]schema.NetworkRoute{}, n.request.Routes...), ExposeRoutesToVSwitch: n.request.ExposeRoutesToVSwitch,
		Servers: serverIDs(servers, isAttached), LoadBalancers: []int64{},
	}, n.Subnets}
}

type cloudFirewall struct {
	head
	Rules []schema.FirewallRule
}

func (f *cloudFirewall) appliesTo(v *virtual) bool { return slices.Contains(v.walls, f.ID) }

func (f *cloudFirewall) view(servers []*virtual) any {
	appliedTo := []schema.FirewallResource{}
	for _, id := range serverIDs(servers, f.appliesTo) {
		appliedTo = append(appliedTo, schema.FirewallResource{Type: "server", Server: &schema.FirewallResourceServer{ID: id}})
	}
	return schema.Firewall{ID: f.ID, Name: f.Name, Labels: f.Labels, Created: f.Created, Rules: f.Rules, AppliedTo: appliedTo}
}

type placementGroup struct{ head }

func (g *placementGroup) view(servers []*virtual) any {
	members := serverIDs(servers, func(v *virtual) bool { return v.group == g.ID })
	return schema.PlacementGroup{ID: g.ID, Name: g.Name, Labels: g.Labels, Created: g.Created, Type: "spread", Servers: members}
}

// serverIDs returns the ids of the matching servers. It never returns nil, which would be sent as null.
func serverIDs(servers []*virtual, matches func(*virtual) bool) []int64 {
	ids := []int64{}
	for _, v := range servers {
		if matches(v) {
			ids = append(ids, v.Number)
		}
	}
	return ids
}

// thingRequest has the fields that all requests to create or update a thing share.
type thingRequest = schema.SSHKeyUpdateRequest

// shelf serves one kind of thing.
type shelf struct {
	plural, singular string
	make             func(c *cloudCall, h head) (thing, answer) // nil and a refusal, or the thing
}

func shelves() []shelf {
	return []shelf{
		{"ssh_keys", "ssh_key", newSSHKey},
		{"networks", "network", newNetwork},
		{"firewalls", "firewall", newCloudFirewall},
		{"placement_groups", "placement_group", newPlacementGroup},
	}
}

// thing finds one by id, nil if there is none.
func (p *project) thing(plural string, id int64) thing {
	for _, t := range p.shelves[plural] {
		if t.top().ID == id {
			return t
		}
	}
	return nil
}

func (cl *Cloud) listThings(s shelf) func(*cloudCall) answer {
	return func(c *cloudCall) answer {
		var all []item
		for _, t := range c.shelves[s.plural] {
			h := t.top()
			i := item{id: h.ID, name: h.Name, labels: h.Labels, view: func() any { return t.view(cl.all(c)) }}
			if k, isKey := t.(*sshKey); isKey {
				i.fields = map[string]string{"fingerprint": k.Fingerprint}
			}
			all = append(all, i)
		}
		return list(c, s.plural, all)
	}
}

func (cl *Cloud) withThing(s shelf, handle func(*cloudCall, thing) answer) func(*cloudCall) answer {
	return func(c *cloudCall) answer {
		t := c.thing(s.plural, number(c.args[0]))
		if t == nil {
			return notFound(strings.ReplaceAll(s.singular, "_", " "))
		}
		return handle(c, t)
	}
}

func (cl *Cloud) getThing(s shelf) func(*cloudCall) answer {
	return cl.withThing(s, func(c *cloudCall, t thing) answer { return ok(map[string]any{s.singular: t.view(cl.all(c))}) })
}

func (cl *Cloud) createThing(s shelf) func(*cloudCall) answer {
	return func(c *cloudCall) answer {
		in, refusal, good := read[thingRequest](c)
		switch {
		case !good:
			return refusal
		case in.Name == "":
			return wrongField("name", "is required")
		}
		if a, wrong := badLabels(in.Labels); wrong {
			return a
		}
		h := head{ID: cl.id(), Name: in.Name, Labels: map[string]string{}, Created: apiTime(c.now)}
		if in.Labels != nil {
			h.Labels = cloneLabels(*in.Labels)
		}
		t, refusal := s.make(c, h)
		if t == nil {
			return refusal
		}
		if c.named(s, in.Name) {
			return notUniqueField("name")
		}
		c.shelves[s.plural] = append(c.shelves[s.plural], t)
		body := map[string]any{s.singular: t.view(cl.all(c))}
		if s.plural == "firewalls" {
			body["actions"] = []any{}
		}
		return answer{status: http.StatusCreated, body: body}
	}
}

func (p *project) named(s shelf, name string) bool {
	return slices.ContainsFunc(p.shelves[s.plural], func(t thing) bool { return t.top().Name == name })
}

func (cl *Cloud) updateThing(s shelf) func(*cloudCall) answer {
	return cl.withThing(s, func(c *cloudCall, t thing) answer {
		in, refusal, good := read[thingRequest](c)
		if !good {
			return refusal
		}
		if in.Name != "" && in.Name != t.top().Name && c.named(s, in.Name) {
			return notUniqueField("name")
		}
		if a, wrong := badLabels(in.Labels); wrong {
			return a
		}
		if in.Name != "" {
			t.top().Name = in.Name
		}
		if in.Labels != nil {
			t.top().Labels = cloneLabels(*in.Labels)
		}
		return ok(map[string]any{s.singular: t.view(cl.all(c))})
	})
}

func (cl *Cloud) deleteThing(s shelf) func(*cloudCall) answer {
	return cl.withThing(s, func(c *cloudCall, t thing) answer {
		if f, isWall := t.(*cloudFirewall); isWall && slices.ContainsFunc(cl.all(c), f.appliesTo) {
			return refuse(http.StatusUnprocessableEntity, "resource_in_use", "firewall is still in use")
		}
		for _, v := range cl.all(c) { // deleting a network or a group detaches its servers
			v.nets = slices.DeleteFunc(v.nets, func(a schema.ServerPrivateNet) bool { return a.Network == t.top().ID })
			if v.group == t.top().ID {
				v.group = 0
			}
		}
		c.shelves[s.plural] = slices.DeleteFunc(c.shelves[s.plural], func(o thing) bool { return o == t })
		return answer{status: http.StatusNoContent}
	})
}

// newSSHKey: the fingerprint is as unique as the name.
func newSSHKey(c *cloudCall, h head) (thing, answer) {
	in, refusal, good := read[schema.SSHKeyCreateRequest](c)
	if !good {
		return nil, refusal
	}
	public := parseKey(in.PublicKey)
	if public == nil {
		return nil, wrongField("public_key", "is not a valid SSH public key")
	}
	k := &sshKey{head: h, Fingerprint: ssh.FingerprintLegacyMD5(public), PublicKey: strings.TrimSpace(in.PublicKey), public: public}
	if slices.ContainsFunc(c.shelves["ssh_keys"], func(t thing) bool { return t.(*sshKey).Fingerprint == k.Fingerprint }) {
		return nil, notUniqueField("fingerprint")
	}
	return k, answer{}
}

func newNetwork(c *cloudCall, h head) (thing, answer) {
	in, refusal, good := read[schema.NetworkCreateRequest](c)
	if !good {
		return nil, refusal
	}
	whole, err := netip.ParsePrefix(in.IPRange)
	if err != nil {
		return nil, wrongField("ip_range", "is not a network")
	}
	n := &network{head: h, request: in, Subnets: []subnet{}}
	for _, s := range in.Subnets {
		r, err := netip.ParsePrefix(s.IPRange)
		if err != nil || !whole.Contains(r.Addr()) {
			return nil, wrongField("subnets", "is not inside of the network")
		}
		s.Gateway = whole.Masked().Addr().Next().String() // of the whole network
		next := subnet{NetworkSubnet: s}
		if s.VSwitchID != 0 {
			next.VSwitchID = &s.VSwitchID
		}
		n.Subnets = append(n.Subnets, next)
	}
	return n, answer{}
}

// free gives the wanted address, or the first of a subnet that nobody has; the first two are the network's.
func (n *network) free(want *string, used map[string]bool) (string, bool) {
	for _, s := range n.Subnets {
		r, err := netip.ParsePrefix(s.IPRange)
		if err != nil {
			continue
		}
		if want != nil && *want != "" {
			if a, err := netip.ParseAddr(*want); err == nil && r.Contains(a) && !used[*want] {
				return *want, true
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

func newCloudFirewall(c *cloudCall, h head) (thing, answer) {
	in, refusal, good := read[schema.FirewallCreateRequest](c)
	if !good {
		return nil, refusal
	}
	if len(in.Rules) > 50 {
		return nil, wrongField("rules", "too many rules")
	}
	f := &cloudFirewall{head: h, Rules: []schema.FirewallRule{}}
	for _, r := range in.Rules {
		r.SourceIPs, r.DestinationIPs = append([]string{}, r.SourceIPs...), append([]string{}, r.DestinationIPs...)
		f.Rules = append(f.Rules, schema.FirewallRule(r))
	}
	return f, answer{}
}

func newPlacementGroup(c *cloudCall, h head) (thing, answer) {
	in, refusal, good := read[schema.PlacementGroupCreateRequest](c)
	switch {
	case !good:
		return nil, refusal
	case in.Type != "spread":
		return nil, wrongField("type", "must be spread")
	}
	return &placementGroup{head: h}, answer{}
}
