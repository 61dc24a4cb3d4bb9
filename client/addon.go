package client

import (
	"context"
	"net/http"
)

// Names of the built-in add-ons. Each is also the name of its Helm release.
const (
	AddonCloudController = "hccm"
	AddonCSI             = "hcloud-csi"
	AddonMetricsServer   = "metrics-server"
	AddonCilium          = "cilium"
)

// Actions of an AddonChange.
const (
	AddonInstall = "install"
	AddonUpgrade = "upgrade"
	AddonRemove  = "remove"
	AddonDetach  = "detach"
)

// States of an Addon.
const (
	AddonAvailable = "available" // built in, and not installed
	AddonPending   = "pending"   // saved, and not applied yet
	AddonInstalled = "installed"
	AddonFailed    = "failed"
	AddonRemoving  = "removing"
	AddonDetached  = "detached" // handed over to another tool
)

// AddonSource identifies a Helm chart and its target namespace.
type AddonSource struct {
	Repository string `json:"repository,omitempty" doc:"URL of the Helm chart repository"`
	Chart      string `json:"chart,omitempty" doc:"chart name"`
	Version    string `json:"version,omitempty" doc:"chart version, like 1.35.0"`
	Namespace  string `json:"namespace,omitempty" doc:"namespace to install into"`
}

// Addon is a Helm chart that the manager installs in a cluster.
type Addon struct {
	Name string `json:"name" doc:"also the name of its Helm release"`
	AddonSource
	Description string   `json:"description,omitempty"`
	State       string   `json:"state" enum:"available,pending,installed,failed,removing,detached"`
	Recommended string   `json:"recommended,omitempty" doc:"a newer version that this manager proposes"`
	HoldsToken  bool     `json:"holdsToken,omitempty" doc:"it uses the Hetzner API token"`
	Values      string   `json:"values,omitempty" doc:"your values, as YAML; requires permission to read secrets"`
	Problems    []string `json:"problems,omitempty" doc:"why it failed or is unhealthy"`
	Warnings    []string `json:"warnings,omitempty"`
}

// IsManaged reports whether the manager applies the add-on. Otherwise it can be installed.
func (a Addon) IsManaged() bool { return a.State != AddonAvailable && a.State != AddonDetached }

// TokenConsent allows storing a Hetzner API token in a cluster.
type TokenConsent struct {
	ShareToken bool   `json:"shareToken,omitempty" doc:"store the token in the cluster; requires a global administrator"`
	Token      string `json:"token,omitempty" writeOnly:"true" doc:"a token of the same project; default: the account's"`
}

// AddonChange is the request for PlanAddon and ChangeAddon. Empty fields keep their saved or built-in value.
type AddonChange struct {
	Action string `json:"action" enum:"install,upgrade,remove,detach"`
	AddonSource
	Values *string `json:"values,omitempty" doc:"YAML that replaces your values; it is merged over the built-in ones"`
	TokenConsent
	Plan string `json:"plan,omitempty" doc:"id of the reviewed plan; the request is refused if the plan has changed"`
}

// AddonPlan describes the effect of an AddonChange.
type AddonPlan struct {
	ID           string        `json:"id"`
	Addon        Addon         `json:"addon"`
	Objects      []AddonObject `json:"objects,omitempty" doc:"the objects that change"`
	Unchanged    bool          `json:"unchanged,omitempty" doc:"there is nothing to save or apply"`
	Notes        []string      `json:"notes,omitempty" doc:"notes to review before confirming"`
	TokenWarning string        `json:"tokenWarning,omitempty" doc:"set if the change requires shareToken"`
	HelmValues   string        `json:"helmValues,omitempty" doc:"for detach: the complete values, as YAML"`
	Operation    *Operation    `json:"operation,omitempty" doc:"applies the change; absent if nothing is applied now"`
}

// AddonObject is a change to a Kubernetes object.
type AddonObject struct {
	Name   string   `json:"name" doc:"like Deployment kube-system/metrics-server"`
	Action string   `json:"action" enum:"create,update,delete,keep"`
	Before []string `json:"before,omitempty" doc:"the old values of changed fields; the data of Secrets is hidden"`
	After  []string `json:"after,omitempty"`
}

// Addons lists a cluster's add-ons, and the built-in ones that it can install.
func (c *Client) Addons(ctx context.Context, cluster string) (List[Addon], error) {
	return call[List[Addon]](ctx, c, http.MethodGet, apiPath("/clusters/%s/addons", cluster), nil, nil)
}

// PlanAddon returns what ChangeAddon would do. It changes nothing.
func (c *Client) PlanAddon(ctx context.Context, cluster, name string, change AddonChange) (AddonPlan, error) {
	return call[AddonPlan](ctx, c, http.MethodPost, apiPath("/clusters/%s/addons/%s/preview", cluster, name), nil, change)
}

// ChangeAddon saves a change, and starts the operation that applies it.
func (c *Client) ChangeAddon(ctx context.Context, cluster, name string, change AddonChange) (AddonPlan, error) {
	return call[AddonPlan](ctx, c, http.MethodPost, apiPath("/clusters/%s/addons/%s", cluster, name), nil, change)
}
