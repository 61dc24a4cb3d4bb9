package verb

import "time"

// Defragment shrinks the databases of etcd's members.
var Defragment = Verb{
	Kind: "cluster.etcd.defragment", Title: "Defragment etcd", ProgressTitle: "Defragmenting etcd", Noun: "defragmentation", Routine: true, Part: "etcd",
	Short:   "Free unused space in the etcd databases",
	Options: DefragmentOptions{},
	Does: []string{
		"Frees unused database space on one etcd member at a time, the leader last.",
		"A member is unresponsive for about a second per 100 MB. The next one starts when etcd is healthy again.",
		"Members with more than half of their database in use are skipped.",
	},
	Loses: "nothing.",
	Guards: []string{
		"Only one member is defragmented at a time, and only while all others are running.",
		"No control plane is taken down during the operation.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing. Defragmented members stay defragmented."}},
	RetryHelp:     "Defragmented members are skipped.",
	Duration:      time.Minute,
	Page: Page{
		Keywords: "defrag compact database space",
		Summary:  "One etcd member at a time frees its unused disk space. The cluster keeps running, and no data is lost.",
	},
}

// DefragmentOptions selects the members to defragment.
type DefragmentOptions struct {
	Member string `json:"member,omitempty" arg:"last" doc:"defragment only this etcd member (hostname or ID)" label:"Member" of:"etcd member"`
	Always bool   `json:"always,omitempty" doc:"include members with more than half of their database in use, which frees little" label:"Include members with little to free"`
}
