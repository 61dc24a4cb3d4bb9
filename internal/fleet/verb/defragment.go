package verb

import "time"

// Defragment shrinks the databases of etcd's members.
var Defragment = Verb{
	Kind: "cluster.etcd.defragment", Title: "Defragment etcd", ProgressTitle: "Defragmenting etcd", Noun: "defragmentation", Routine: true, Part: "etcd",
	Short:   "Free unused space in the etcd databases",
	Options: DefragmentOptions{},
	Does: []string{
		"One member of etcd after the other frees the space that its database does not use. The leader is last.",
		"A member does not respond while it works: about a second for each 100 MB. The next one begins when etcd is healthy again.",
		"Members with more than half of their database in use are left out.",
	},
	Loses: "nothing.",
	Guards: []string{
		"Only one member works at a time, and only while all others run.",
		"No control plane is taken down meanwhile.",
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
	Member string `json:"member,omitempty" arg:"last" doc:"only this member of etcd: its hostname or ID" label:"Only this member" of:"etcd member"`
	Always bool   `json:"always,omitempty" doc:"also members with more than half of their database in use: this frees little" label:"Also members that would free little"`
}
