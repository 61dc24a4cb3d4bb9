package verdict

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// IsOurInstall reports whether d holds the Talos that we wrote there and nothing else, or else why not. clusterID is Talos' own
// ID of that cluster, or "" if it is no longer known. A disk without an ID is recognized by that cluster ID.
func IsOurInstall(f fleet.Facts, d fleet.Disk, install fleet.InstallRecord, clusterID string) (ours bool, reason string) {
	switch {
	case install.At.IsZero() && install.Disk == "", install.Disk != "" && !d.MatchesID(install.Disk), install.Serial != "" && d.Serial != install.Serial:
		return false, "the manager did not install it"
	case install.Disk == "" && !f.IsInstalledDisk(install, d):
		return false, "the manager did not install it"
	case install.Disk == "" && (d.Talos == nil || clusterID == "" || d.Talos.ClusterID != clusterID):
		return false, "it has neither a WWID nor a serial number, and no Talos verified to belong to cluster " + install.Cluster
	}
	return HoldsOnlyTalos(f, d, install.Cluster, clusterID)
}

// HoldsOnlyTalos reports whether d holds nothing but a Talos of this cluster, or of no cluster yet, or else why not.
func HoldsOnlyTalos(f fleet.Facts, d fleet.Disk, cluster, clusterID string) (only bool, reason string) {
	switch {
	case d.Talos == nil:
		return false, "it no longer contains Talos"
	case d.Talos.Unreadable:
		return false, "its Talos STATE is unreadable"
	case d.Talos.NoClusterName:
		return false, "its Talos config names no cluster, so its owner is unknown"
	case d.Talos.Cluster != "" && d.Talos.Cluster != cluster:
		return false, fmt.Sprintf("its Talos belongs to cluster %s, but was installed for %s", d.Talos.Cluster, cluster)
	case d.Talos.Cluster == "" && d.Talos.ClusterID != clusterID && d.Talos.ClusterID != "": // older worker configs have no cluster name
		return false, fmt.Sprintf("its Talos belongs to a cluster that cannot be verified as %s", cluster)
	case d.Talos.ClusterID != "" && clusterID != "" && d.Talos.ClusterID != clusterID:
		return false, fmt.Sprintf("its Talos belongs to another cluster that is also named %s", cluster)
	}

	for _, p := range d.Partitions {
		if !p.HasTalosLabel() {
			return false, fmt.Sprintf("partition %s on it does not belong to Talos", describePartition(p))
		}
	}

	for _, a := range f.ArraysOn(d) {
		if a.Kind != "luks" { // Talos encrypts its own partitions
			return false, describeArray(a) + " uses it"
		}
	}
	return true, ""
}
