package verb

import "time"

// Power switches a server on or off at its provider.
var Power = Verb{
	Kind: "server.power", Title: "Power on or off", ProgressTitle: "Switching", Noun: "power action", ReleasedNoun: "switching", Routine: true, StopsNode: true, ProviderOnly: true, OnlyBoots: true,
	Short:   "Power servers on or off at the provider, without a graceful shutdown",
	Options: PowerOptions{},
	Does: []string{
		"The provider powers the server on or off, or power-cycles it, without contacting its operating system. Use this for an unresponsive server.",
		"A power-on completes when the node is Ready.",
	},
	Loses:         "data not yet written to disk, if the server is running. Its pods stop without warning or a drain.",
	Guards:        append([]string{"A control plane declared lost is not powered on: it has stale etcd data."}, downtimeGuards[1:]...),
	CancelEffects: []CancelEffect{{nil, "nothing."}, {[]string{"switch the server"}, "nothing. The provider still acts if the request was already sent."}},
	RetryHelp:     "Starts over, unless the node is back.",
	Duration:      3 * time.Minute,
	Page: Page{
		Several: true, Keywords: "switch poweron poweroff cycle",
		Button:  "Power on %s",
		Summary: "Changes the power state at the provider. If the server is running, its pods stop without warning and unwritten data is lost.",
	},
}

// IsPower reports whether v switches the power. Menus offer its directions as separate actions.
func (v Verb) IsPower() bool { return v.Kind == Power.Kind }

type PowerOptions struct {
	Confirmation
	State      string `json:"state,omitempty" arg:"last" enum:"on,off,cycle" doc:"power action: on, off or cycle" label:"Power" page:"main"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"allow etcd to lose quorum: the Kubernetes API is unavailable until the node is back" label:"Allow quorum loss" loses:"The Kubernetes API is unavailable until the node is back."`
}

// MovesPods always returns false.
func (o PowerOptions) MovesPods() bool { return false }

// LeavesStuckPods always returns true, so there is no question about pods.
func (o PowerOptions) LeavesStuckPods() bool { return true }

// AllowsQuorumLoss reports whether the user accepts that etcd loses its quorum.
func (o PowerOptions) AllowsQuorumLoss() bool { return o.LoseQuorum }

// StaysOff reports whether the server is off afterwards.
func (o PowerOptions) StaysOff() bool { return o.State == "off" }
