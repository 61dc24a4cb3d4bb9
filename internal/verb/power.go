package verb

// Power switches a server on or off at its provider.
var Power = Verb{
	Kind: "server.power", Title: "Switch on or off", Doing: "Switching", Noun: "switching", StopsNode: true, ForRented: true,
	Short:   "Switch servers on or off at their provider, whatever runs on them",
	Options: PowerOptions{},
	Does: []string{
		"The provider switches the server on, off, or off and on again. Nothing is asked of its system: this is for a server that does not answer.",
		"One that is switched on is done when its node is Ready.",
	},
	Takes:     "what its system has not written to disk, if it ran. Its pods stop without warning, and none is moved.",
	Guards:    append([]string{"A control plane that was given up as lost is not switched on: it has the old etcd."}, guardsOfAway[1:]...),
	Cancelled: []Leaves{{nil, "nothing."}, {[]string{"switch the server"}, "nothing. The provider does it all the same, once it was told to."}},
	Resumes:   "It begins anew, unless the node came back.",
}

// PowerOptions are how a server is switched.
type PowerOptions struct {
	Sure
	State      string `json:"state,omitempty" arg:"last" enum:"on,off,cycle" doc:"what the provider does: on, off, or off and on again (cycle)"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"accept that etcd has no quorum until it is back: the Kubernetes API does not answer meanwhile"`
}

// MovesPods says that no pod is moved.
func (o PowerOptions) MovesPods() bool { return false }

// LeavesPods says that nobody is asked about pods.
func (o PowerOptions) LeavesPods() bool { return true }

// LosesQuorum says whether it is accepted that etcd has no quorum.
func (o PowerOptions) LosesQuorum() bool { return o.LoseQuorum }

// StaysOff says whether the server is off when it is done.
func (o PowerOptions) StaysOff() bool { return o.State == "off" }
