package verb

// RolloutOptions is embedded in the options of roll-outs, which run a single-node operation on one node of a cluster after another.
type RolloutOptions struct {
	Nodes  string `json:"nodes,omitempty" doc:"limit to these nodes: names, or a selector such as role=worker,location=fsn1. Keys other than role, location and product are Kubernetes labels" label:"Nodes" hint:"Names, or a selector such as role=worker,location=fsn1" of:"nodes"`
	AtOnce string `json:"atOnce,omitempty" flag:"max-unavailable" default:"1" doc:"maximum unavailable workers: a number, or a percentage of the selected nodes such as 20%. A batch stays within one location. Control planes go one at a time" label:"Max unavailable" of:"worker count"`
}

func (o RolloutOptions) NodeSelector() string { return o.Nodes }

// MaxParallel returns how many workers may be down at once, as a number or a percentage.
func (o RolloutOptions) MaxParallel() string { return o.AtOnce }

// rolloutGuards are the safeguards of every roll-out.
var rolloutGuards = append([]string{
	"Workers go first, then control planes one at a time, the etcd leader last. The next node starts when the previous one is back and healthy.",
	"If a node fails, the rollout pauses until you decide how to continue.",
	"You can pause it, stop it after the nodes in progress, and skip nodes.",
}, downtimeGuards...)

// IsRollout reports whether the operation starts a child operation for each node of a cluster. Such operations can be paused.
func (v Verb) IsRollout() bool {
	_, ok := v.Options.(interface{ MaxParallel() string })
	return ok
}

// ConfirmsPreview reports whether a request may limit its consent to what a preview has shown.
func (v Verb) ConfirmsPreview() bool {
	wipesServer := v.Wipes && v.NeedsConfirmation() && v.Target() == Server
	return v.IsRollout() || wipesServer || v.BindsPlan
}
