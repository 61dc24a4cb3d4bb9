package verb

import "time"

// Destroy takes a server out of its cluster, and deletes it at its provider if the manager has created it.
var Destroy = Verb{
	Kind: "server.destroy", Title: "Destroy", ProgressTitle: "Destroying", Noun: "destruction", StopsNode: true, Wipes: true, CloudOnly: true,
	Short:   "Take servers out of their cluster, and delete the Cloud servers that the manager has created",
	Options: DestroyOptions{},
	Does: []string{
		"The pods of the node move to other nodes. A control plane leaves etcd, and the endpoint moves if it is an address of the node.",
		"If the manager has created the server, it deletes it at Hetzner, deletes its node from Kubernetes, and forgets it. Then it lists what stays and costs money.",
		"Any other server is wiped and leaves its cluster. It keeps running, and you go on paying for it.",
	},
	Loses: "the server with its disk, its backups and its addresses. Cloud volumes, floating IPs and snapshots stay.",
	Guards: []string{
		downtimeGuards[0],
		"A server is deleted only if its ID, its creation time and both its labels are those of an order of this manager.",
		"A server that is protected at Hetzner is refused before any pod moves.",
		"The last control plane of a cluster cannot leave, nor can a control plane that etcd needs for its quorum.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: it is a node as before, and takes pods again."},
		{[]string{"move the endpoint"}, "a node as before, which takes pods again. If the endpoint has changed, the new one stays."},
		{[]string{"reset the server"}, "a server that may be wiped, and still costs money. Try it again to finish."},
		{[]string{"delete the server"}, "a server that may be deleted already. Try it again to take it out of the records."},
	},
	RetryHelp: "If the server is wiped or deleted by now, it continues from there. Otherwise it starts over.",
	Duration:  3 * time.Minute,
	Page: Page{
		Label: "Destroy", WorksWhenOff: true, Keywords: "delete cloud hetzner terminate cancel cost",
		Summary: "It leaves its cluster. If the manager has created it, it is deleted at Hetzner. Any other server is only wiped, and keeps running.",
	},
}

// DestructionVerb returns Destroy, for the code that ends servers which the manager has created.
func DestructionVerb() Verb { return Destroy }

type DestroyOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)" label:"Pods that cannot leave"`
	Lost bool   `json:"lost,omitempty" doc:"the server does not answer: take it out of the cluster without it. Not needed for one that was deleted at Hetzner" label:"The server does not answer" hint:"No pod is moved first." summary:"It is removed from etcd and from Kubernetes without being contacted. If the manager has created it, it is deleted at Hetzner."`
}

// MovesPods reports whether pods are evicted first.
func (o DestroyOptions) MovesPods() bool { return !o.Lost && o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o DestroyOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss returns false: this operation must never break the quorum.
func (o DestroyOptions) AllowsQuorumLoss() bool { return false }

// IsLost reports whether the user declared the server permanently lost.
func (o DestroyOptions) IsLost() bool { return o.Lost }

// LeavesEtcd returns true: the node's etcd member does not come back.
func (o DestroyOptions) LeavesEtcd() bool { return true }

// DeleteRecordStep is the last step of DestroyCluster if DeleteRecord is set.
const DeleteRecordStep = "delete the cluster record"

// DestroyCluster deletes the servers that the manager has created for a cluster, and wipes the others on request.
var DestroyCluster = Verb{
	Kind: "cluster.destroy", Title: "Destroy", ProgressTitle: "Destroying", Noun: "destruction", Wipes: true,
	Short:   "Destroy clusters: delete the Cloud servers that the manager has created, and their firewalls",
	Options: DestroyClusterOptions{},
	Does: []string{
		"It removes the node pools, cancels installs and auto-repair, and drops unfilled orders.",
		"It deletes the servers that the manager has created, and their firewalls. No node is drained.",
		"It lists what remains and is billed. By default the cluster record is kept, so that you can create the cluster again.",
	},
	Loses: "the cluster: etcd, all pods, and the disks of all servers. Cloud volumes, floating IPs, snapshots and load balancers stay.",
	Guards: []string{
		"A server that the manager has not created is never deleted, and is wiped only on request.",
		"It refuses if a server is protected at Hetzner, or while a user's operation such as an upgrade is active.",
		"The cluster record is deleted last, and never while a node runs.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing."}, {[]string{"end the groups"}, "a cluster without groups, and without the servers that are deleted by now. The others still cost money."}},
	RetryHelp:     "It continues with the servers that are left.",
	Page: Page{
		Label: "Destroy all servers", Heading: "Destroy all servers of %s", Keywords: "delete end cloud hetzner terminate tear down cost",
		Summary: "The servers that the manager has created are deleted at Hetzner, with all their data.",
	},
}

type DestroyClusterOptions struct {
	Confirmation
	Wipe         bool `json:"wipe,omitempty" doc:"reset and unassign the servers that the manager has not created; they are still billed" label:"Wipe the other servers" hint:"Servers that the manager has not created are reset and unassigned. They are still billed." page:"main" loses:"The Talos volumes of the servers that the manager has not created."`
	DeleteRecord bool `json:"deleteRecord,omitempty" doc:"finally delete the cluster record, with its secrets and patches" label:"Delete the cluster record" hint:"Backup files are kept." page:"main" loses:"The cluster's secrets, patches and stored etcd snapshots."`
}
