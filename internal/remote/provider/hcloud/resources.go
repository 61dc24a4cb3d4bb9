package hcloud

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Resources implements provider.ResourceDriver.
func (d *Driver) Resources(ctx context.Context) ([]provider.Resource, error) {
	_, all, err := d.listResources(ctx, d.networks, d.certificates)
	return all, err
}

// Billed implements provider.ResourceDriver. Unlike Catalog, it includes the types that are no longer sold.
func (d *Driver) Billed(ctx context.Context) (fleet.PriceList, []provider.Resource, error) {
	prices, all, err := d.listResources(ctx)
	list := fleet.PriceList{Servers: map[string]map[string]fleet.Price{}, IPv4: map[string]fleet.Price{}}
	for _, t := range prices.ServerTypes {
		byLocation := map[string]fleet.Price{}
		for _, p := range t.Pricings {
			byLocation[p.Location.Name] = fleet.Price{Net: p.Monthly.Net, Currency: prices.Currency}
			list.IPv4[p.Location.Name] = monthlyOfIPv4(p.Location.Name, prices)
		}
		list.Servers[t.ServerType.Name] = byLocation
	}
	if err == nil {
		list.Ends, err = d.announcedEnds(ctx)
	}
	return list, all, err
}

type resourceLister func(context.Context, hcloud.Pricing) ([]provider.Resource, error)

// listResources lists the resources that cost money, and then those of the other listers.
func (d *Driver) listResources(ctx context.Context, other ...resourceLister) (hcloud.Pricing, []provider.Resource, error) {
	prices, _, err := d.api.Pricing.Get(ctx)
	if err != nil {
		return prices, nil, d.wrapError(ctx, err, "read the prices")
	}
	var all []provider.Resource
	billed := []resourceLister{d.volumes, d.floatingIPs, d.primaryIPs, d.snapshots, d.balancers}
	for _, list := range append(billed, other...) {
		found, err := list(ctx, prices)
		if err != nil {
			return prices, nil, err
		}
		all = append(all, found...)
	}
	return prices, all, nil
}

func (d *Driver) volumes(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	volumes, err := d.api.Volume.All(ctx)
	if err == nil {
		err = d.findServersOf(ctx, volumes)
	}
	for _, v := range volumes {
		size := strconv.Itoa(v.Size)
		all = append(all, provider.Resource{
			Kind: provider.Volume, ID: strconv.FormatInt(v.ID, 10), Name: v.Name, Detail: size + " GB", Location: nameOfLocation(v.Location),
			ServerID: idOfServer(v.Server), Monthly: priceOfGB(prices.Volume.PerGBMonthly, prices.Currency, size),
			Labels: v.Labels, Protected: v.Protection.Delete,
		})
	}
	return all, d.wrapError(ctx, err, "list volumes")
}

// findServersOf asks the servers before it believes that a volume is detached. Hetzner is removing a volume's own field.
func (d *Driver) findServersOf(ctx context.Context, volumes []*hcloud.Volume) error {
	if len(volumes) == 0 || slices.ContainsFunc(volumes, func(v *hcloud.Volume) bool { return v.Server != nil }) {
		return nil
	}
	servers, err := d.api.Server.All(ctx)
	holders := map[int64]*hcloud.Server{}
	for _, s := range servers {
		for _, v := range s.Volumes {
			holders[v.ID] = s
		}
	}
	for _, v := range volumes {
		v.Server = holders[v.ID]
	}
	return err
}

func (d *Driver) floatingIPs(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	ips, err := d.api.FloatingIP.All(ctx)
	for _, ip := range ips {
		r := provider.Resource{
			Kind: provider.FloatingIP, ID: strconv.FormatInt(ip.ID, 10), Name: ip.Name, Detail: ip.IP.String(), Location: nameOfLocation(ip.HomeLocation), ServerID: idOfServer(ip.Server),
		}
		for _, ofType := range prices.FloatingIPs {
			for _, p := range ofType.Pricings {
				if ofType.Type == ip.Type && nameOfLocation(p.Location) == r.Location {
					r.Monthly = fleet.Price{Net: p.Monthly.Net, Gross: p.Monthly.Gross, Currency: prices.Currency}
				}
			}
		}
		all = append(all, r)
	}
	return all, d.wrapError(ctx, err, "list floating IPs")
}

// primaryIPs leaves out IPv6 networks, which are free, and the addresses that are deleted with their server.
func (d *Driver) primaryIPs(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	ips, err := d.api.PrimaryIP.All(ctx)
	for _, ip := range ips {
		if ip.Type != hcloud.PrimaryIPTypeIPv4 || ip.AutoDelete && ip.AssigneeID != 0 {
			continue
		}
		r := provider.Resource{Kind: provider.PrimaryIP, ID: strconv.FormatInt(ip.ID, 10), Name: ip.Name, Detail: ip.IP.String(), Location: nameOfLocation(ip.Location)}
		if ip.AssigneeID != 0 {
			r.ServerID = strconv.FormatInt(ip.AssigneeID, 10)
		}
		for _, ofType := range prices.PrimaryIPs {
			for _, p := range ofType.Pricings {
				if ofType.Type == string(ip.Type) && p.Location == r.Location {
					r.Monthly = fleet.Price{Net: p.Monthly.Net, Gross: p.Monthly.Gross, Currency: prices.Currency}
				}
			}
		}
		all = append(all, r)
	}
	return all, d.wrapError(ctx, err, "list primary IPs")
}

func (d *Driver) snapshots(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	images, err := d.api.Image.AllWithOpts(ctx, hcloud.ImageListOpts{ListOpts: hcloud.ListOpts{PerPage: pageSize}, Type: []hcloud.ImageType{hcloud.ImageTypeSnapshot}})
	for _, image := range images {
		id, size := strconv.FormatInt(image.ID, 10), fmt.Sprintf("%.2f", image.ImageSize)
		all = append(all, provider.Resource{
			Kind: provider.Snapshot, ID: id, Name: cmp.Or(image.Description, id), Detail: size + " GB",
			ServerID: idOfServer(image.CreatedFrom), Monthly: priceOfGB(prices.Image.PerGBMonth, prices.Currency, size),
		})
	}
	return all, d.wrapError(ctx, err, "list snapshots")
}

func (d *Driver) balancers(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	balancers, err := d.api.LoadBalancer.All(ctx)
	for _, b := range balancers {
		r := balancerResource(b)
		r.Monthly = monthlyOfBalancer(r.Detail, r.Location, prices)
		all = append(all, r)
	}
	return all, d.wrapError(ctx, err, "list load balancers")
}

func balancerResource(b *hcloud.LoadBalancer) provider.Resource {
	converted := convertBalancer(b)
	return provider.Resource{
		Kind: provider.Balancer, ID: converted.ID, Name: b.Name, Detail: b.LoadBalancerType.Name,
		Location: nameOfLocation(b.Location), Zone: converted.Zone, Address: converted.Address,
		Targets: resolveTargets(b.Targets), Labels: b.Labels, Protected: b.Protection.Delete, CreatedAt: b.Created,
	}
}

func (d *Driver) networks(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	networks, err := d.api.Network.AllWithOpts(ctx, hcloud.NetworkListOpts{
		ListOpts: hcloud.ListOpts{PerPage: pageSize, LabelSelector: provider.ManagerLabel},
	})
	for _, n := range networks {
		r := networkResource(n)
		r.Monthly = fleet.Price{Currency: prices.Currency}.Rounded()
		all = append(all, r)
	}
	return all, d.wrapError(ctx, err, "list networks")
}

func networkResource(n *hcloud.Network) provider.Resource {
	r := provider.Resource{
		Kind: provider.CloudNetwork, ID: strconv.FormatInt(n.ID, 10), Name: n.Name, Detail: n.IPRange.String(),
		Targets: lists.Map(n.Servers, idOfServer), Labels: n.Labels, Protected: n.Protection.Delete,
	}
	for _, b := range n.LoadBalancers {
		r.Balancers = append(r.Balancers, strconv.FormatInt(b.ID, 10))
	}
	if len(n.Subnets) > 0 {
		r.Zone = string(n.Subnets[0].NetworkZone)
	}
	return r
}

func (d *Driver) certificates(ctx context.Context, prices hcloud.Pricing) (all []provider.Resource, err error) {
	certificates, err := d.api.Certificate.AllWithOpts(ctx, hcloud.CertificateListOpts{
		ListOpts: hcloud.ListOpts{PerPage: pageSize, LabelSelector: provider.ServiceLabel},
	})
	for _, c := range certificates {
		r := provider.Resource{
			Kind: provider.Certificate, ID: strconv.FormatInt(c.ID, 10), Name: c.Name, Labels: c.Labels,
			Detail: fleet.JoinTruncated(c.DomainNames, 2), Monthly: fleet.Price{Currency: prices.Currency}.Rounded(),
		}
		for _, user := range c.UsedBy {
			r.Balancers = append(r.Balancers, strconv.FormatInt(user.ID, 10))
		}
		all = append(all, r)
	}
	return all, d.wrapError(ctx, err, "list certificates")
}

// resolveTargets returns server IDs and IP addresses, including the servers that label selectors match.
func resolveTargets(targets []hcloud.LoadBalancerTarget) (all []string) {
	for _, t := range targets {
		if target := convertTarget(t); target.Selector == "" {
			all = append(all, cmp.Or(target.ProviderID, target.IP))
		}
		all = append(all, resolveTargets(t.Targets)...)
	}
	return all
}

// priceOfGB multiplies a price by a decimal size. It returns no price if the API has named none.
func priceOfGB(perGB hcloud.Price, currency, size string) fleet.Price {
	gb, _ := new(big.Rat).SetString(size)
	net, hasNet := new(big.Rat).SetString(perGB.Net)
	gross, hasGross := new(big.Rat).SetString(perGB.Gross)
	if gb == nil || !hasNet || !hasGross {
		return fleet.Price{}
	}
	return fleet.Price{Net: net.Mul(net, gb).FloatString(10), Gross: gross.Mul(gross, gb).FloatString(10), Currency: currency}
}

func nameOfLocation(l *hcloud.Location) string {
	if l == nil {
		return ""
	}
	return l.Name
}

func idOfServer(s *hcloud.Server) string {
	if s == nil {
		return ""
	}
	return strconv.FormatInt(s.ID, 10)
}

// DeleteEmptySpreadGroups implements provider.ResourceDriver. A group names a deleted server for some more seconds, and is then
// left for the next call.
func (d *Driver) DeleteEmptySpreadGroups(ctx context.Context, manager string) error {
	groups, err := d.api.PlacementGroup.AllWithOpts(ctx, hcloud.PlacementGroupListOpts{
		ListOpts: hcloud.ListOpts{PerPage: pageSize, LabelSelector: provider.ManagerLabel + "=" + manager},
	})
	if err != nil {
		return d.wrapError(ctx, err, "list placement groups")
	}
	for _, g := range groups {
		if len(g.Servers) > 0 || g.Labels[provider.ManagerLabel] != manager {
			continue
		}
		if _, err := d.api.PlacementGroup.Delete(ctx, g); err != nil && !hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
			return d.wrapError(ctx, err, "delete placement group %s", g.Name)
		}
	}
	return nil
}

// DeleteUnusedFirewalls implements provider.ResourceDriver.
func (d *Driver) DeleteUnusedFirewalls(ctx context.Context, owner string) error {
	v, err := d.viewFirewalls(ctx, owner, nil)
	if err != nil {
		return err
	}
	for _, f := range v.own {
		inUse, err := d.isFirewallInUse(ctx, f)
		if err != nil {
			return err
		}
		if inUse {
			continue
		}
		if _, err := d.api.Firewall.Delete(ctx, f); err != nil && !hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
			return d.pendingUnless(ctx, err, "delete firewall "+f.Name)
		}
	}
	return nil
}

// isFirewallInUse looks up each server, because a firewall still names a deleted server for some seconds.
func (d *Driver) isFirewallInUse(ctx context.Context, f *hcloud.Firewall) (bool, error) {
	for _, r := range f.AppliedTo {
		if r.Server == nil { // a user has added a label selector
			return true, nil
		}
		if _, err := d.getServer(ctx, strconv.FormatInt(r.Server.ID, 10)); fleet.KindOf(err) != fleet.NotFound {
			return true, err
		}
	}
	return false, nil
}
