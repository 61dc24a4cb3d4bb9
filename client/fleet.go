package client

import (
	"context"
	"net/http"
)

// MaxFleetBytes limits the request of PlanFiles and ApplyFiles, as JSON. It is enough for 10,000 servers.
const MaxFleetBytes = 32 << 20

// File is a YAML file with documents of the fleet.
type File struct {
	Name string `json:"name" doc:"file path, used in messages"`
	Text string `json:"text"`
}

// FleetFiles is the input of a plan or an apply.
type FleetFiles struct {
	Files       []File `json:"files" doc:"decrypted YAML files; documents can be split across them in any way"`
	Prune       bool   `json:"prune,omitempty" doc:"remove previously applied records that are no longer in the files"`
	NextInstall bool   `json:"nextInstall,omitempty" doc:"if a change would break a running node, save it for the node's next install"`
	Fingerprint string `json:"fingerprint,omitempty" doc:"fingerprint of the approved plan; the apply fails with a conflict if the plan has changed"`
	ShareToken  bool   `json:"shareToken,omitempty" doc:"allow add-ons to store the Hetzner API token in their clusters"`
	GroupConsent

	Backups []BackupIdentity `json:"backups,omitempty" doc:"completes the documents of clusters that are about to be recovered"`
}

// BackupIdentity is what a backup says about its cluster. It fills in what the document of a new record omits.
type BackupIdentity struct {
	Cluster           string `json:"cluster"`
	Secrets           string `json:"secrets" doc:"Talos secrets bundle"`
	TalosVersion      string `json:"talosVersion,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	ConfigVersion     string `json:"configVersion,omitempty"`
	Issuer            string `json:"issuer,omitempty" doc:"issuer of its service account tokens"`
}

// FleetPlan describes what applying files does. It contains no secrets.
type FleetPlan struct {
	Changes     []RecordChange    `json:"changes" nullable:"false"`
	Unchanged   int               `json:"unchanged" doc:"number of documents that match their records"`
	NotInFiles  []KeptRecord      `json:"notInFiles,omitempty" doc:"records that are not in the files; they are kept"`
	Refusals    []FileProblem     `json:"refusals,omitempty" doc:"why an apply would be rejected"`
	Warnings    []FileProblem     `json:"warnings,omitempty"`
	Configs     Plan              `json:"configs" doc:"the effect on machine configs and running nodes"`
	Fingerprint string            `json:"fingerprint" doc:"identifies this plan"`
	Rules       []RuleMatch       `json:"rules,omitempty" doc:"the new and changed rules"`
	Groups      []WorkerGroupPlan `json:"groups,omitempty" doc:"costs and deletions caused by node pool changes"`
	Consent     GroupConsent      `json:"consent,omitzero" doc:"confirmation that the apply request must include"`

	Addons []ClusterAddonPlans `json:"addons,omitempty" doc:"requires an administrator who may read secrets"`

	Plans      []ResourcePlan `json:"plans,omitempty" doc:"what is bought and deleted, for each cluster and node pool"`
	Operations []string       `json:"operations,omitempty" doc:"ids of the operations that create or change the control planes of the files"`
}

// ClusterAddonPlans describes what files change in the add-ons of one cluster.
type ClusterAddonPlans struct {
	Cluster      string      `json:"cluster"`
	Plans        []AddonPlan `json:"plans" nullable:"false"`
	TokenWarning string      `json:"tokenWarning,omitempty" doc:"set if the apply requires shareToken"`
	Operation    string      `json:"operation,omitempty" doc:"id of the operation that the apply started"`
}

// RuleMatch lists the servers that a rule matches after an apply.
type RuleMatch struct {
	Name    string   `json:"name"`
	Off     bool     `json:"off,omitempty" doc:"it has no effect until it is enabled"`
	Servers []string `json:"servers" nullable:"false" doc:"names of the assigned servers, running or not"`
	ByLabel bool     `json:"byLabel,omitempty" doc:"it matches only those whose nodes have the selected labels"`
}

// RecordChange is the difference between a document and its record.
type RecordChange struct {
	Op     string        `json:"op" enum:"create,change,remove"`
	Kind   string        `json:"kind" doc:"kind of the document: Cluster, Server, …"`
	Name   string        `json:"name"`
	File   string        `json:"file,omitempty"`
	Line   int           `json:"line,omitempty"`
	Fields []FieldChange `json:"fields,omitempty" doc:"the fields that differ; absent if the record is removed, or the plan has refusals"`
}

// FieldChange is the difference in one field of a document.
type FieldChange struct {
	Path   string `json:"path" doc:"like endpoint, policy.channel or workers.patches.sysctls"`
	Old    string `json:"old,omitempty" doc:"as YAML; absent: it was not set"`
	New    string `json:"new,omitempty" doc:"as YAML; absent: it is no longer set"`
	Secret bool   `json:"secret,omitempty" doc:"a secret changes; its value is omitted"`
}

// KeptRecord is a record, or a part of one, that is in none of the files.
type KeptRecord struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Part     string `json:"part,omitempty" doc:"like policy or patches.sysctls; absent: the whole record"`
	Prunable bool   `json:"prunable,omitempty" doc:"it was applied from a file, so prune would remove it"`
}

// FileProblem is a refusal or a warning about a document.
type FileProblem struct {
	Kind    string `json:"kind,omitempty" doc:"kind of the error: invalid, conflict, refused, …"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
}

// ExportRequest asks for the fleet as files.
type ExportRequest struct {
	Recipients []string `json:"recipients,omitempty" doc:"age or SSH public keys to encrypt the secrets to; absent: the export has no secrets"`
}

// Export is the fleet as files.
type Export struct {
	Fleet   string   `json:"fleet" doc:"the documents; they refer to secrets by name"`
	Secrets string   `json:"secrets,omitempty" doc:"the secrets as a SOPS file, if recipients were specified"`
	Notes   []string `json:"notes,omitempty" doc:"what cannot be exported to files"`
}

// Export returns the fleet as files.
func (c *Client) Export(ctx context.Context, r ExportRequest) (Export, error) {
	return call[Export](ctx, c, http.MethodPost, apiPath("/fleet/export"), nil, r)
}

// PlanFiles previews an apply. Mistakes in the files are refusals of the plan, not errors.
func (c *Client) PlanFiles(ctx context.Context, r FleetFiles) (FleetPlan, error) {
	return call[FleetPlan](ctx, c, http.MethodPost, apiPath("/fleet/plan"), nil, r)
}

// ApplyFiles saves all that the files define, or nothing. If they are refused, the error has Refusals.
func (c *Client) ApplyFiles(ctx context.Context, r FleetFiles) (FleetPlan, error) {
	return call[FleetPlan](ctx, c, http.MethodPost, apiPath("/fleet/apply"), nil, r)
}
