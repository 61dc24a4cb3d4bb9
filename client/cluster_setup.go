package client

// ClusterSetup is what a new cluster gets before its first node is installed.
type ClusterSetup struct {
	Addons                  []string `json:"addons,omitempty" doc:"built-in add-ons to install"`
	CNI                     string   `json:"cni,omitempty" enum:"flannel,cilium" doc:"default: flannel"`
	ScheduleOnControlPlanes bool     `json:"scheduleOnControlPlanes,omitempty" doc:"run workloads on the control planes"`
	Patches                 []Patch  `json:"patches,omitempty" doc:"patches for the cluster's layer"`
	TokenConsent
}
