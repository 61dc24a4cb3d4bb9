package client

import (
	"context"
	"net/http"
)

// Policy configures what a cluster does by itself in maintenance windows: Talos upgrades, and applies of the saved settings.
type Policy struct {
	Channel       string   `json:"channel,omitempty" enum:"patch,minor,pinned" doc:"which releases it follows: patch releases of its minor, later minors as well, or none. Absent: no upgrades"`
	Windows       []string `json:"windows,omitempty" flag:"window" label:"maintenance windows" row:"windows" placeholder:"Sat 02:00-06:00" doc:"when nodes may begin: Sat 02:00-06:00, Mon-Fri 22:00-04:00, daily 01:00-05:00; a node in progress at the end still finishes"`
	TimeZone      string   `json:"timeZone,omitempty" form:"zone" label:"time zone" placeholder:"Europe/Berlin" empty:"UTC" doc:"time zone of the windows, like Europe/Berlin"`
	Freeze        []string `json:"freeze,omitempty" label:"days without maintenance" row:"no maintenance" placeholder:"2026-12-20..2027-01-06" doc:"days on which no window opens: 2026-12-24, or 2026-12-20..2027-01-06"`
	Apply         bool     `json:"apply,omitempty" label:"apply saved settings in the windows" row:"applies settings" doc:"give nodes the saved settings in the windows, with a reboot if they need one; also if Talos is not upgraded"`
	Approve       bool     `json:"approve,omitempty" label:"ask first" row:"asks first" doc:"a person approves each version, and each roll-out of saved settings; the policy asks as soon as there is one"`
	Nodes         int      `json:"nodes,omitempty" flag:"max-nodes" minimum:"0" label:"nodes in one window" row:"nodes a window" placeholder:"all" doc:"how many nodes begin in one window; 0 is all"`
	Canary        string   `json:"canary,omitempty" label:"nodes that go first" row:"go first" placeholder:"worker-1" doc:"nodes that get a version or saved settings first: their names, or a selector such as role=worker,location=fsn1; empty for none"`
	CanaryCluster string   `json:"canaryCluster,omitempty" form:"first" label:"cluster that goes first" row:"waits for cluster" doc:"cluster that has to run a version first; empty for none"`
	Soak          string   `json:"soak,omitempty" label:"the others wait for" row:"others wait" placeholder:"72h" doc:"how long the others wait after the first nodes or the first cluster, like 72h"`
}

// PolicyState is a policy with its next action.
type PolicyState struct {
	Policy
	Next      string `json:"next" doc:"what it does next, and when"`
	Stopped   bool   `json:"stopped,omitempty" doc:"it needs attention"`
	Operation string `json:"operation,omitempty" doc:"id of the operation that is running for it, or that stopped it"`
}

// Policy returns a cluster's upgrade policy and its next action.
func (c *Client) Policy(ctx context.Context, cluster string) (PolicyState, error) {
	return call[PolicyState](ctx, c, http.MethodGet, apiPath("/clusters/%s/policy", cluster), nil, nil)
}

// SetPolicy sets a cluster's upgrade policy. It also resumes a policy that has stopped.
func (c *Client) SetPolicy(ctx context.Context, cluster string, p Policy) (PolicyState, error) {
	return call[PolicyState](ctx, c, http.MethodPut, apiPath("/clusters/%s/policy", cluster), nil, p)
}
