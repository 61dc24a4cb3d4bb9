package verb

// TakeOwnership makes the manager the owner of what an earlier manager has created for a cluster.
var TakeOwnership = Verb{
	Kind: "cluster.take-ownership", Title: "Take ownership", ProgressTitle: "Taking ownership",
	Noun: "ownership change", Part: "resources", BindsPlan: true, CloudOnly: true,
	Short:   "Take ownership of the Cloud resources that a lost manager created for a cluster",
	Options: TakeOwnershipOptions{},
	Does: []string{
		"Labels the cluster's servers, network, API load balancer and volumes at Hetzner as this manager's.",
		"The manager can then replace and delete them. No node changes.",
	},
	Loses: "the previous manager can no longer delete them.",
	Guards: []string{
		"It requires a global administrator, who confirms that the previous manager is stopped.",
		"It is refused if one of the servers is a node of another cluster.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing."}, {[]string{"take ownership"}, "some resources have their new owner."}},
	RetryHelp:     "Continues with the remaining resources.",
	Page: Page{
		Heading: "Take ownership of the resources of %s", Keywords: "adopt predecessor manager lost rebuilt labels",
		Summary: "After the loss of a manager: lets this one replace and delete what the previous one created.",
	},
}

// TakeOwnershipOptions are the options of TakeOwnership.
type TakeOwnershipOptions struct {
	Confirmation
	Predecessor
}

// Predecessor is embedded in the options of operations that take over from another manager.
type Predecessor struct {
	PredecessorStopped bool `json:"predecessorStopped,omitempty" doc:"confirm that the old manager is stopped" label:"Old manager stopped"`
}
