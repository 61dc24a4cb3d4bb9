package verb

import (
	"strings"
	"time"
)

// Recover rebuilds the etcd of a cluster that has permanently lost its quorum.
var Recover = Verb{
	Kind: "cluster.recover", Title: "Restore etcd", ProgressTitle: "Recovering etcd",
	Noun: "etcd restore", ReleasedNoun: "recovery of etcd", Part: "etcd", Wipes: true,
	Short:   "Restore etcd from a snapshot or after quorum loss (disaster recovery)",
	Options: RecoverOptions{},
	Does: []string{
		"Use this for a cluster that has permanently lost too many control planes.",
		"Saves a snapshot of the newest surviving etcd data. Talos then deletes the etcd data on all reachable control planes and reboots them.",
		"etcd starts from the snapshot on one of them, and the others join. Then the kubelets and the kube-system pods restart.",
		"If you specify a snapshot, etcd starts from it instead.",
	},
	Loses: "Kubernetes changes made after the snapshot, and local pod data on the control planes outside dedicated volumes: Talos deletes all of EPHEMERAL, unless etcd has its own partition.",
	Guards: []string{
		"It is refused while etcd has quorum or could regain it, unless you request a rollback to a snapshot.",
		"Each unreachable control plane must be declared lost: if restarted, it would have stale etcd data.",
		"Nothing is deleted before the snapshot is verified and stored in the manager's database.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: etcd is unchanged."},
		{[]string{"delete the data of etcd"}, "the control planes lose their etcd data. The snapshot is kept: retry the operation."},
		{[]string{"wait for etcd"}, "etcd still starts from the snapshot."},
	},
	RetryHelp: "The snapshot is kept. If etcd is not running, its data is deleted and restored again.",
	Duration:  10 * time.Minute,
	Page: Page{
		Label: "Restore etcd", Keywords: "recover recovery backup snapshot quorum disaster",
		Summary: "For a cluster that has permanently lost etcd quorum. Deletes the etcd data on all control planes and restores a snapshot.",
	},
}

// RecoverOptions names the lost control planes and the data to recover from.
type RecoverOptions struct {
	Confirmation
	Lost     string `json:"lost,omitempty" doc:"comma-separated control planes that are permanently lost; they must never boot from their disks again" label:"Lost control planes" hint:"They must never boot from their disks again." page:"main" of:"control planes"`
	Snapshot string `json:"snapshot,omitempty" arg:"upload" doc:"ID of a stored snapshot to restore instead of the control planes' data. The CLI also accepts a file" label:"Restore from" page:"main" of:"snapshot"`
	RollBack bool   `json:"rollBack,omitempty" doc:"restore even if etcd is healthy, discarding its current data. Use it after reinstalling all servers, or to recover deleted data" label:"Roll back healthy etcd" hint:"To recover deleted data, or after reinstalling all servers." loses:"All current etcd data."`
}

// LostServers splits Lost into names.
func (o RecoverOptions) LostServers() []string {
	return strings.FieldsFunc(o.Lost, func(r rune) bool { return r == ',' || r == ' ' })
}
