package verb

import "time"

// Endpoint changes the address of a cluster's Kubernetes API.
var Endpoint = Verb{
	Kind: "cluster.endpoint", Title: "Change endpoint", ProgressTitle: "Changing the endpoint", Noun: "endpoint change", HandWritten: true, Part: "endpoint", Reconfigures: true,
	Does: []string{
		"Sets the new endpoint on all running nodes, control planes first. No node reboots, but the API servers restart one at a time.",
		"An unreachable node keeps the old endpoint: set the same endpoint again when it is back.",
	},
	Loses:    "existing kubeconfigs still point to the old endpoint. Before Talos 1.14, pods lose their tokens until they restart.",
	Guards:   []string{"It does not start while a node has a staged machine config or is in try mode."},
	Duration: 2 * time.Minute,
}
