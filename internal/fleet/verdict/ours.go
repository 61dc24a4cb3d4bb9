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
		return false, "our install did not write it"
	case install.Disk == "" && !f.IsInstalledDisk(install, d):
		return false, "our install did not write it"
	case install.Disk == "" && (d.Talos == nil || clusterID == "" || d.Talos.ClusterID != clusterID):
		return false, "it has neither a WWID nor a serial number, and no Talos that is certainly of cluster " + install.Cluster
	}
	return HoldsOnlyTalos(f, d, install.Cluster, clusterID)
}

// HoldsOnlyTalos reports whether d holds nothing but a Talos of this cluster, or of no cluster yet, or else why not.
func HoldsOnlyTalos(f fleet.Facts, d fleet.Disk, cluster, clusterID string) (only bool, reason string) {
	switch {
	case d.Talos == nil:
		return false, "there is no Talos on it any more"
	case d.Talos.Unreadable:
		return false, "the STATE of its Talos cannot be read"
	case d.Talos.NoClusterName:
		return false, "its Talos has a config that names no cluster: its owner is not known"
	case d.Talos.Cluster != "" && d.Talos.Cluster != cluster:
		return false, fmt.Sprintf("its Talos is of cluster %s, and we installed it for %s", d.Talos.Cluster, cluster)
	case d.Talos.Cluster == "" && d.Talos.ClusterID != clusterID && d.Talos.ClusterID != "": // older worker configs have no cluster name
		return false, fmt.Sprintf("its Talos has a cluster, and not certainly %s", cluster)
	case d.Talos.ClusterID != "" && clusterID != "" && d.Talos.ClusterID != clusterID:
		return false, fmt.Sprintf("its Talos is of another cluster that is called %s, too", cluster)
	}

	for _, p := range d.Partitions {
		if !p.HasTalosLabel() {
			return false, fmt.Sprintf("partition %s on it does not belong to Talos", describePartition(p))
		}
	}

	for _, a := range f.ArraysOn(d) {
		if a.Kind != "luks" { // Talos encrypts its own partitions
			return false, describeArray(a) + " stands on it"
		}
	}
	return true, ""
}
