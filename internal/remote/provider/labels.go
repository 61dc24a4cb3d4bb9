package provider

// Labels of resources other than servers.
const (
	ClusterLabel = "talos-manager-cluster"  // the ID of the cluster
	ServiceLabel = "hcloud-ccm/service-uid" // set by Hetzner's cloud controller
)

// ClusterLabels returns the labels of a cluster's network, API load balancer and CSI volumes.
func ClusterLabels(managerID, clusterID string) map[string]string {
	return map[string]string{ManagerLabel: managerID, ClusterLabel: clusterID}
}
