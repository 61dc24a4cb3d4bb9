package client

import "time"

// Condition summarises the health of a server or cluster. The API, the web interface and the CLI all show the same condition.
type Condition struct {
	Level string    `json:"level,omitempty" enum:"ok,working,attention,broken" doc:"how urgently it needs attention; absent: no action is needed, and nothing is known to be healthy"`
	Code  string    `json:"code" doc:"of servers: free, not-installed, runs-already, busy, joining, ready, not-ready, stopped, asks, in-rescue or missing; of clusters: empty, not-bootstrapped, runs-already, busy, healthy, stale, degraded, stopped, asks, no-quorum or no-api"`
	Word  string    `json:"word" doc:"the code as text, such as Install stopped"`
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since,omitzero" doc:"absent: not known"`
}

// Vital is the result of one health check.
type Vital struct {
	OK    bool      `json:"ok"`
	Since time.Time `json:"since"`
	Why   string    `json:"why,omitempty" doc:"why it is not OK"`
}

// Vitals hold the last health checks of a running cluster. The manager checks every 30 seconds; use ClusterHealth for a live check.
type Vitals struct {
	API      *Vital      `json:"api,omitempty" doc:"whether Kubernetes answers on any control plane; absent: not checked yet"`
	Endpoint *Vital      `json:"endpoint,omitempty" doc:"whether it answers at the cluster's endpoint"`
	Etcd     *Vital      `json:"etcd,omitempty" doc:"whether etcd has its quorum"`
	Talos    *Vital      `json:"talos,omitempty" doc:"whether Talos answers to the manager on any control plane"`
	Members  []EtcdVoter `json:"members,omitempty" doc:"members of etcd"`
}

// EtcdVoter is the last known state of an etcd member.
type EtcdVoter struct {
	Name    string `json:"name,omitempty" doc:"name of its node; absent just after it joins"`
	Running bool   `json:"running"`
	Leader  bool   `json:"leader,omitempty"`
	Learner bool   `json:"learner,omitempty" doc:"it has no vote yet"`
}
