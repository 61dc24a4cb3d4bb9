package adopt

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// nodeFinder discovers the nodes of an unmanaged cluster.
type nodeFinder struct {
	ad        *Adopter
	config    []byte // talosconfig
	inventory []fleet.Server
	facts     []fleet.Facts
}

// listNodes queries the addresses in order until one lists the cluster's nodes. If the user gave an explicit list of node
// addresses, it returns that instead.
func (f *nodeFinder) listNodes(ctx context.Context, addresses, explicit []string) (all []talos.ClusterNode, err error) {
	for _, text := range explicit {
		addr, err := netip.ParseAddr(strings.Trim(text, "[]"))
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "node %q is not an IP address", text).WithHint("use an address such as 203.0.113.10 or 2001:db8::1")
		}
		all = append(all, talos.ClusterNode{Addresses: []netip.Addr{addr}})
	}
	if len(all) > 0 {
		return all, nil
	}

	var problems []error
	otherCluster := 0
	for _, address := range addresses {
		all, err := f.ad.FindNodes(ctx, f.config, address)
		if err == nil {
			return all, nil
		}
		if talos.IsUnknownCA(err) {
			err = fleet.Errorf(fleet.Refused, "the node at %s belongs to another cluster", address)
			otherCluster++
		}
		problems = append(problems, err)
	}
	if len(problems) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "the addresses of the cluster's nodes are unknown").WithHint("specify them: --nodes 203.0.113.10,203.0.113.11")
	}
	if otherCluster == len(problems) {
		return nil, fleet.Errorf(fleet.Refused, "these credentials are not valid for the cluster: %w", errors.Join(problems...)).
			WithHint("pass this cluster's talosconfig, or select its context with --talos-context. Files from before a CA rotation no longer work")
	}
	return nil, fleet.Errorf(fleet.Unavailable, "no node lists the members of the cluster: %w", errors.Join(problems...)).
		WithHint("check that port 50000 is open to this manager. Behind a load balancer, or without discovery, list all nodes: --nodes 203.0.113.10,203.0.113.11")
}

// searchInventory looks among the other servers of the inventory for nodes that are unreachable at the addresses that the
// cluster reports. Nodes may know each other only by private addresses that we cannot reach, and their names may differ from
// their servers'.
func (f *nodeFinder) searchInventory(ctx context.Context, nodes []talos.ClusterNode, found []nodeInfo) {
	unreachable := func(n nodeInfo) bool { return fleet.KindOf(n.err) == fleet.Unavailable }
	if !slices.ContainsFunc(found, unreachable) {
		return
	}
	var others []talos.ClusterNode
	for _, s := range f.inventory {
		addr, err := netip.ParseAddr(s.Address())
		known := slices.ContainsFunc(found, func(n nodeInfo) bool { return n.err == nil && n.Server.ID == s.ID })
		if err == nil && !known && !s.Assignment.Assigned() && s.State != fleet.Installing {
			others = append(others, talos.ClusterNode{Addresses: []netip.Addr{addr}})
		}
	}
	for _, other := range f.readNodes(ctx, others) {
		for i, n := range nodes {
			if !unreachable(other) && unreachable(found[i]) && n.Hostname != "" && n.Hostname == other.Hostname {
				other.Addresses = append(other.Addresses, n.Addresses...)
				found[i] = other
			}
		}
	}
}

// nodeInfo is what a node reports about itself, or the error from querying it.
type nodeInfo struct {
	takeover.FoundNode
	facts          fleet.Facts
	hasEtcdData    bool
	serial         string
	kubernetesName string
	err            error
}

func (f *nodeFinder) readNodes(ctx context.Context, nodes []talos.ClusterNode) []nodeInfo {
	found := make([]nodeInfo, len(nodes))
	operation.ForEachParallel(len(nodes), func(i int) { found[i] = f.readNode(ctx, nodes[i]) })
	return found
}

// readNode tries each of a node's addresses until one answers. It starts with the server's address, which the manager uses from then on.
func (f *nodeFinder) readNode(ctx context.Context, n talos.ClusterNode) (info nodeInfo) {
	var addresses []string
	for _, s := range f.inventory {
		if s.Address() != "" && (f.hasNodeAddress(s, n) || matchesHostname(s, n.Hostname)) {
			addresses = append(addresses, s.Address())
		}
	}
	for _, addr := range n.Addresses {
		if text := addr.String(); !slices.Contains(addresses, text) {
			addresses = append(addresses, text)
		}
	}

	name, unknownCAAddress, vip := cmp.Or(n.Hostname, strings.Join(addresses, ", ")), "", ""
	for _, address := range addresses {
		if info = f.queryAddress(ctx, address); info.err == nil && (n.Hostname == "" || info.Hostname == n.Hostname) {
			if info.isVIP(address) { // the address may move to another control plane
				name, vip = info.Hostname, address
				continue
			}
			info.Addresses = append(info.Addresses, n.Addresses...)
			if info.Server, info.err = f.findServer(info, address); info.err == nil {
				info.err = checkSameNodeName(info.Hostname, info.kubernetesName)
			}
			return info
		}
		if talos.IsUnknownCA(info.err) {
			unknownCAAddress = address
		} else if kind := fleet.KindOf(info.err); info.err != nil && kind != fleet.Unavailable {
			return info
		}
	}
	if vip != "" {
		info.err = fleet.Errorf(fleet.Refused, "node %s is only reachable at %s, an address that the control planes share", name, vip).
			WithHint("open port 50000 on its own address to this manager. If the manager does not know that address, list all nodes: --nodes 203.0.113.10,203.0.113.11")
		return info
	}
	if info.err = fleet.Errorf(fleet.Unavailable, "node %s is unreachable at %s", name, strings.Join(addresses, ", ")); unknownCAAddress != "" {
		info.err = fleet.Errorf(fleet.Refused, "node %s at %s has a certificate from another CA: a CA rotation was not finished, or the server is in another cluster now", name, unknownCAAddress).
			WithHint("finish the rotation first, for example with talosctl rotate-ca. Or skip the node: pass the other addresses to --nodes")
	}
	return info
}

// isVIP reports whether address is a virtual IP that the control planes share.
func (i nodeInfo) isVIP(address string) bool {
	addr, err := netip.ParseAddr(address)
	vips, configErr := extract.VIPs(i.Config)
	return err == nil && configErr == nil && slices.Contains(vips, addr)
}

func (f *nodeFinder) hasNodeAddress(s fleet.Server, n talos.ClusterNode) bool {
	return slices.ContainsFunc(n.Addresses, func(addr netip.Addr) bool { return manage.ServerHasAddress(s, addr) })
}

// matchesHostname reports whether the server's name, with or without its domain, is hostname.
func matchesHostname(s fleet.Server, hostname string) bool {
	short, _, _ := strings.Cut(s.Name, ".")
	return hostname != "" && (s.Name == hostname || short == hostname)
}

func (f *nodeFinder) queryAddress(ctx context.Context, address string) (info nodeInfo) {
	node, err := talos.Open(ctx, f.config, address, f.ad.ClientDialer())
	if err != nil {
		info.err = err
		return info
	}
	defer node.Close()
	info.err = f.ad.Prober.Series(ctx, node, func(ctx context.Context, version talos.Version) error {
		return info.fetch(ctx, node, version)
	})
	info.Server.Name, info.facts.At = address, f.ad.Now()
	return info
}

func (i *nodeInfo) fetch(ctx context.Context, node *talos.Node, version talos.Version) error {
	identity, err := node.Identity(ctx)
	if err != nil {
		return err
	}
	i.Talos, i.UUID, i.Hostname, i.Server.Architecture = version.Tag, identity.UUID, identity.Hostname, fleet.Architecture(version.Arch)
	i.serial = identity.Serial
	if i.kubernetesName, err = node.KubernetesNodeName(ctx); err != nil {
		return err
	}
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return err
	}
	if i.Config, err = takeover.RequireSettledConfig(node.Address, running, persistent); err != nil {
		return err
	}
	extensions, err := node.Extensions(ctx)
	if err != nil {
		return err
	}
	i.Schematic, i.SchematicYAML, i.Extensions = extensions.Schematic, extensions.SchematicYAML, extensions.Names

	etcd, err := node.EtcdService(ctx)
	if errors.Is(err, talos.ErrEtcdNotStarted) { // a worker
		err = nil
	}
	i.hasEtcdData = etcd.HasData
	if facts, err := node.Facts(ctx); err == nil { // Talos before 1.8 does not report them
		i.facts = facts
		for _, card := range facts.NICs {
			for _, text := range card.Addresses {
				if prefix, err := netip.ParsePrefix(text); err == nil {
					i.Addresses = append(i.Addresses, prefix.Addr())
				}
			}
		}
		i.Disk = systemDisk(facts)
	}
	return err
}

// systemDisk returns the ID of the disk that Talos runs from. It is "" if several disks have Talos, because one may be a leftover.
func systemDisk(facts fleet.Facts) string {
	disks := slices.DeleteFunc(slices.Clone(facts.Disks), func(d fleet.Disk) bool {
		return !slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == "STATE" })
	})
	if len(disks) != 1 {
		return ""
	}
	return disks[0].ID()
}

// findServer finds the server that a node runs on by address, UUID or name. If none matches, it returns a new manual server with
// that address.
func (f *nodeFinder) findServer(info nodeInfo, address string) (fleet.Server, error) {
	addr, _ := netip.ParseAddr(address)
	for _, matches := range []func(fleet.Server) bool{
		func(s fleet.Server) bool { return manage.ServerHasAddress(s, addr) },
		func(s fleet.Server) bool {
			return s.NodeUUID() == info.UUID && fleet.CheckUUID(s.Ref(), info.UUID) == nil
		},
		func(s fleet.Server) bool {
			return matchesHostname(s, info.Hostname) && s.NodeUUID() == "" && !s.Assignment.Assigned()
		},
	} {
		i := slices.IndexFunc(f.inventory, matches)
		if i < 0 {
			continue
		}
		s := f.inventory[i]
		switch {
		case s.NodeUUID() != "" && s.NodeUUID() != info.UUID:
			return s, fleet.Errorf(fleet.Refused, "node %s at %s has UUID %s, but server %s has %s: it is a different machine", info.Hostname, address, info.UUID, s.Name, s.NodeUUID()).
				WithHint("check which server has this address")
		case s.Address() != address:
			return s, fleet.Errorf(fleet.Unavailable, "node %s responds at %s, but the matching server %s is unreachable at %s", info.Hostname, address, s.Name, cmp.Or(s.Address(), "any address"))
		}
		return s, operation.CheckSerial(s, info.serial)
	}

	s := fleet.Server{Provider: fleet.Manual, Architecture: info.Server.Architecture}
	port, err := fleet.ParseSSHAddress(address)
	if err == nil {
		s.SetAddress(port)
	}
	return s, err
}

// FindNodes queries one node of an unmanaged cluster for all its nodes. It uses Talos discovery and falls back to the Kubernetes
// API, which works only if address is a control plane.
func (ad *Adopter) FindNodes(ctx context.Context, talosconfig []byte, address string) (all []talos.ClusterNode, err error) {
	node, err := talos.Open(ctx, talosconfig, address, ad.ClientDialer())
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = ad.Prober.Query(ctx, func(ctx context.Context) (err error) {
		all, err = node.ClusterNodes(ctx)
		return err
	})
	if err != nil || len(all) > 0 {
		return all, err
	}

	var config []byte
	err = ad.Prober.Query(ctx, func(ctx context.Context) (err error) {
		config, err = node.Kubeconfig(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	fallback := net.JoinHostPort(address, operation.APIPort)
	k, err := kube.Open(config, ad.ClientDialer(), ad.Prober.Timeout(probe.Series), fallback)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	for _, n := range nodes {
		hostname, _, _ := strings.Cut(n.Name, ".")
		found := talos.ClusterNode{Hostname: hostname}
		for _, ip := range n.IPs {
			if addr, err := netip.ParseAddr(ip); err == nil {
				found.Addresses = append(found.Addresses, addr)
			}
		}
		all = append(all, found)
	}
	if err == nil && len(all) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "node %s reports no other nodes", address)
	}
	return all, err
}
