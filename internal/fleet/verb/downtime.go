package verb

// downtimeGuards are the safeguards of every operation that takes a node down.
var downtimeGuards = []string{
	"No pod is deleted against its disruption budget: where one cannot leave, you are asked.",
	"Only one control plane of a cluster is down at a time, and only while etcd is healthy.",
	"A control plane that etcd needs for its quorum is not taken down, unless you accept that.",
}

// DowntimeOptions is embedded in the options of operations that take a node down temporarily.
type DowntimeOptions struct {
	Pods       string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)" label:"Pods that cannot leave"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"accept that etcd has no quorum until it is back: the Kubernetes API does not answer meanwhile" label:"Accept that etcd loses its quorum" loses:"The Kubernetes API does not answer until the node is back."`
}

// MovesPods reports whether pods are evicted first.
func (o DowntimeOptions) MovesPods() bool { return o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o DowntimeOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss reports whether the user accepts that etcd loses its quorum.
func (o DowntimeOptions) AllowsQuorumLoss() bool { return o.LoseQuorum }
