package client

// ResourcePlan describes a change that buys or deletes resources. Its sentences are for display only.
type ResourcePlan struct {
	Summary   string           `json:"summary,omitempty"`
	Rows      []ResourceChange `json:"rows,omitempty"`
	Workloads []string         `json:"workloads,omitempty" doc:"the effect on pods and volumes, as text"`
	Warnings  []string         `json:"warnings,omitempty"`
	Notes     []string         `json:"notes,omitempty"`
	Consent   Consent          `json:"consent,omitzero" doc:"what the change needs confirmed"`
}

// ResourceChange is a row of a ResourcePlan.
type ResourceChange struct {
	Kind    string `json:"kind" doc:"server, control-plane, worker, network, load-balancer, volume, …"`
	Name    string `json:"name" doc:"for a new server, the number is incremented if the name is taken by then"`
	Action  string `json:"action" enum:"create,replace,adopt,install,cancel,wipe,detach,remove,delete,keep"`
	Before  string `json:"before,omitempty" doc:"like cpx22 in fsn1"`
	After   string `json:"after,omitempty"`
	Monthly Price  `json:"monthly,omitzero" doc:"its price afterwards, or until now if it is deleted; absent: unknown"`
}

// The actions of a ResourceChange.
const (
	ActionCreate  = "create"
	ActionReplace = "replace" // a new server is bought, and then this one is deleted
	ActionAdopt   = "adopt"
	ActionInstall = "install" // Talos overwrites a disk of an existing server
	ActionCancel  = "cancel"  // an order without a server
	ActionWipe    = "wipe"    // it leaves its cluster, and is still billed
	ActionDetach  = "detach"  // like ActionWipe, but it keeps its disks
	ActionRemove  = "remove"  // the record of something that no longer exists
	ActionDelete  = "delete"
	ActionKeep    = "keep"
)

// Consent is what a user must confirm before a ResourcePlan is carried out.
type Consent struct {
	Monthly      Price    `json:"monthly,omitzero" doc:"the cost that the request's limit must cover"`
	Delete       []string `json:"delete,omitempty" doc:"servers whose disks are lost"`
	Claims       []string `json:"claims,omitempty" doc:"claims, as namespace/name, whose volumes are deleted or stranded"`
	Workloads    []string `json:"workloads,omitempty" doc:"workloads, as namespace/name, that stay down"`
	TokenWarning string   `json:"tokenWarning,omitempty" doc:"set if a cluster gets the Hetzner API token"`
	Approval     string   `json:"approval,omitempty" doc:"set if a second user must approve"`
}

// ClusterSpec is what the manager orders for a Cloud cluster, besides its node pools.
type ClusterSpec struct {
	Account            string           `json:"account,omitempty" doc:"Cloud project that is billed; default: the only one"`
	ControlPlanes      ControlPlaneSpec `json:"controlPlanes" doc:"the Cloud servers that run the control plane"`
	CreateNetwork      bool             `json:"createNetwork,omitempty" doc:"create a private network with the cluster"`
	CreateLoadBalancer bool             `json:"createLoadBalancer,omitempty" doc:"create an API load balancer as the endpoint"`
}

// ControlPlaneSpec describes the control planes of a ClusterSpec.
type ControlPlaneSpec struct {
	Type      string   `json:"type" doc:"server type, like cpx22. Changing it replaces them one at a time"`
	Locations []string `json:"locations" nullable:"false" doc:"locations to spread new control planes across"`
	Count     int      `json:"count" doc:"1, 3 or 5; it cannot be lowered"`
}
