package verb

// RolloutOptions is embedded in the options of roll-outs, which run a single-node operation on one node of a cluster after another.
type RolloutOptions struct {
	Nodes  string `json:"nodes,omitempty" doc:"only these nodes: their names, or a selector such as role=worker,location=fsn1. Keys other than role, location and product are Kubernetes labels" label:"Only these nodes" hint:"Their names, or what they share: role=worker,location=fsn1" of:"nodes"`
	AtOnce string `json:"atOnce,omitempty" flag:"max-unavailable" default:"1" doc:"how many workers may be down at the same time: a number, or a share of these nodes like 20%. A batch stays within one location. Control planes go one by one" label:"Workers at the same time" of:"worker count"`
}

func (o RolloutOptions) NodeSelector() string { return o.Nodes }

// MaxParallel returns how many workers may be down at once, as a number or a percentage.
func (o RolloutOptions) MaxParallel() string { return o.AtOnce }

// rolloutGuards are the safeguards of every roll-out.
var rolloutGuards = append([]string{
	"Workers go first, then control planes, one by one, and the leader of etcd last. The next node starts when the previous one is back and healthy.",
	"If a node fails, no other starts until you decide how to continue.",
	"You can pause it, stop it after the nodes in progress, and leave out nodes.",
}, downtimeGuards...)

// IsRollout reports whether the operation starts a child operation for each node of a cluster. Such operations can be paused.
func (v Verb) IsRollout() bool {
	_, ok := v.Options.(interface{ MaxParallel() string })
	return ok
}
