package cloud

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// useNetwork gives a server that was just assigned its address in the cluster's Cloud network, and the patches that use it. They are
// stored with the server, so that no later change of the cluster moves its etcd or its kubelet. It may be repeated. A server that was
// created before the cluster had the network stays outside.
func (o *Operations) useNetwork(ctx context.Context, order fleet.Order, s fleet.Server) error {
	if s.Assignment.ClusterID != order.ClusterID || s.State != fleet.Known {
		return nil
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	attachment, err := o.attachmentOf(ctx, c, s)
	if err != nil || attachment.IP == "" {
		return err
	}
	if s, err = o.Manager.AssignWithoutProbe(ctx, order.Actor, s.ID, client.AssignmentChange{PrivateIP: &attachment.IP}); err != nil {
		return err
	}

	subnet, err := o.nodeSubnet(ctx, c)
	if err != nil {
		return err
	}
	cfg, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	added, err := machineconfig.CloudNetworkPatches(cfg.Input, cfg.YAML, attachment.MAC, subnet)
	if err != nil {
		return err
	}
	layer, opts := fleet.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}, patches.SaveOptions{Reason: "it is in Cloud network " + c.CloudNetwork}
	_, err = o.Manager.EditLayer(ctx, order.Actor, layer, opts, func(contents *fleet.Contents) error {
		for _, p := range added {
			if contents.PatchIndex(p.Name) < 0 {
				contents.Patches = append(contents.Patches, p)
			}
		}
		return nil
	})
	return err
}

// attachmentOf returns a server's attachment to the Cloud network of a cluster, or the zero value.
func (o *Operations) attachmentOf(ctx context.Context, c fleet.Cluster, s fleet.Server) (none provider.Attachment, err error) {
	if c.CloudNetwork == "" {
		return none, nil
	}
	driver, err := o.NetworkDriver(ctx, s.AccountID)
	if err != nil {
		return none, err
	}
	all, err := driver.Attachments(ctx, s.ProviderID)
	if i := slices.IndexFunc(all, func(a provider.Attachment) bool { return a.NetworkID == c.Cloud.Network.ID }); i >= 0 {
		return all[i], err
	}
	return none, err
}

// nodeSubnet returns where etcd and the kubelet of a new node belong: in the network if all other servers of the cluster are in
// it, and else at the public address, which all can reach.
func (o *Operations) nodeSubnet(ctx context.Context, c fleet.Cluster) (string, error) {
	network, err := netip.ParsePrefix(c.Cloud.Network.Range)
	if err != nil {
		return "", err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID})
	if err != nil {
		return "", err
	}
	orders, err := o.unfinishedOrders(ctx, c.ID)
	if err != nil {
		return "", err
	}
	required, err := o.PrivateNetwork().Required(ctx, c.ID)
	if err != nil {
		return "", err
	}

	for _, s := range servers {
		if required && !s.IsNode() { // its install connects or refuses it
			continue
		}
		addresses := []string{s.Assignment.PrivateIP}
		if s.Observed != nil {
			addresses = append(addresses, s.Observed.Addresses...)
		}
		isInside := slices.ContainsFunc(addresses, func(text string) bool {
			a, err := netip.ParseAddr(text)
			return err == nil && network.Contains(a)
		})
		isNext := s.State == fleet.Known && slices.ContainsFunc(orders, func(order fleet.Order) bool { return order.ServerID == s.ID })
		if !isInside && !isNext {
			return "${public_ip}/32", nil
		}
	}
	return network.String(), nil
}
