package verb

import (
	"strings"
	"time"
)

// Recover rebuilds the etcd of a cluster that has permanently lost its quorum.
var Recover = Verb{
	Kind: "cluster.recover", Title: "Recover etcd", ProgressTitle: "Recovering etcd", Noun: "recovery of etcd", Part: "etcd", Wipes: true,
	Short:   "Recover a cluster whose etcd has lost its quorum for good",
	Options: RecoverOptions{},
	Does: []string{
		"This is for a cluster that has permanently lost too many control planes.",
		"The manager keeps a snapshot of the newest etcd data that is left. Then Talos deletes the data of etcd on all control planes that answer, and reboots them.",
		"etcd starts from the snapshot on one of them, and the others join. Then the kubelets and the pods of kube-system restart.",
		"If you give a snapshot, etcd starts from it instead.",
	},
	Loses: "what Kubernetes changed after the snapshot, and what pods keep on the disks of the control planes outside of volumes of their own: Talos deletes all of EPHEMERAL, unless etcd has a partition of its own.",
	Guards: []string{
		"It is refused while etcd has its quorum, or could have it again, unless you want it to go back to a snapshot.",
		"Each control plane that does not answer must be named as lost: started again, it would still have the old etcd.",
		"Nothing is deleted before the snapshot is checked and stored in the manager's database.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: etcd is as it was."},
		{[]string{"delete the data of etcd"}, "control planes without etcd data. The snapshot is kept: try the operation again."},
		{[]string{"wait for etcd"}, "an etcd that starts from the snapshot."},
	},
	RetryHelp: "Its snapshot is kept. If etcd does not run by then, its data is deleted and recovered again.",
	Duration:  10 * time.Minute,
	Page: Page{
		Label: "Restore etcd", Keywords: "recover recovery backup snapshot quorum disaster",
		Summary: "For a cluster whose etcd has lost its quorum for good. Its data is deleted on all control planes, and etcd starts from a snapshot.",
	},
}

// RecoverOptions names the lost control planes and the data to recover from.
type RecoverOptions struct {
	Confirmation
	Lost     string `json:"lost,omitempty" doc:"control planes that are lost for good, with commas between them: they must never start again with their disks" label:"Control planes that never come back" hint:"They must never start again with their disks." page:"main" of:"control planes"`
	Snapshot string `json:"snapshot,omitempty" arg:"upload" doc:"recover from this snapshot, not from what the control planes have: the ID of a stored snapshot. Commands also take a file" label:"Start from" page:"main" of:"snapshot"`
	RollBack bool   `json:"rollBack,omitempty" doc:"also while etcd is healthy: it goes back to the snapshot, and what it has now is lost. Use it after all servers were reinstalled, or to get deleted data back" label:"Also if etcd is healthy" hint:"To get deleted data back, or after all servers were reinstalled." loses:"All that the running etcd has now."`
}

// LostServers splits Lost into names.
func (o RecoverOptions) LostServers() []string {
	return strings.FieldsFunc(o.Lost, func(r rune) bool { return r == ',' || r == ' ' })
}
