package manage

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CheckNodeCanChange refuses the changes of a running node's assignment that neither an apply nor an upgrade brings to it.
func CheckNodeCanChange(before, after fleet.Server, c fleet.Cluster) error {
	from, to := before.Assignment, after.Assignment
	reinstall := func(reason string) error {
		return fleet.Errorf(fleet.Refused, "server %s is a running node of cluster %s, and %s", before.Name, c.Name, reason).
			WithHint("changing that requires a reinstall. Wipe and detach it first: %s", fleet.Command("server leave", before.Ref()))
	}
	endpoint, _ := url.Parse(c.Endpoint) // checked when it was saved

	switch {
	case !before.IsNode() || !from.Assigned():
		return nil
	case to.ClusterID != from.ClusterID:
		return reinstall("has that cluster's secrets and data")
	case to.Role != from.Role:
		return reinstall("a node's role cannot change")
	case after.Hostname() != before.Hostname():
		return reinstall("Kubernetes cannot rename node " + before.Hostname())
	case to.InstallDisk != from.InstallDisk && kernelDiskName.MatchString(to.InstallDisk):
		return checkInstallDisk(before, to.InstallDisk)
	case to.InstallDisk != from.InstallDisk:
		return reinstall("Talos cannot move to another disk")
	case to.EphemeralDisk != from.EphemeralDisk:
		return reinstall("Talos cannot move EPHEMERAL to another disk")
	case to.Draft && !from.Draft:
		return fleet.Errorf(fleet.Refused, "server %s is a running node of cluster %s: as a draft, it would be skipped by applies and upgrades", before.Name, c.Name).
			WithHint("save it without a draft. That changes nothing on the node yet")
	case fleet.CanonicalAddress(to.PrivateIP) == fleet.CanonicalAddress(from.PrivateIP):
		return nil
	case from.Role == fleet.ControlPlane && !c.BootstrappedAt.IsZero():
		return fleet.Errorf(fleet.Refused, "server %s is a running control plane of cluster %s: changing its private address could disconnect it from etcd", before.Name, c.Name).
			WithHint("assign the address to another server, and replace this one with it: %s", fleet.Command("server replace", before.Ref(), "--with", "SERVER"))
	case from.PrivateIP == "":
		return nil
	case before.Observed == nil || !slices.Contains(before.Observed.Addresses, to.PrivateIP):
		// The key service and the approval of certificates trust the record at once, and the old address becomes free.
		return reinstall("the manager identifies it by its private address " + from.PrivateIP)
	case endpoint != nil && fleet.CanonicalAddress(endpoint.Hostname()) == fleet.CanonicalAddress(from.PrivateIP):
		return fleet.Errorf(fleet.Refused, "the private address %s of server %s is the endpoint of cluster %s: its nodes would lose the Kubernetes API", from.PrivateIP, before.Name, c.Name).
			WithHint("change the endpoint first: %s", fleet.Command("cluster endpoint", c.Name, "https://HOST:6443"))
	}
	return nil
}

// keepDiskNames restores the stored names of disks that a only spells differently, so that the node's machine config
// does not change.
func keepDiskNames(node fleet.Server, a *fleet.Assignment) {
	named, err := fleet.ChooseDisk(node.Ref(), a.InstallDisk, node.Facts.Disks)
	if err == nil && named.MatchesID(cmp.Or(node.InstallDisk(), node.Installed.Disk)) {
		a.InstallDisk = node.Assignment.InstallDisk
	}
	if strings.EqualFold(a.EphemeralDisk, node.Assignment.EphemeralDisk) {
		a.EphemeralDisk = node.Assignment.EphemeralDisk
	}
}

// changedNodeFields names the fields that differ, among the fields that a running node may change.
func changedNodeFields(from, to fleet.Assignment) string {
	changed := map[string]bool{
		"config": from.ConfigID != to.ConfigID, "schematic": from.SchematicID != to.SchematicID, "private address": from.PrivateIP != to.PrivateIP,
		"disk policy": from.DiskPolicy != to.DiskPolicy,
	}
	maps.DeleteFunc(changed, func(_ string, differs bool) bool { return !differs })
	return strings.Join(slices.Sorted(maps.Keys(changed)), ", ")
}

// RecordImageDrift compares the images of nodes with settings that were just saved, so that lists and causes agree at once. A
// failure is only logged: the save has succeeded, and package reconcile repeats the comparison.
func (m *Manager) RecordImageDrift(ctx context.Context, filter store.ServerFilter) {
	filter.States, filter.WithoutFacts = fleet.NodeStates, true
	nodes, err := m.Store.Servers(ctx, filter)
	if err == nil {
		err = m.Renderer.RecordImageDrift(ctx, nodes)
	}
	if err != nil {
		m.Log.WarnContext(ctx, "cannot compare the nodes' images with the saved settings", "error", err)
	}
}
