package fleet

import "time"

// Pod is the state of a pod, without anything that a reader may not see.
type Pod struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	Status    string    `json:"status"` // as kubectl shows it
	Failing   bool      `json:"failing,omitempty"`
	Reason    string    `json:"reason,omitempty"` // why it fails, if there is more to say than Status
	Restarts  int       `json:"restarts,omitempty"`
	CreatedAt time.Time `json:"createdAt"`
}

// NodeRequests is the sum of the requests of a node's pods that have not terminated, in cores and bytes.
type NodeRequests struct {
	CPU    float64 `json:"cpu"`
	Memory float64 `json:"memory"`
	Disk   float64 `json:"disk"`
	Pods   int     `json:"pods"`
}

// NodePods is a node's part of the pod list of its cluster.
type NodePods struct {
	Pods     []Pod // failing ones first
	Omitted  int   // the number of pods beyond the limit
	Requests NodeRequests
	ListedAt time.Time // zero if the pods are unknown

	NodeCreatedAt time.Time
}

// PodList is the result of listing the pods of a cluster.
type PodList struct {
	ClusterID           string
	ListedAt, ExpiresAt time.Time
	Nodes               map[string]NodePods // by server ID
	Warnings            []CapacityWarning
}

// Warning returns the warning of a kind, or the zero value.
func (l PodList) Warning(kind Shortage) CapacityWarning {
	for _, w := range l.Warnings {
		if w.Kind == kind {
			return w
		}
	}
	return CapacityWarning{}
}
