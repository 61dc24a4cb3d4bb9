package verb

import "time"

// RenewEtcd makes a control plane rejoin etcd with empty data.
var RenewEtcd = Verb{
	Kind: "server.renew-etcd", Title: "Renew etcd", ProgressTitle: "Renewing etcd", Noun: "renewal of etcd", StopsNode: true, Wipes: true, NodesOnly: true, ControlPlanesOnly: true, Part: "etcd",
	Short:   "Make control planes rejoin etcd with empty data",
	Options: RenewEtcdOptions{},
	Does: []string{
		"This is for a control plane whose etcd is stuck: it joined and never got a vote, it does not run, or its member was removed.",
		"The pods of the node move to other nodes. The others remove its member from etcd. Then Talos deletes the data of etcd on the node and reboots, and the node joins etcd again.",
	},
	Loses:         "what its pods keep on its disk outside of volumes of their own, its images and its logs: Talos deletes all of EPHEMERAL, unless etcd has a partition of its own. etcd gets its data from the other members.",
	Guards:        append([]string{"A member that runs and votes is not removed."}, downtimeGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: its etcd is as it was."}, {[]string{"remove it from etcd"}, "a control plane without a member in etcd. Renew it again."}},
	RetryHelp:     "It starts over, unless the node came back.",
	Duration:      6 * time.Minute,
	Page: Page{
		Keywords: "rejoin member learner stuck",
		Summary:  "For a control plane whose etcd is stuck. Talos deletes its etcd data and reboots, and the node joins etcd again.",
	},
}

type RenewEtcdOptions struct {
	Confirmation
	DowntimeOptions
}
