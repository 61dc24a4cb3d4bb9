package client

import (
	"context"
	"net/http"
)

// Policy configures what a cluster does by itself in maintenance windows: Talos upgrades, and applies of the saved settings.
type Policy struct {
	Channel       string   `json:"channel,omitempty" enum:"patch,minor,pinned" doc:"release channel: patch releases only, minor releases too, or none. Absent: no upgrades"`
	Windows       []string `json:"windows,omitempty" flag:"window" label:"maintenance windows" row:"windows" placeholder:"Sat 02:00-06:00" doc:"when node updates may start: Sat 02:00-06:00, Mon-Fri 22:00-04:00, daily 01:00-05:00; a node in progress at the end still finishes"`
	TimeZone      string   `json:"timeZone,omitempty" form:"zone" label:"time zone" placeholder:"Europe/Berlin" empty:"UTC" doc:"time zone of the windows, like Europe/Berlin"`
	Freeze        []string `json:"freeze,omitempty" label:"freeze dates" row:"freeze dates" placeholder:"2026-12-20..2027-01-06" doc:"dates without maintenance: 2026-12-24, or 2026-12-20..2027-01-06"`
	Apply         bool     `json:"apply,omitempty" label:"auto-apply machine config" row:"auto-apply" doc:"apply saved machine configs during the windows, rebooting if needed, even without a Talos upgrade"`
	Approve       bool     `json:"approve,omitempty" label:"require confirmation" row:"confirmation" doc:"a user must confirm each version and each config rollout; the policy prompts as soon as one is available"`
	Nodes         int      `json:"nodes,omitempty" flag:"max-nodes" minimum:"0" label:"nodes per window" row:"nodes per window" placeholder:"all" doc:"maximum number of nodes to start per window; 0 for all"`
	Canary        string   `json:"canary,omitempty" label:"canary nodes" row:"canary nodes" placeholder:"worker-1" doc:"nodes that get a version or config change first: names, or a selector such as role=worker,location=fsn1; empty for none"`
	CanaryCluster string   `json:"canaryCluster,omitempty" form:"first" label:"canary cluster" row:"canary cluster" doc:"cluster that must run a version first; empty for none"`
	Soak          string   `json:"soak,omitempty" label:"soak time" row:"soak time" placeholder:"72h" doc:"how long to wait after the canary nodes or canary cluster, like 72h"`
}

// PolicyState is a policy with its next action.
type PolicyState struct {
	Policy
	Next      string `json:"next" doc:"the next action and its time"`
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
