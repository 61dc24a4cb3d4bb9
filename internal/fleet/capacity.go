package fleet

import "time"

// Shortage is the kind of a capacity warning. Its values are stored.
type Shortage string

// The shortages.
const (
	DiskFillsSoon  Shortage = "disk-forecast"
	PodsPending    Shortage = "pending-pods"
	ObjectsWaiting Shortage = "waiting"
	NoHeadroom     Shortage = "headroom"
)

// CapacityWarning says that a cluster lacks resources, or soon will.
type CapacityWarning struct {
	Kind     Shortage  `json:"kind"`
	Since    time.Time `json:"since"`
	Count    int       `json:"count"`              // of pods or disks
	Pod      string    `json:"pod,omitempty"`      // an example
	Reason   string    `json:"reason,omitempty"`   // why the scheduler rejects Pod
	Requests string    `json:"requests,omitempty"` // of Pod
	Node     string    `json:"node,omitempty"`     // the server whose disk fills first, or the node that must not fail
	ServerID string    `json:"server,omitempty"`
	DaysLeft int       `json:"daysLeft,omitempty"`
	ScaleUp  ScaleUp   `json:"scaleUp,omitzero"`

	Waiting []WaitingObject `json:"waiting,omitempty"` // the first of Count
}

// RaisesAlert reports false for a lack of headroom. That can be a choice, so it is a checklist item, which users can dismiss.
func (w CapacityWarning) RaisesAlert() bool {
	return w.Kind == DiskFillsSoon || w.Kind == PodsPending || len(w.Waiting) > 0
}

// WaitingObject is a pod, a claim or a Service that stays Pending, although resources are not what it lacks.
type WaitingObject struct {
	Kind      string `json:"kind"` // as kubectl takes it
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Reason    string `json:"reason"`
}

// String returns a name such as "pod default/web-1".
func (o WaitingObject) String() string { return o.Kind + " " + o.Namespace + "/" + o.Name }

// ScaleUp is a way to add workers: by scaling a node pool, or else by a command.
type ScaleUp struct {
	PoolID  string      `json:"pool,omitempty"`
	Count   int         `json:"count,omitempty"` // the size that the pool needs
	Pool    WorkerGroup `json:"-"`               // its current record; zero if it has been deleted
	Command Remedy      `json:"command,omitzero"`
	Monthly string      `json:"monthly,omitempty"` // the net cost of one server, if it is known
}
