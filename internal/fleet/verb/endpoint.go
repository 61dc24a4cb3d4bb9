package verb

import "time"

// Endpoint changes the address of a cluster's Kubernetes API.
var Endpoint = Verb{
	Kind: "cluster.endpoint", Title: "Change the endpoint", ProgressTitle: "Changing the endpoint", Noun: "endpoint change", HandWritten: true, Part: "endpoint", Reconfigures: true,
	Does: []string{
		"All running nodes get the new endpoint, the control planes first. No node reboots, but the API servers restart one after the other.",
		"A node that does not answer keeps the old one: give the cluster the same endpoint again when it is back.",
	},
	Loses:    "existing kubeconfigs still name the old endpoint. Before Talos 1.14, pods lose their tokens until they restart.",
	Guards:   []string{"It does not begin while a node has a staged machine config, or one on trial."},
	Duration: 2 * time.Minute,
}
