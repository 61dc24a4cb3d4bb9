package fleet

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// CloudLinks identifies the load balancer and the network that a cluster uses.
type CloudLinks struct {
	Balancer CloudLink `json:"balancer,omitzero"`
	Network  CloudLink `json:"network,omitzero"`
}

// CloudLink is a load balancer or a network in a Cloud project. The zero value is none.
type CloudLink struct {
	AccountID string `json:"account"`
	ID        string `json:"id"`                 // at the provider
	Zone      string `json:"zone"`               // "eu-central"
	Endpoint  string `json:"endpoint,omitempty"` // of a balancer: https://ADDRESS:PORT of the Kubernetes API
	Range     string `json:"range,omitempty"`    // of a network: "10.0.0.0/16"
}

// CheckNewServer refuses a new Cloud server that could not join the cluster's network, or be a target of its load balancer. The
// provider would create it all the same. zone is the network zone of the location.
func (c *Cluster) CheckNewServer(role Role, accountID, location, zone string) error {
	err := c.Cloud.Network.checkReaches("network "+c.CloudNetwork+" of cluster "+c.Name, accountID, location, zone)
	if err != nil || role != ControlPlane {
		return err
	}
	return c.Cloud.Balancer.checkReaches("load balancer "+c.LoadBalancer+" of cluster "+c.Name, accountID, location, zone)
}

func (l CloudLink) checkReaches(title, accountID, location, zone string) error {
	switch {
	case l.AccountID == "":
	case l.AccountID != accountID:
		return Errorf(Refused, "%s is in another account's project", title).WithHint("order the server with that account")
	case l.Zone != zone:
		return Errorf(Refused, "%s is in zone %s, but %s is in %s", title, l.Zone, location, zone).WithHint("choose a location in %s", l.Zone)
	}
	return nil
}

// BalancerStatus is what the manager knows of a cluster's load balancer.
type BalancerStatus struct {
	Revision  int64            `json:"-"`            // for optimistic locking
	ID        string           `json:"id,omitempty"` // of the balancer that it describes
	CheckedAt time.Time        `json:"checkedAt,omitzero"`
	Health    HealthStatus     `json:"health,omitzero"`
	Gone      bool             `json:"gone,omitempty"`
	Targets   []BalancerTarget `json:"targets,omitempty"` // those that the manager keeps
	Others    []string         `json:"others,omitempty"`  // the targets that it leaves alone, as text
	// Held has the control planes that are no targets while an operation runs: the operation's ID by the server's ID.
	Held map[string]string `json:"held,omitempty"`
}

// BalancerTarget is a control plane in a load balancer.
type BalancerTarget struct {
	ServerID string `json:"server"` // of its record, which may be gone
	Name     string `json:"name"`
	TargetAddress
	Health      TargetHealth `json:"health,omitempty"`     // "" until the balancer is known to have it
	Reason      string       `json:"reason,omitempty"`     // why the balancer finds it unhealthy
	SilentSince time.Time    `json:"silentSince,omitzero"` // its API does not answer the manager, while that of another one does
}

// TargetAddress identifies a target in a load balancer. One field is set.
type TargetAddress struct {
	ProviderID string `json:"providerID,omitempty"` // of a Cloud server
	IP         string `json:"ip,omitempty"`         // of a dedicated server
	Selector   string `json:"selector,omitempty"`   // of labels
}

// TargetHealth is the result of a load balancer's own check.
type TargetHealth string

// The results of a load balancer's check.
const (
	TargetHealthy   TargetHealth = "healthy"
	TargetUnhealthy TargetHealth = "unhealthy"
	TargetUnknown   TargetHealth = "unknown"
)

// BalancerStatus returns the status of the load balancer that the cluster has now, which is empty until its first check.
func (c *Cluster) BalancerStatus() BalancerStatus {
	if c.Balancer.ID != c.Cloud.Balancer.ID {
		return BalancerStatus{Revision: c.Balancer.Revision, ID: c.Cloud.Balancer.ID}
	}
	return c.Balancer
}

// BalancerSummary describes the state of the cluster's load balancer in a line. It returns "" if there is none.
func (c *Cluster) BalancerSummary() string {
	s := c.BalancerStatus()
	switch {
	case c.AwaitsBalancer():
		return "not created yet"
	case s.ID == "":
		return ""
	case s.Health.Failing():
		return s.Health.Reason
	case !s.Health.Known():
		return "not checked yet"
	}

	var names []string
	for _, t := range s.Targets {
		if t.Health == TargetUnhealthy && t.Reason != "" {
			t.Name += " (unhealthy: " + t.Reason + ")"
		} else if t.Health != TargetHealthy {
			t.Name += fmt.Sprintf(" (%s)", cmp.Or(t.Health, "being added"))
		}
		names = append(names, t.Name)
	}
	summary := cmp.Or(strings.Join(names, ", "), "no control plane")
	if len(s.Others) > 0 {
		summary += "; unmanaged: " + JoinTruncated(s.Others, 3)
	}
	return summary
}
