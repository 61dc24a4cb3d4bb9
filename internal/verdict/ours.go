package verdict

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Recognise says whether what is on a disk is the Talos that we wrote there, and nothing else; if not, why not. clusterID
// is what Talos itself calls that cluster, "" if it is not known any more. A disk without a name of its own is known by what
// was written to it: the cluster's id.
func Recognise(f fleet.Facts, d fleet.Disk, was fleet.InstallRecord, clusterID string) (ours bool, why string) {
	switch {
	case was.At.IsZero() && was.Disk == "", was.Disk != "" && !d.MatchesID(was.Disk), was.Serial != "" && d.Serial != was.Serial:
		return false, "our install did not write it"
	case was.Disk == "" && !f.IsInstalledDisk(was, d):
		return false, "our install did not write it"
	case was.Disk == "" && (d.Talos == nil || clusterID == "" || d.Talos.ClusterID != clusterID):
		return false, "it has neither a WWID nor a serial number, and no Talos that is certainly of cluster " + was.Cluster
	}
	return OnlyTalos(f, d, was.Cluster, clusterID)
}

// OnlyTalos says whether what is on a disk is a Talos of that cluster, or of none yet, and nothing else; if not, why not.
func OnlyTalos(f fleet.Facts, d fleet.Disk, cluster, clusterID string) (only bool, why string) {
	switch {
	case d.Talos == nil:
		return false, "there is no Talos on it any more"
	case d.Talos.Unreadable:
		return false, "the STATE of its Talos cannot be read"
	case d.Talos.NoClusterName:
		return false, "its Talos has a config that names no cluster: its owner is not known"
	case d.Talos.Cluster != "" && d.Talos.Cluster != cluster:
		return false, fmt.Sprintf("its Talos is of cluster %s, and we installed it for %s", d.Talos.Cluster, cluster)
	case d.Talos.Cluster == "" && d.Talos.ClusterID != clusterID && d.Talos.ClusterID != "": // older configs of workers have no name
		return false, fmt.Sprintf("its Talos has a cluster, and not certainly %s", cluster)
	case d.Talos.ClusterID != "" && clusterID != "" && d.Talos.ClusterID != clusterID:
		return false, fmt.Sprintf("its Talos is of another cluster that is called %s, too", cluster)
	}

	for _, p := range d.Partitions {
		if !p.HasTalosLabel() {
			return false, fmt.Sprintf("partition %s on it is none of Talos' own", partitionText(p))
		}
	}

	for _, a := range f.ArraysOn(d) {
		if a.Kind != "luks" { // Talos encrypts its own partitions
			return false, arrayText(a) + " stands on it"
		}
	}
	return true, ""
}
