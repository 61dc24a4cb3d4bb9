package verb

import (
	"strings"
	"time"
)

// Recover restores the etcd of a cluster, and replaces its control planes if all are lost.
var Recover = Verb{
	Kind: "cluster.recover", Title: "Restore etcd", ProgressTitle: "Recovering etcd",
	Noun: "etcd restore", ReleasedNoun: "recovery of etcd", Part: "etcd", Wipes: true, BindsPlan: true,
	Short:   "Restore etcd from a snapshot or after quorum loss (disaster recovery)",
	Options: RecoverOptions{},
	Does: []string{
		"Use this for a cluster that has permanently lost too many control planes.",
		"Saves a snapshot of the newest surviving etcd data. Talos then deletes the etcd data on all reachable control planes and reboots them.",
		"etcd starts from the snapshot on one of them, and the others join. Then the kubelets and the kube-system pods restart.",
		"If you specify a snapshot or a backup, etcd starts from it instead.",
		"If all control planes are lost, it orders new ones, or installs the servers that you name, and replaces lost workers.",
		"Finally it removes the Nodes of deleted servers, reapplies the add-ons, and waits until nodes and add-ons are ready.",
	},
	Loses: "Kubernetes changes made after the snapshot, and local pod data on the control planes outside dedicated volumes: Talos deletes all of EPHEMERAL, unless etcd has its own partition.",
	Guards: []string{
		"It is refused while etcd has quorum or could regain it, unless you request a rollback to a snapshot.",
		"Each unreachable control plane must be declared lost: if restarted, it would have stale etcd data.",
		"New control planes need a confirmed plan or a maximum monthly cost, and the old ones must be off or deleted.",
		"Nothing is deleted before the snapshot is verified and stored in the manager's database.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: etcd is unchanged."},
		{[]string{"fence the lost servers"}, "the lost servers stay detached, and new ones stay and are billed. Retry the operation."},
		{[]string{"delete the data of etcd"}, "the control planes lose their etcd data. The snapshot is kept: retry the operation."},
		{[]string{"wait for etcd"}, "etcd still starts from the snapshot."},
	},
	RetryHelp: "The snapshot is kept. Once etcd has run from it, a retry only finishes the remaining steps.",
	Duration:  10 * time.Minute,
	Page: Page{
		Label: "Restore etcd", Keywords: "recover recovery backup snapshot quorum disaster",
		Summary: "For a cluster that has permanently lost etcd quorum, or all its control planes. Replaces the etcd data with a snapshot.",
	},
}

// RecoverOptions names the lost control planes and the data to recover from.
type RecoverOptions struct {
	Confirmation
	Lost     string `json:"lost,omitempty" doc:"comma-separated control planes that are permanently lost; they must never boot from their disks again" label:"Lost control planes" hint:"They must never boot from their disks again." page:"main" of:"control planes"`
	Snapshot string `json:"snapshot,omitempty" arg:"upload" doc:"ID of a stored snapshot to restore instead of the control planes' data. The CLI also accepts a file" label:"Restore from" page:"main" of:"snapshot"`
	RollBack bool   `json:"rollBack,omitempty" doc:"restore even if etcd is healthy, discarding its current data. Use it after reinstalling all servers, or to recover deleted data" label:"Roll back healthy etcd" hint:"To recover deleted data, or after reinstalling all servers." loses:"All current etcd data."`

	// The rest applies if all control planes are lost.
	With       string `json:"with,omitempty" arg:"servers" doc:"comma-separated servers to install as control planes, instead of ordering any" label:"New control planes" hint:"Unassigned servers, comma-separated. Leave it empty to order Cloud servers."`
	Type       string `json:"type,omitempty" doc:"type of the ordered control planes; default: the cluster's" label:"Server type"`
	Location   string `json:"location,omitempty" doc:"their comma-separated locations; default: the cluster's" label:"Locations"`
	Endpoint   string `json:"endpoint,omitempty" doc:"new endpoint; default: a new control plane, if the old one is gone" label:"New endpoint"`
	DeleteLost bool   `json:"deleteLost,omitempty" doc:"after success, delete the lost Cloud servers that are powered off" label:"Delete lost servers" loses:"The disks of the lost servers, which may be newer than the backup."`
	Predecessor
	MaxMonthly string `json:"maxMonthly,omitempty" doc:"allow ordering servers, up to this net monthly cost; needed with --yes" for:"commands"`
}

// LostServers splits Lost into names.
func (o RecoverOptions) LostServers() []string { return splitNames(o.Lost) }

// NewServers splits With into names.
func (o RecoverOptions) NewServers() []string { return splitNames(o.With) }

func splitNames(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}
