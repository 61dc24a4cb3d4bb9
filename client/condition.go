package client

import "time"

// Condition summarises the health of a server or cluster. The API, the web interface and the CLI all show the same condition.
type Condition struct {
	Level string    `json:"level,omitempty" enum:"ok,working,attention,broken" doc:"severity; absent: no action is needed, and health is unknown"`
	Code  string    `json:"code" doc:"of servers: free, not-installed, runs-already, busy, joining, ready, not-ready, stopped, asks, in-rescue or missing; of clusters: empty, not-bootstrapped, runs-already, busy, healthy, stale, degraded, stopped, asks, no-quorum or no-api"`
	Word  string    `json:"word" doc:"display label of the code"`
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since,omitzero" doc:"absent: unknown"`
}

// Vital is the result of one health check.
type Vital struct {
	OK    bool      `json:"ok"`
	Since time.Time `json:"since"`
	Why   string    `json:"why,omitempty" doc:"why it is unhealthy"`
}

// Vitals hold the last health checks of a running cluster. The manager checks every 30 seconds; use ClusterHealth for a live check.
type Vitals struct {
	API      *Vital      `json:"api,omitempty" doc:"whether the Kubernetes API is reachable on any control plane; absent: not checked yet"`
	Endpoint *Vital      `json:"endpoint,omitempty" doc:"whether it is reachable at the cluster endpoint"`
	Etcd     *Vital      `json:"etcd,omitempty" doc:"whether etcd has quorum"`
	Talos    *Vital      `json:"talos,omitempty" doc:"whether the Talos API is reachable on any control plane"`
	Members  []EtcdVoter `json:"members,omitempty" doc:"etcd members"`
}

// EtcdVoter is the last known state of an etcd member.
type EtcdVoter struct {
	Name    string `json:"name,omitempty" doc:"name of its node; absent just after it joins"`
	Running bool   `json:"running"`
	Leader  bool   `json:"leader,omitempty"`
	Learner bool   `json:"learner,omitempty" doc:"not a voting member yet"`
}
