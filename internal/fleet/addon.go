package fleet

import (
	"path"
	"strings"
	"time"
)

// AddonState is the progress of an add-on's last change.
type AddonState string

const (
	AddonPending   AddonState = "pending"
	AddonInstalled AddonState = "installed"
	AddonFailed    AddonState = "failed"
	AddonRemoving  AddonState = "removing" // the removal has failed if Error is set
	// The record outlives the add-on, because its load balancers and volumes do.
	AddonRemoved  AddonState = "removed"
	AddonDetached AddonState = "detached"
)

// AddonSource identifies a Helm chart and its target namespace. It converts to client.AddonSource.
type AddonSource struct{ Repository, Chart, Version, Namespace string }

// AddonSettings are the inputs from which an add-on's objects are rendered.
type AddonSettings struct {
	AddonSource
	Digest string // of the chart archive
	Values string // the user's YAML; sealed in the store
	SharedToken
}

// SharedToken is the Hetzner API token in a cluster. All its add-ons that hold a token have the same one.
type SharedToken struct {
	AccountID     string
	Token         string // sealed in the store
	IsSecondToken bool   // otherwise it is a copy of the account's token
}

// Addon is a Helm chart that the manager applies to a cluster.
type Addon struct {
	ClusterID, Name string
	AddonSettings
	State     AddonState
	Error     string         // why the last attempt failed; it quotes no values
	Location  string         // for load balancers and volumes; the first apply sets it
	Defaults  map[string]any // the built-in values of the last successful apply
	Objects   []ObjectRef    // recorded before they are applied, so some may not exist
	AppliedAt time.Time      // of the last successful apply
	Revision  int64          // counts the writes; 0 if the record is not stored
}

// IsManaged reports whether the add-on is neither removed nor detached.
func (a Addon) IsManaged() bool {
	return a.State != "" && a.State != AddonRemoved && a.State != AddonDetached
}

// IsDue reports whether the add-on has a saved change that has not been attempted.
func (a Addon) IsDue() bool {
	return a.State == AddonPending || a.State == AddonRemoving && a.Error == ""
}

// Fail records why the saved change was not applied.
func (a *Addon) Fail(reason string) {
	if a.Error = reason; a.State != AddonRemoving {
		a.State = AddonFailed
	}
}

// Retry makes a failed change due again.
func (a *Addon) Retry() {
	if a.Error = ""; a.State == AddonFailed {
		a.State = AddonPending
	}
}

// RetryCommand previews a failed change, and applies it again.
func (a Addon) RetryCommand(cluster string) Remedy {
	action := "addon upgrade"
	if a.State == AddonRemoving {
		action = "addon remove"
	}
	return Command(action, cluster, a.Name)
}

// MarkRemoved clears the secrets of an add-on whose objects are gone.
func (a *Addon) MarkRemoved() { a.State, a.Values, a.Token, a.Objects = AddonRemoved, "", "", nil }

// ObjectRef identifies a Kubernetes object.
type ObjectRef struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace,omitempty"` // empty if the kind has no namespaces
	Name       string `json:"name"`
}

// String returns a name like "Deployment kube-system/metrics-server".
func (r ObjectRef) String() string {
	return r.Kind + " " + strings.TrimPrefix(r.Namespace+"/"+r.Name, "/")
}

// Is reports whether both refer to the same object, in any version of its API group.
func (r ObjectRef) Is(other ObjectRef) bool {
	r.APIVersion, other.APIVersion = path.Dir(r.APIVersion), path.Dir(other.APIVersion)
	return r == other
}
