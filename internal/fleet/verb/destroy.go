package verb

import "time"

// Destroy takes a server out of its cluster, and deletes it at its provider if the manager has created it.
var Destroy = Verb{
	Kind: "server.destroy", Title: "Destroy", ProgressTitle: "Destroying", Noun: "destruction", StopsNode: true, Wipes: true, CloudOnly: true,
	Short:   "Remove servers from their cluster and delete them at Hetzner if the manager created them",
	Options: DestroyOptions{},
	Does: []string{
		"Drains the node. A control plane leaves etcd, and the endpoint moves if it points to this node.",
		"If the manager created the server, deletes it at Hetzner, along with its Kubernetes node and its record. Then lists the remaining billed resources.",
		"Any other server is wiped and detached from its cluster. It keeps running and is still billed.",
	},
	Loses: "the server, including its disk, backups and IP addresses. Cloud volumes, floating IPs and snapshots are kept.",
	Guards: []string{
		downtimeGuards[0],
		"A server is deleted only if its ID, creation time and both labels match one of this manager's orders.",
		"A server that is protected at Hetzner is refused before the drain.",
		"You cannot remove the last control plane, or one that etcd needs for quorum.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the node is unchanged, and is uncordoned."},
		{[]string{"move the endpoint"}, "the node stays in the cluster and is uncordoned. An endpoint change is not reverted."},
		{[]string{"reset the server"}, "the server may be wiped, and is still billed. Retry to finish."},
		{[]string{"delete the server"}, "the server may already be deleted. Retry to remove its record."},
	},
	RetryHelp: "Continues if the server is already wiped or deleted. Otherwise starts over.",
	Duration:  3 * time.Minute,
	Page: Page{
		RemovalMode: DeleteServer, Keywords: "delete cloud hetzner terminate cancel cost",
		Summary: "Removes the server from its cluster, and deletes it at Hetzner if the manager created it. Any other server is only wiped and keeps running.",
	},
}

// DestructionVerb returns Destroy, for the code that ends servers which the manager has created.
func DestructionVerb() Verb { return Destroy }

type DestroyOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), leave them until the node stops (leave), or skip the drain (stop)" label:"Unevictable pods"`
	Lost bool   `json:"lost,omitempty" doc:"remove an unreachable server from the cluster without contacting it. Not needed if it was deleted at Hetzner" label:"Server is permanently lost" hint:"It is not contacted, drained or wiped." summary:"It is removed from etcd and Kubernetes without being contacted. If the manager created it, it is deleted at Hetzner."`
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

// DeleteVolumesStep is a step of DestroyCluster if DeleteVolumes is set.
const DeleteVolumesStep = "delete the volumes"

// DestroyCluster deletes the servers that the manager has created for a cluster, and wipes the others on request.
var DestroyCluster = Verb{
	Kind: "cluster.destroy", Title: "Destroy", ProgressTitle: "Destroying", Noun: "destruction", Wipes: true,
	Short:   "Destroy clusters: delete the Cloud servers and firewalls that the manager created",
	Options: DestroyClusterOptions{},
	Does: []string{
		"Removes the node pools, and cancels installs, auto-repair and unfilled orders.",
		"Deletes the servers that the manager created, and their firewalls. No node is drained.",
		"Lists the remaining billed resources. By default the cluster record is kept, so you can recreate the cluster.",
	},
	Loses: "the cluster: etcd, all pods, and the disks of all servers. " +
		"Cloud volumes, floating IPs, snapshots and load balancers are kept by default.",
	Guards: []string{
		"A server that the manager did not create is never deleted, and is wiped only on request.",
		"It is refused if a server is protected at Hetzner, or while a user's operation such as an upgrade is active.",
		"The cluster record is deleted last, and never while a node is running.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing."}, {[]string{"end the groups"}, "the node pools and any deleted servers are gone. The other servers are still billed."}},
	RetryHelp:     "Continues with the remaining servers.",
	Page: Page{
		Label: "Destroy all servers", Heading: "Destroy all servers of %s", Keywords: "delete end cloud hetzner terminate tear down cost",
		Summary: "Deletes the Hetzner servers that the manager created, with all their data.",
	},
}

type DestroyClusterOptions struct {
	Confirmation
	Wipe         bool `json:"wipe,omitempty" doc:"reset and unassign the servers that the manager did not create; they are still billed" label:"Wipe other servers" hint:"Servers that the manager did not create are reset and unassigned. They are still billed." page:"main" loses:"The Talos volumes of the servers that the manager did not create."`
	DeleteRecord bool `json:"deleteRecord,omitempty" doc:"also delete the cluster record, with its secrets and patches" label:"Delete cluster record" hint:"Backup files are kept." page:"main" loses:"The cluster's secrets, patches and stored etcd snapshots."`

	DeleteLoadBalancers bool `json:"deleteLoadBalancers,omitempty" doc:"also delete the load balancers of Services, and the API load balancer and network that the manager created" label:"Delete load balancers and network" hint:"Only resources created by the manager or a Service." page:"main" loses:"The load balancers and their IP addresses."`
	DeleteVolumes       bool `json:"deleteVolumes,omitempty" doc:"also delete the cluster's CSI volumes; requires a global administrator" label:"Delete volumes" hint:"Requires a global administrator." loses:"All data on the cluster's CSI volumes."`
}
