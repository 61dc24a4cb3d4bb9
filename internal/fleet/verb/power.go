package verb

import "time"

// Power switches a server on or off at its provider.
var Power = Verb{
	Kind: "server.power", Title: "Switch on or off", ProgressTitle: "Switching", Noun: "switching", Routine: true, StopsNode: true, ProviderOnly: true, OnlyBoots: true,
	Short:   "Switch servers on or off at their provider, whatever runs on them",
	Options: PowerOptions{},
	Does: []string{
		"The provider switches the server on, off, or off and on again. Its operating system is not contacted: this is for a server that does not answer.",
		"One that is switched on is done when its node is Ready.",
	},
	Loses:         "what its system has not written to disk, if it ran. Its pods stop without warning, and none is moved.",
	Guards:        append([]string{"A control plane that was given up as lost is not switched on: it has the old etcd."}, downtimeGuards[1:]...),
	CancelEffects: []CancelEffect{{nil, "nothing."}, {[]string{"switch the server"}, "nothing. The provider still does it, if the order was already sent."}},
	RetryHelp:     "It starts over, unless the node came back.",
	Duration:      3 * time.Minute,
	Page: Page{
		Several: true,
		Button:  "Switch on %s",
		Summary: "The provider switches the power. If the server runs, its pods stop without warning, and what they have not written to disk is lost.",
	},
}

// IsPower reports whether v switches the power. Menus offer its directions as separate actions.
func (v Verb) IsPower() bool { return v.Kind == Power.Kind }

type PowerOptions struct {
	Confirmation
	State      string `json:"state,omitempty" arg:"last" enum:"on,off,cycle" doc:"what the provider does: on, off, or off and on again (cycle)" label:"Power" page:"main"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"accept that etcd has no quorum until it is back: the Kubernetes API does not answer meanwhile" label:"Accept that etcd loses its quorum" loses:"The Kubernetes API does not answer until the node is back."`
}

// MovesPods always returns false.
func (o PowerOptions) MovesPods() bool { return false }

// LeavesStuckPods always returns true, so there is no question about pods.
func (o PowerOptions) LeavesStuckPods() bool { return true }

// AllowsQuorumLoss reports whether the user accepts that etcd loses its quorum.
func (o PowerOptions) AllowsQuorumLoss() bool { return o.LoseQuorum }

// StaysOff reports whether the server is off afterwards.
func (o PowerOptions) StaysOff() bool { return o.State == "off" }
