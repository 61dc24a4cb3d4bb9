package verb

import "time"

// ControlPlanes brings the control planes of a Cloud cluster to its spec.
var ControlPlanes = Verb{
	Kind: "cluster.control-planes", Title: "Change control planes", ProgressTitle: "Changing control planes",
	Noun: "control plane change", Part: "control planes", Wipes: true, BindsPlan: true, CloudOnly: true,
	Short:   "Add Cloud control planes, change their type, or replace lost ones",
	Options: ControlPlaneOptions{},
	Does: []string{
		"Removes lost control planes, and orders Cloud servers until the cluster has its count.",
		"For a new type, it replaces them one at a time: each is deleted once its successor votes in etcd " +
			"and is a healthy target of the API load balancer.",
		"Without options, it restores the saved count.",
	},
	Loses: "the disks and IP addresses of the control planes that are replaced. Adding control planes loses nothing.",
	Guards: []string{
		"It requires a global administrator, because the servers are billed.",
		"Nothing is bought unless etcd has a quorum, and every control plane is healthy or lost.",
		"A control plane is lost if it was deleted at Hetzner, or if you name it and it is powered off.",
		"From one to three, no control plane joins until both new servers exist.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing."},
		{[]string{"remove lost control planes"}, "existing servers stay, and are billed. Unfilled orders are cancelled."},
	},
	RetryHelp: "Continues with the same servers. No server is created twice.",
	Duration:  6 * time.Minute,
	Page: Page{
		Heading: "Change the control planes of %s", Keywords: "grow scale resize type count repair lost high availability ha",
		Summary: "Orders Cloud control planes, or replaces them one at a time. Empty fields keep their current values.",
	},
}

// ControlPlaneOptions are the options of ControlPlanes. Empty ones are taken from the cluster's spec.
type ControlPlaneOptions struct {
	Confirmation
	Count    string `json:"count,omitempty" doc:"1, 3 or 5; it cannot be lowered" label:"Count" hint:"1, 3 or 5." page:"main"`
	Type     string `json:"type,omitempty" doc:"server type, like cpx32; others are replaced" label:"Server type" page:"main"`
	Location string `json:"location,omitempty" doc:"comma-separated locations of new servers" label:"Locations" hint:"Comma-separated."`
	Lost     string `json:"lost,omitempty" of:"control planes" doc:"comma-separated servers that are off for good" label:"Permanently lost"`
	Account  string `json:"account,omitempty" doc:"Cloud project to bill; default: the current one" label:"Cloud account"`

	CreateLoadBalancer bool `json:"createLoadBalancer,omitempty" doc:"also add an API load balancer" label:"Add API load balancer"`

	MaxMonthly string `json:"maxMonthly,omitempty" doc:"maximum net monthly cost that the plan may show" for:"commands"`
}
