package client

import (
	"context"
	"net/http"
	"net/url"
)

// PlanRequest describes changes to preview together. Nothing is saved. With no changes and Running set, the plan compares the
// records with the nodes' running configs; with neither, it finds no difference.
type PlanRequest struct {
	Layers  []PlannedLayer      `json:"layers,omitempty" doc:"new contents of layers"`
	Publish []LayerRef          `json:"publish,omitempty" doc:"drafts to publish"`
	Assign  []PlannedAssignment `json:"assign,omitempty" doc:"new assignments of servers"`
	Cluster *PlannedCluster     `json:"cluster,omitempty" doc:"a change to a cluster's record"`
	Servers []string            `json:"servers,omitempty" doc:"names or ids; absent: all servers that the change affects"`
	Running bool                `json:"running,omitempty" doc:"compare with what the nodes run, not with the records"`
	// NextInstall and Modernise have the same meaning as in LayerSave.
	Modernise   bool `json:"modernise,omitempty" doc:"migrate the submitted patches to the Talos version they are used with"`
	NextInstall bool `json:"nextInstall,omitempty" doc:"running nodes keep their current config; the change applies to their next install"`
}

// PlannedLayer holds the proposed contents of a layer.
type PlannedLayer struct {
	LayerRef
	ConfigContents
}

// PlannedAssignment is a proposed change to a server's assignment.
type PlannedAssignment struct {
	Server string `json:"server" doc:"name or id"`
	AssignmentChange
}

// PlannedCluster is a proposed change to a cluster.
type PlannedCluster struct {
	Cluster string `json:"cluster" doc:"name or id"`
	ClusterChange
}

// Plan describes the effect of a change on machine configs. It contains no secrets.
type Plan struct {
	Groups    []PlanGroup      `json:"groups" nullable:"false" doc:"servers whose configs change, grouped by identical change"`
	Unchanged []PlanServer     `json:"unchanged" nullable:"false"`
	Broken    []BrokenServers  `json:"broken" nullable:"false" doc:"servers whose configs could not be generated; a save would be rejected"`
	Silent    []BrokenServers  `json:"silent" nullable:"false" doc:"nodes that did not return their running config; they are compared with the records"`
	Warnings  []BrokenServers  `json:"warnings,omitempty" doc:"warnings about the configs; they do not block a save"`
	Reboots   int              `json:"reboots" required:"false" doc:"number of nodes that an apply would reboot, because their verdict has reboots or pending"`
	Upgrades  []PendingUpgrade `json:"upgrades,omitempty" doc:"upgrades that nodes need, because an apply does not change their images"`
	// Refusal is the error that saving the change would return.
	Refusal *PlanRefusal `json:"refusal,omitempty" doc:"why a save would be rejected; absent if it would succeed"`
}

// PlanRefusal explains why saving a change would be rejected.
type PlanRefusal struct {
	Kind    Kind    `json:"kind,omitempty" doc:"error kind that the save would return"`
	Message string  `json:"message"`
	Hint    string  `json:"hint,omitempty"`
	Way     string  `json:"way,omitempty" doc:"a field that would make the save succeed if set to true: modernise, nextInstall"`
	Places  []Place `json:"places,omitempty" doc:"locations in patches that the message mentions"`
}

// PlanServer is a server in a plan.
type PlanServer struct {
	Ref
	Node bool   `json:"node,omitempty" doc:"it is a running node"`
	Note string `json:"note,omitempty" doc:"a consequence of its assignment, such as a node name that differs from the server's name"`
}

// PlanGroup is a group of servers whose configs change in the same way.
type PlanGroup struct {
	Servers []PlanServer `json:"servers" nullable:"false"`
	From    string       `json:"from" doc:"what the plan compares with: records, running or nothing"`
	ConfigDiff
}

// ConfigDiff is the difference between two machine configs, with secrets redacted.
type ConfigDiff struct {
	Documents []DocumentDiff `json:"documents" nullable:"false"`
	Verdict   *Verdict       `json:"verdict,omitempty" doc:"what a node does when the change is applied"`
	Text      string         `json:"text" doc:"the diff as text"`
}

// DocumentDiff is the difference in one config document.
type DocumentDiff struct {
	Kind       string         `json:"kind" doc:"v1alpha1 for the document with machine: and cluster:"`
	APIVersion string         `json:"apiVersion,omitempty"`
	Name       string         `json:"name,omitempty"`
	Op         string         `json:"op" doc:"added, removed, changed or moved"`
	Changes    []ConfigChange `json:"changes,omitempty"`
}

// ConfigChange is the difference in one field.
type ConfigChange struct {
	Op     string `json:"op" doc:"added, removed, changed or moved"`
	Path   string `json:"path"`
	Old    any    `json:"old,omitempty"`
	New    any    `json:"new,omitempty"`
	Secret bool   `json:"secret,omitempty" doc:"the value is a secret and is omitted"`
	By     string `json:"by,omitempty" doc:"when compared with a running node: who set the new value, or that only the node has the old one"`
}

// Verdict predicts how a node handles a change to its config.
type Verdict struct {
	TalosVersion string   `json:"talosVersion"`
	Effect       string   `json:"effect" doc:"the most disruptive effect"`
	Reboots      bool     `json:"reboots" doc:"Talos needs a reboot to apply it"`
	Pending      bool     `json:"pending" doc:"accepted without a reboot, but fully effective only after the next one; an apply reboots the node, unless its mode prevents that"`
	Refused      string   `json:"refused,omitempty" doc:"why the node would reject it"`
	Services     []string `json:"services,omitempty" doc:"services that restart"`
	Summary      string   `json:"summary"`
}

// BrokenServers is a group of servers with the same problem.
type BrokenServers struct {
	Servers []string `json:"servers" nullable:"false" doc:"empty in a warning about a patch that no server uses"`
	Reason  string   `json:"reason"`
	Hint    string   `json:"hint,omitempty"`
	Places  []Place  `json:"places,omitempty" doc:"locations in patches that the reason mentions"`
}

// ExplainedConfig is a redacted machine config with the origin of each line.
type ExplainedConfig struct {
	YAML     string          `json:"yaml"`
	Lines    []string        `json:"lines" nullable:"false" doc:"the patch that set each line; empty: Talos default"`
	Removed  []string        `json:"removed,omitempty" doc:"what patches removed"`
	Idle     []string        `json:"idle,omitempty" doc:"patches that changed nothing"`
	Warnings []BrokenServers `json:"warnings,omitempty" doc:"warnings about the config on this server"`
}

// Plan previews the effect of a change without saving it.
func (c *Client) Plan(ctx context.Context, r PlanRequest) (Plan, error) {
	return call[Plan](ctx, c, http.MethodPost, apiPath("/plan"), nil, r)
}

// DiffMachineConfigs compares the machine configs of two servers.
func (c *Client) DiffMachineConfigs(ctx context.Context, server, other string) (ConfigDiff, error) {
	return call[ConfigDiff](ctx, c, http.MethodGet, apiPath("/servers/%s/machine-config/diff", server), url.Values{"with": {other}}, nil)
}

// ExplainMachineConfig reports which patch set each line of a server's machine config.
func (c *Client) ExplainMachineConfig(ctx context.Context, server string) (ExplainedConfig, error) {
	return call[ExplainedConfig](ctx, c, http.MethodGet, apiPath("/servers/%s/machine-config/explain", server), nil, nil)
}

// PendingUpgrade is the upgrade that gives nodes of one cluster the schematic, installer image and extensions of their settings.
type PendingUpgrade struct {
	Servers []Ref  `json:"servers" nullable:"false"`
	Text    string `json:"text" doc:"what their images lack"`
	Command string `json:"command" doc:"starts the upgrade; each node keeps its Talos version"`
}
