package fleet

import "time"

// HealthStatus is the result of a repeated health check: whether it passes, since when, and why not.
type HealthStatus struct {
	OK     bool      `json:"OK"`
	Since  time.Time `json:"Since"` // zero: never checked
	Reason string    `json:"Why"`   // "" while OK
}

// Known reports whether the check has ever run.
func (s HealthStatus) Known() bool { return !s.Since.IsZero() }

// Failing reports whether the check has run, and failed.
func (s HealthStatus) Failing() bool { return s.Known() && !s.OK }

// WithResult returns the status after a new check; an empty problem means healthy. Since changes only when OK does.
func (s HealthStatus) WithResult(problem string, at time.Time) HealthStatus {
	ok := problem == ""
	if !s.Known() || s.OK != ok {
		s.Since = at
	}
	s.OK, s.Reason = ok, problem
	return s
}

// ClusterHealth is the last observed health of a running cluster as a whole. The health of each node is in its Server.
type ClusterHealth struct {
	API      HealthStatus `json:"API"`      // the Kubernetes API of any control plane answers
	Endpoint HealthStatus `json:"Endpoint"` // the cluster's endpoint answers
	Etcd     HealthStatus `json:"Etcd"`     // etcd has its quorum
	Talos    HealthStatus `json:"Talos"`    // the Talos API of any control plane answers
	Members  []EtcdMember `json:"Members"`
	// SchedulingWarning says why no node accepts ordinary pods, if the user has set the cluster up that way.
	SchedulingWarning string `json:"SchedulingWarning,omitempty"`
	// NodesSince is since when no node has been unhealthy, or zero. A new node does not change it.
	NodesSince time.Time `json:"NodesSince,omitzero"`
}

// HasProblem reports whether any check is failing.
func (h ClusterHealth) HasProblem() bool {
	return h.API.Failing() || h.Endpoint.Failing() || h.Etcd.Failing() || h.Talos.Failing()
}

type EtcdMember struct {
	ID      uint64 `json:"ID"`
	Name    string `json:"Name"`    // node name; "" just after it has joined
	Address string `json:"Address"` // node address; "" just after it has joined
	Leader  bool   `json:"Leader"`
	Learner bool   `json:"Learner"` // it has no vote yet
	Running bool   `json:"Running"` // as reported by its own node
}

// CountVoters returns the number of running voting members and of all voting members.
func (h ClusterHealth) CountVoters() (running, voters int) {
	for _, m := range h.Members {
		if m.Learner {
			continue
		}
		voters++
		if m.Running {
			running++
		}
	}
	return running, voters
}

// Leader returns the name of etcd's leader, or "" if none is known.
func (h ClusterHealth) Leader() string {
	for _, m := range h.Members {
		if m.Leader {
			return m.Name
		}
	}
	return ""
}
