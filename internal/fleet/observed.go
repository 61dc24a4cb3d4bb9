package fleet

// Observed is the last seen state of a running node, limited to what the checks of its machine config need.
type Observed struct {
	// Addresses are the node's addresses that its machine config does not list. They come from DHCP, an extension or a pod.
	Addresses []string `json:"addresses,omitempty"`
	// AddressSources are the parts of the machine config that can add such addresses: "DHCP on eth1".
	AddressSources []string `json:"addressSources,omitempty"`
	// Taints are the taints that Talos has set in Kubernetes, as "value:Effect" by key.
	Taints map[string]string `json:"taints,omitempty"`
	// JoinTaints are the keys of the taints that the kubelet is configured to register with.
	JoinTaints []string `json:"joinTaints,omitempty"`
	// Disks are the node's disks and md arrays. Their partitions have only number, label and size.
	Disks []Disk `json:"disks,omitempty"`
	// Network is nil if an earlier release observed the node.
	Network *NodeNetwork `json:"network,omitempty"`
}
