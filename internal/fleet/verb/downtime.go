package verb

// downtimeGuards are the safeguards of every operation that takes a node down.
var downtimeGuards = []string{
	"PodDisruptionBudgets are respected: you are prompted if a pod cannot be evicted.",
	"Only one control plane per cluster is down at a time, and only while etcd is healthy.",
	"A control plane that etcd needs for quorum is not taken down unless you allow it.",
}

// DowntimeOptions is embedded in the options of operations that take a node down temporarily.
type DowntimeOptions struct {
	Pods       string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), leave them until the node stops (leave), or skip the drain (stop)" label:"Unevictable pods"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"allow etcd to lose quorum: the Kubernetes API is unavailable until the node is back" label:"Allow quorum loss" loses:"The Kubernetes API is unavailable until the node is back."`
}

// MovesPods reports whether pods are evicted first.
func (o DowntimeOptions) MovesPods() bool { return o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o DowntimeOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss reports whether the user accepts that etcd loses its quorum.
func (o DowntimeOptions) AllowsQuorumLoss() bool { return o.LoseQuorum }
