package client

import (
	"context"
	"net/http"
	"time"
)

// ClusterHealth is the status of a cluster's nodes, etcd and Kubernetes API at one moment. Unreachable parts are included, with
// the reason.
type ClusterHealth struct {
	At         time.Time        `json:"at"`
	Problems   []string         `json:"problems,omitempty" doc:"problems, most urgent first; absent: none"`
	Causes     []ClusterCause   `json:"causes,omitempty" doc:"root causes and anything else that needs attention, most severe first, as in the console and alerts"`
	Notes      []string         `json:"notes,omitempty" doc:"notes about healthy nodes: joining, cordoned, or on a different Talos version"`
	Nodes      []NodeHealth     `json:"nodes" nullable:"false" doc:"servers recorded as nodes, by hostname"`
	Etcd       EtcdHealth       `json:"etcd"`
	Kubernetes KubernetesHealth `json:"kubernetes"`
}

// NodeHealth is the status that Talos reports on one node.
type NodeHealth struct {
	Server   Ref      `json:"server"`
	Hostname string   `json:"hostname"`
	Role     string   `json:"role" enum:"controlplane,worker"`
	Talos    string   `json:"talos,omitempty" doc:"v1.14.1; absent: unreachable"`
	Etcd     string   `json:"etcd,omitempty" doc:"state of its etcd service: Running, Preparing; absent on workers"`
	Ailing   []string `json:"ailing,omitempty" doc:"unhealthy services, each with the reason"`
	Problem  string   `json:"problem,omitempty" doc:"why it is unreachable"`
	Unasked  bool     `json:"unasked,omitempty" doc:"not checked, because the other nodes took too long"`
}

// EtcdHealth describes etcd's members and quorum.
type EtcdHealth struct {
	Voters  int          `json:"voters" doc:"number of voting members; 0: no control plane listed any members"`
	Running int          `json:"running" doc:"number of running voters"`
	Quorum  int          `json:"quorum" doc:"number of voters required for quorum"`
	Split   bool         `json:"split,omitempty" doc:"control planes list different members"`
	Members []EtcdMember `json:"members" nullable:"false"`
}

// EtcdMember is an etcd member, as the control planes list it.
type EtcdMember struct {
	ID       string   `json:"id" doc:"hexadecimal, as talosctl etcd members prints it"`
	Hostname string   `json:"hostname,omitempty" doc:"absent for a learner that has just joined"`
	Server   *Ref     `json:"server,omitempty" doc:"absent: no server of the cluster has that hostname"`
	Address  string   `json:"address,omitempty" doc:"address of its node"`
	Leader   bool     `json:"leader,omitempty" doc:"it is the leader"`
	Learner  bool     `json:"learner,omitempty" doc:"not a voting member yet"`
	State    string   `json:"state,omitempty" doc:"etcd service state reported by its node; absent: unreachable"`
	SeenBy   []string `json:"seenBy,omitempty" doc:"hostnames of the control planes that list it"`
	Missed   []string `json:"missedBy,omitempty" doc:"control planes whose member lists omit it"`
	Behind   uint64   `json:"behind,omitempty" doc:"number of changes that it has yet to apply"`
	Size     int64    `json:"size,omitempty" doc:"database size in bytes; absent: unreachable"`
	InUse    int64    `json:"inUse,omitempty" doc:"database bytes in use"`
	Version  string   `json:"version,omitempty" doc:"its etcd version"`
	Alarms   []string `json:"alarms,omitempty" doc:"NOSPACE: its database was full; CORRUPT: its data is damaged"`
	Problem  string   `json:"problem,omitempty" doc:"why it is unreachable"`
	Lost     string   `json:"lost,omitempty" doc:"what is lost if it is removed from etcd; absent: it cannot be removed"`
}

// KubernetesHealth is the status that the Kubernetes API reports.
type KubernetesHealth struct {
	Version string           `json:"version,omitempty"`
	Problem string           `json:"problem,omitempty" doc:"why it is unreachable"`
	Nodes   []KubernetesNode `json:"nodes" nullable:"false"`

	Awaits            []string `json:"awaits,omitempty" doc:"what you must install before pods can start: CNI, cloud controller; absent while there are other problems"`
	SchedulingWarning string   `json:"schedulingWarning,omitempty" doc:"why no node accepts pods without a toleration, and how to change that"`
}

// KubernetesNode is the status of a Kubernetes Node object.
type KubernetesNode struct {
	Name     string    `json:"name"`
	Server   *Ref      `json:"server,omitempty" doc:"absent: no server of the cluster has that hostname"`
	Ready    bool      `json:"ready"`
	Reason   string    `json:"reason,omitempty" doc:"why it is not Ready"`
	Since    time.Time `json:"since,omitzero"`
	Kubelet  string    `json:"kubelet,omitempty" doc:"v1.36.3"`
	Cordoned bool      `json:"cordoned,omitempty"`

	Labels map[string]string `json:"labels,omitempty"`
}

// ClusterHealth checks a cluster's nodes and Kubernetes API now. It takes longer if they do not respond.
func (c *Client) ClusterHealth(ctx context.Context, ref string) (ClusterHealth, error) {
	return call[ClusterHealth](ctx, c, http.MethodGet, apiPath("/clusters/%s/health", ref), nil, nil)
}
