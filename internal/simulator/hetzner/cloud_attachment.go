package hetzner

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// attachments are what outlives a server, and goes on costing. They are only listed: see AddFloatingIP.
type attachments struct {
	floatingIPs   []schema.FloatingIP
	snapshots     []schema.Image
	unassignedIPs []schema.PrimaryIP
}

func (cl *Cloud) attachmentRoutes() (routes []cloudRoute) {
	for plural, items := range map[string]func(*cloudCall) []listItem{
		"floating_ips": floatingIPItems, "primary_ips": cl.primaryIPItems, "images": cl.imageAndSnapshotItems,
	} {
		routes = append(routes,
			cloudRoute{"GET", "/" + plural, func(c *cloudCall) response { return listResponse(c, plural, items(c)) }},
			cloudRoute{"GET", "/" + plural + "/{id}", func(c *cloudCall) response {
				return getHandler(plural[:len(plural)-1], func() []listItem { return items(c) })(c)
			}})
	}
	return append(routes, cloudRoute{"DELETE", "/primary_ips/{id}", cl.deletePrimaryIP})
}

func floatingIPItems(c *cloudCall) (all []listItem) {
	for _, ip := range c.floatingIPs {
		all = append(all, listItem{id: ip.ID, name: ip.Name, created: ip.Created, view: staticView(ip)})
	}
	return all
}

func (cl *Cloud) imageAndSnapshotItems(c *cloudCall) (all []listItem) {
	for _, i := range slices.Concat(cl.catalog.images, c.snapshots) {
		item := listItem{
			id: i.ID, created: *i.Created, labels: i.Labels, view: staticView(i),
			fields: map[string]string{"type": i.Type, "architecture": i.Architecture, "status": i.Status, "bound_to": ""}, // only backups are bound
		}
		if i.Name != nil { // snapshots have none
			item.name = *i.Name
		}
		all = append(all, item)
	}
	return all
}

func (s *cloudServer) primaryIPs() (all []schema.PrimaryIP) {
	add := func(id int64, kind, ip string, autoDelete bool) {
		all = append(all, schema.PrimaryIP{
			ID: id, IP: ip, Type: kind, Name: "primary_ip-" + strconv.FormatInt(id, 10), AssigneeID: new(s.Number), AssigneeType: "server",
			AutoDelete: autoDelete, DNSPtr: []schema.PrimaryIPDNSPTR{}, Location: s.location, Labels: map[string]string{}, Created: apiTime(s.created),
		})
	}
	if s.ipv4ID != 0 {
		add(s.ipv4ID, "ipv4", s.IPv4.String(), !s.keepsIPv4)
	}
	if s.ipv6ID != 0 {
		add(s.ipv6ID, "ipv6", s.IPv6Net.Masked().String(), true)
	}
	return all
}

func (cl *Cloud) primaryIPItems(c *cloudCall) (all []listItem) {
	ips := slices.Clone(c.unassignedIPs)
	for _, v := range cl.projectServers(c) {
		ips = append(ips, v.primaryIPs()...)
	}
	for _, ip := range ips {
		all = append(all, listItem{id: ip.ID, name: ip.Name, created: ip.Created, fields: map[string]string{"ip": ip.IP}, view: staticView(ip)})
	}
	return all
}

func (cl *Cloud) deletePrimaryIP(c *cloudCall) response {
	id := parseID(c.args[0])
	if i := slices.IndexFunc(c.unassignedIPs, func(ip schema.PrimaryIP) bool { return ip.ID == id }); i >= 0 {
		c.unassignedIPs = slices.Delete(c.unassignedIPs, i, i+1)
		return response{status: http.StatusNoContent}
	}
	if slices.ContainsFunc(cl.primaryIPItems(c), func(i listItem) bool { return i.id == id }) {
		return cloudError(http.StatusUnprocessableEntity, "must_be_unassigned", "the Primary IP must be unassigned")
	}
	return notFound("primary_ip")
}

func (s *cloudServer) hasID(id *int64) bool { return id != nil && *id == s.Number }

// attachedTo returns the IDs of a server's volumes and floating IPs.
func (p *project) attachedTo(v *cloudServer) (volumes, floatingIPs []int64) {
	volumes, floatingIPs = []int64{}, []int64{}
	for _, volume := range p.volumes() {
		if volume.server == v {
			volumes = append(volumes, volume.ID)
		}
	}
	for _, ip := range p.floatingIPs {
		if v.hasID(ip.Server) {
			floatingIPs = append(floatingIPs, ip.ID)
		}
	}
	return volumes, floatingIPs
}

func (p *project) releaseAttachments(v *cloudServer) {
	for _, volume := range p.volumes() {
		if volume.server == v {
			volume.server = nil
		}
	}
	for i := range p.floatingIPs {
		if v.hasID(p.floatingIPs[i].Server) {
			p.floatingIPs[i].Server = nil
		}
	}
}
