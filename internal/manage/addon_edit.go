package manage

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/store"
)

const maxAddons = 32 // per cluster

// AddonTarget is the cluster whose add-ons change.
type AddonTarget struct {
	Cluster   fleet.Cluster // it may not be stored yet
	AccountID string        // the Cloud project whose token is shared; "" derives it from the cluster

	// Accounts and Servers replace the stored ones unless Accounts is nil, because files may define them.
	Accounts []fleet.Account
	Servers  []fleet.Server
}

// AddonRequest is a change to a named add-on.
type AddonRequest struct {
	Name string
	client.AddonChange
}

// AddonEdit holds validated changes to the add-ons of one cluster.
type AddonEdit struct {
	Plans        []client.AddonPlan // one for each request
	TokenWarning string             // set if the changes need consent

	m       *Manager
	target  AddonTarget
	stored  []fleet.Addon
	consent client.TokenConsent
	token   fleet.SharedToken // zero until a request needs it
	writes  []addonWrite
}

type addonWrite struct {
	fleet.Addon
	action  string
	old     fleet.Addon
	archive []byte
}

// PrepareAddons fetches and renders the charts, and has a running cluster validate their objects. It changes nothing.
func (m *Manager) PrepareAddons(ctx context.Context, target AddonTarget, requests ...AddonRequest) (*AddonEdit, error) {
	stored, err := m.Store.AllAddons(ctx, target.Cluster.ID)
	if err != nil {
		return nil, err
	}
	e := &AddonEdit{m: m, target: target, stored: stored}
	installs := lists.Filter(requests, func(r AddonRequest) bool { return r.Action == client.AddonInstall })
	if len(installs) > 0 && len(installs)+len(lists.Filter(stored, fleet.Addon.IsManaged)) > maxAddons {
		return nil, fleet.Errorf(fleet.Invalid, "a cluster can have at most %d add-ons", maxAddons).
			WithHint("install other charts with Helm, Flux or Argo CD")
	}

	for _, req := range requests {
		plan, err := e.prepare(ctx, req)
		if err != nil {
			return nil, err
		}
		e.Plans = append(e.Plans, plan)
	}
	if e.token.Token == "" && slices.ContainsFunc(requests, func(r AddonRequest) bool { return r.Token != "" }) {
		return nil, fleet.Errorf(fleet.Invalid, "this change does not use a Hetzner API token").WithHint("omit the token")
	}
	e.restartOtherHolders()
	return e, nil
}

func (e *AddonEdit) prepare(ctx context.Context, req AddonRequest) (plan client.AddonPlan, err error) {
	c := e.target.Cluster
	w := addonWrite{action: req.Action, old: fleet.Addon{ClusterID: c.ID, Name: req.Name}}
	if i := slices.IndexFunc(e.stored, func(a fleet.Addon) bool { return a.Name == req.Name }); i >= 0 {
		w.old = e.stored[i]
	}
	if w.Addon, err = addon.Change(c, w.old, req.AddonChange); err != nil {
		return plan, err
	}
	if err := e.checkMayPreview(ctx, req); err != nil {
		return plan, err
	}

	if addon.HoldsToken(w.Name) && w.State == fleet.AddonPending {
		if err := e.chooseToken(ctx, req.TokenConsent); err != nil {
			return plan, err
		}
		w.SharedToken = e.token
	}
	if plan, err = e.preview(ctx, &w); err != nil {
		return plan, err
	}
	if !c.BootstrappedAt.IsZero() && w.addsCNI(plan) {
		return plan, fleet.Errorf(fleet.Refused, "cluster %s is running, and replacing its CNI would disconnect all pods",
			c.Name).WithHint("create a new cluster with --cni %s", w.Name)
	}
	isApplied := w.old.State == fleet.AddonInstalled && len(plan.Objects) == 0
	if w.keepsRecord() && (isApplied || c.BootstrappedAt.IsZero()) {
		return client.AddonPlan{ID: w.planID(nil), Addon: describeAddon(ctx, w.old), Unchanged: true}, nil
	}
	plan.ID, plan.Addon = w.planID(plan.Objects), describeAddon(ctx, w.Addon)
	plan.Notes = append(plan.Notes, e.m.firewallWarnings(ctx, c, w.Addon)...)
	if w.Token != "" && w.State == fleet.AddonPending {
		plan.TokenWarning = e.TokenWarning
	}
	e.writes = append(e.writes, w)
	return plan, e.m.Store.CheckNotBeingDestroyed(ctx, c.ID)
}

// checkMayPreview comes before any download. A quote for a new cluster needs no permission: the built-in defaults
// contact no URL of the caller's, and reveal nothing.
func (e *AddonEdit) checkMayPreview(ctx context.Context, req AddonRequest) error {
	usesDefaults := req.AddonSource == client.AddonSource{} && req.Values == nil && req.Token == ""
	if req.Action == client.AddonInstall && usesDefaults && e.target.Cluster.BootstrappedAt.IsZero() &&
		rights.SeesAllNames(ctx) {
		return nil
	}
	return CheckMayChangeAddon(ctx, e.target.Cluster.ID, addon.HoldsToken(req.Name))
}

func (e *AddonEdit) preview(ctx context.Context, w *addonWrite) (plan client.AddonPlan, err error) {
	switch w.State {
	case fleet.AddonRemoved:
		return plan, nil
	case fleet.AddonDetached:
		if w.Token != "" {
			plan.Notes = []string{"The Hetzner API token stays in Secret kube-system/hcloud."}
		}
		plan.HelmValues, err = chart.Release{Defaults: w.Defaults, Values: w.Values}.HelmValues()
		return plan, err
	case fleet.AddonPending:
		if err := e.loadChart(ctx, w); err != nil {
			return plan, err
		}
	}
	return e.m.Hooks.PreviewAddon(ctx, e.target.Cluster, w.Addon, w.archive)
}

// loadChart contacts the repository only for a new source.
func (e *AddonEdit) loadChart(ctx context.Context, w *addonWrite) (err error) {
	if w.old.IsManaged() && w.AddonSource == w.old.AddonSource {
		w.archive, err = e.m.Store.AddonArchive(ctx, w.old)
		return err
	}
	fetched, err := e.m.Charts.Fetch(ctx, client.AddonSource(w.AddonSource))
	w.Version, w.Digest, w.archive = fetched.Version, fetched.Digest, fetched.Data
	return err
}

// Authorize checks the caller's permissions and consent. Call it before Save, and before buying anything.
func (e *AddonEdit) Authorize(ctx context.Context) error {
	for _, w := range e.writes {
		if err := CheckMayChangeAddon(ctx, e.target.Cluster.ID, addon.HoldsToken(w.Name)); err != nil {
			return err
		}
	}
	if e.TokenWarning == "" || e.consent.ShareToken {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "storing the Hetzner API token in cluster %s needs your consent",
		e.target.Cluster.Name).WithHint("%s To agree, add --share-token", e.TokenWarning)
}

// Save writes and audits the changes. The error is store.ErrStale if an add-on has changed since they were prepared.
func (e *AddonEdit) Save(ctx context.Context, edit *store.Edit, actor, clusterID string) error {
	for _, w := range e.writes {
		w.ClusterID = clusterID
		if err := edit.SaveAddon(ctx, w.Addon, w.archive); err != nil {
			return err
		}
		if err := edit.Audit(ctx, actor, "addon."+w.action, "cluster", clusterID, w.auditText()); err != nil {
			return err
		}
	}
	return nil
}

// keepsRecord reports whether w neither changes the settings nor retries a failure.
func (w addonWrite) keepsRecord() bool {
	isOnTrack := w.old.State == fleet.AddonInstalled || w.old.State == fleet.AddonPending
	return w.action == client.AddonUpgrade && isOnTrack && w.AddonSettings == w.old.AddonSettings
}

// addsCNI reports whether w installs a CNI, rather than taking over the one that a manager installed earlier.
func (w addonWrite) addsCNI(plan client.AddonPlan) bool {
	b, _ := addon.Lookup(w.Name)
	creates := slices.ContainsFunc(plan.Objects, func(o client.AddonObject) bool { return o.Action == "create" })
	return b.IsCNI && w.action == client.AddonInstall && creates
}

// planID omits the changed fields, because a chart may generate new ones each time.
func (w addonWrite) planID(objects []client.AddonObject) string {
	changes := lists.Map(objects, func(o client.AddonObject) string { return o.Action + " " + o.Name })
	text := fmt.Appendf(nil, "%s %#v %#v %q", w.action, w.old.AddonSettings, w.AddonSettings, changes)
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

func (w addonWrite) auditText() string {
	text := w.action + " add-on " + w.Name
	if w.State != fleet.AddonPending {
		return text
	}
	text += fmt.Sprintf(": %s %s from %s", w.Chart, w.Version, w.Repository)
	if w.Values != w.old.Values {
		text += ", with new values"
	}
	if w.Token != w.old.Token {
		text += ", sharing a Hetzner API token"
	}
	return text
}

// Fingerprint identifies what the edit writes, and the records that it replaces.
func (e *AddonEdit) Fingerprint() (text string) {
	for _, w := range e.writes {
		text += fmt.Sprintln(w.Name, w.old.Revision, w.Digest, e.TokenWarning)
	}
	return text
}

// Cluster returns the cluster whose add-ons change.
func (e *AddonEdit) Cluster() fleet.Cluster { return e.target.Cluster }
