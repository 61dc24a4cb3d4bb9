package fleet

import "time"

// Finding is whether something is well, since when, and why not.
type Finding struct {
	OK    bool      `json:"OK"`
	Since time.Time `json:"Since"` // zero: nobody looked yet
	Why   string    `json:"Why"`   // "" while it is well
}

// Known says whether somebody looked.
func (f Finding) Known() bool { return !f.Since.IsZero() }

// Now is the finding after another look. Since stays while the answer is the same.
func (f Finding) Now(why string, at time.Time) Finding {
	well := why == ""
	if !f.Known() || f.OK != well {
		f.Since = at
	}
	f.OK, f.Why = well, why
	return f
}

// ClusterHealth is what was last seen of a running cluster as a whole. How its nodes are is in the servers' records.
type ClusterHealth struct {
	API      Finding      `json:"API"`      // whether any control plane answers for Kubernetes
	Endpoint Finding      `json:"Endpoint"` // whether the cluster's endpoint does
	Etcd     Finding      `json:"Etcd"`     // whether etcd has its quorum
	Talos    Finding      `json:"Talos"`    // whether any control plane's Talos answers to us
	Members  []EtcdMember `json:"Members"`
}

// EtcdMember is a member of a cluster's etcd.
type EtcdMember struct {
	ID      uint64 `json:"ID"`
	Name    string `json:"Name"`    // of its node; "" while it has just joined
	Address string `json:"Address"` // of its node, likewise
	Leader  bool   `json:"Leader"`
	Learner bool   `json:"Learner"` // it has no vote yet
	Running bool   `json:"Running"` // its own node says so
}

// Votes counts the members that vote, and those of them that run.
func (h ClusterHealth) Votes() (running, voters int) {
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

// Leader is the name of etcd's leader, "" if none is known.
func (h ClusterHealth) Leader() string {
	for _, m := range h.Members {
		if m.Leader {
			return m.Name
		}
	}
	return ""
}
