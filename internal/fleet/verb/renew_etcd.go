package verb

import "time"

// RenewEtcd makes a control plane rejoin etcd with empty data.
var RenewEtcd = Verb{
	Kind: "server.renew-etcd", Title: "Rebuild etcd member", ProgressTitle: "Renewing etcd", Noun: "etcd member rebuild", ReleasedNoun: "renewal of etcd", StopsNode: true, Wipes: true, NodesOnly: true, ControlPlanesOnly: true, Part: "etcd",
	Short:   "Rebuild a control plane's etcd member: rejoin with empty data",
	Options: RenewEtcdOptions{},
	Does: []string{
		"Use this for a control plane whose etcd member is stuck as a learner, is not running, or was removed.",
		"Drains the node and removes its etcd member. Talos then deletes the node's etcd data and reboots, and the node rejoins etcd.",
	},
	Loses:         "local pod data outside dedicated volumes, images and logs: Talos deletes all of EPHEMERAL, unless etcd has its own partition. etcd resyncs from the other members.",
	Guards:        append([]string{"A running, voting member is not removed."}, downtimeGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: its etcd is unchanged."}, {[]string{"remove it from etcd"}, "the control plane is no longer an etcd member. Run the operation again."}},
	RetryHelp:     "Starts over, unless the node is back.",
	Duration:      6 * time.Minute,
	Page: Page{
		Keywords: "renew rejoin member learner stuck",
		Summary:  "For a control plane whose etcd is stuck. Talos deletes its etcd data and reboots, and the node rejoins etcd.",
	},
}

type RenewEtcdOptions struct {
	Confirmation
	DowntimeOptions
}
