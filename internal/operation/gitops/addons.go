package gitops

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stagedAddons holds what files change in the add-ons of one cluster.
type stagedAddons struct {
	cluster  fleet.Cluster
	requests []manage.AddonRequest
}

func addonPath(name string) string { return "addons." + name }

// addonDocuments exports a cluster's add-ons. All values count as secret, because no schema says which ones are.
func (x *exporter) addonDocuments(cluster documentID, clusterID string) (docs []fleetfile.Addon) {
	for _, name := range slices.Sorted(maps.Keys(x.addons[clusterID])) {
		a := x.addons[clusterID][name]
		if !manage.IsWanted(a) {
			continue
		}
		doc := fleetfile.Addon{Name: name, Version: a.Version}
		doc.ValuesSecret = x.secret(cluster, addonPath(name)+".values", a.Values).Secret
		if b, _ := addon.Lookup(name); a.Repository != b.Source.Repository || a.Chart != b.Source.Chart {
			doc.Repository, doc.Chart, doc.Namespace = a.Repository, a.Chart, a.Namespace
		}
		docs = append(docs, doc)
	}
	return docs
}

// stageAddons runs after the servers are staged, because they determine whose token an add-on gets.
func (a *applier) stageAddons(ctx context.Context, doc fleetfile.Cluster) (id string, err error) {
	c, _ := a.findCluster(doc.Name)
	s := &stagedAddons{cluster: c}
	a.after.addons[c.ID] = map[string]fleet.Addon{}
	maps.Copy(a.after.addons[c.ID], a.before.addons[c.ID])
	for _, item := range doc.Addons {
		if err := a.stageAddon(s, item); err != nil {
			return "", fleetfile.AtField(addonPath(item.Name), err)
		}
	}
	if err := a.stageAbsentAddons(s); err != nil || len(s.requests) == 0 {
		return c.ID, err
	}

	a.needsSecrets = true
	if manage.CheckMayChangeAddon(ctx, c.ID, true) != nil {
		a.warn("addons", fleet.Errorf(fleet.Invalid,
			"the add-ons of %s were not rendered: that needs a global administrator who may read secrets", c.Name))
		return c.ID, a.checkChartsExist(ctx, s)
	}
	if err := a.prepareAddons(ctx, s); err != nil {
		if missing := a.checkChartsExist(ctx, s); missing != nil { // it has the add-on's own line
			return "", missing
		}
		return "", fleetfile.AtField("addons", err)
	}
	return c.ID, nil
}

func (a *applier) stageAddon(s *stagedAddons, doc fleetfile.Addon) error {
	c, path := s.cluster, addonPath(doc.Name)
	old := a.before.addons[c.ID][doc.Name]
	if old.State == fleet.AddonDetached {
		a.warn(path, fleet.Errorf(fleet.Invalid, "add-on %s was detached, so it is ignored", doc.Name).
			WithHint("remove it from the file, or manage it again: %s", fleet.Command("addon install", c.Name, doc.Name)))
		return nil
	}
	a.claimPart(c.ID, path, doc.ValuesSecret != "")
	values, err := a.resolveAddonValues(doc, old.Values)
	if err != nil {
		return err
	}

	b, _ := addon.Lookup(doc.Name)
	change := client.AddonChange{Action: client.AddonInstall, Values: &values, AddonSource: client.AddonSource{
		Repository: cmp.Or(doc.Repository, b.Source.Repository), Chart: cmp.Or(doc.Chart, b.Source.Chart),
		Version: doc.Version, Namespace: doc.Namespace,
	}}
	if old.IsManaged() {
		change.Action = client.AddonUpgrade
	}
	if fleet.NormalizeVersion(doc.Version) == fleet.NormalizeVersion(old.Version) {
		change.Version = old.Version
	}
	return a.requestAddonChange(s, doc.Name, change)
}

func (a *applier) resolveAddonValues(doc fleetfile.Addon, stored string) (string, error) {
	if doc.Values != "" && doc.ValuesSecret != "" {
		return "", fleet.Errorf(fleet.Invalid, "add-on %s has both values and valuesSecret", doc.Name).
			WithHint("keep one of them")
	}
	value := fleetfile.Value{Text: string(doc.Values), Secret: doc.ValuesSecret}
	text, err := a.resolve(addonPath(doc.Name), value, stored)
	if err != nil {
		return "", err
	}
	// They are compared as Helm reads them: unlike in a patch, yes and "yes" differ.
	parsed, err := chart.ParseValues(text)
	if old, _ := chart.ParseValues(stored); reflect.DeepEqual(parsed, old) {
		return stored, err
	}
	return text, err
}

// stageAbsentAddons prunes add-ons like documents, and not like settings, because workloads depend on them.
func (a *applier) stageAbsentAddons(s *stagedAddons) error {
	c := s.cluster
	for _, name := range slices.Sorted(maps.Keys(a.before.addons[c.ID])) {
		path := addonPath(name)
		_, inFile := a.after.parts[c.ID][path]
		switch {
		case inFile, !manage.IsWanted(a.before.addons[c.ID][name]), a.keepsPart(c.ID, c.Name, path):
		case a.request.Prune:
			if err := a.requestAddonChange(s, name, client.AddonChange{Action: client.AddonRemove}); err != nil {
				return err
			}
		default:
			a.after.parts[c.ID][path] = a.before.parts[c.ID][path]
			kept := client.KeptRecord{Kind: kindCluster, Name: c.Name, Part: path, Prunable: true}
			a.plan.NotInFiles = append(a.plan.NotInFiles, kept)
		}
	}
	return nil
}

// requestAddonChange skips a change that keeps the settings, so that an empty plan never touches a cluster.
func (a *applier) requestAddonChange(s *stagedAddons, name string, change client.AddonChange) error {
	old := a.before.addons[s.cluster.ID][name]
	old.Name, change.ShareToken = name, a.request.ShareToken
	updated, err := addon.Change(s.cluster, old, change)
	switch {
	case err != nil:
		return err
	case manage.IsWanted(updated) != manage.IsWanted(old), updated.AddonSettings != old.AddonSettings:
		a.after.addons[s.cluster.ID][name] = updated
		s.requests = append(s.requests, manage.AddonRequest{Name: name, AddonChange: change})
	case old.State == fleet.AddonFailed:
		a.warn(addonPath(name), fleet.Errorf(fleet.Invalid, "add-on %s has failed: %s", name, old.Error).
			WithHint("to retry: %s", fleet.Command("addon upgrade", s.cluster.Name, name)))
	}
	return nil
}

// checkChartsExist finds a wrong version without rendering. It contacts no repository that only the files name.
func (a *applier) checkChartsExist(ctx context.Context, s *stagedAddons) error {
	for _, r := range s.requests {
		old, wanted := a.before.addons[s.cluster.ID][r.Name], a.after.addons[s.cluster.ID][r.Name]
		builtin, _ := addon.Lookup(r.Name)
		isKnown := wanted.Repository == old.Repository || wanted.Repository == builtin.Source.Repository
		if !isKnown || !manage.IsWanted(wanted) || wanted.AddonSource == old.AddonSource {
			continue
		}
		if _, err := a.m.Charts.Fetch(ctx, client.AddonSource(wanted.AddonSource)); err != nil {
			return fleetfile.AtField(addonPath(r.Name), err)
		}
	}
	return nil
}

func (a *applier) prepareAddons(ctx context.Context, s *stagedAddons) error {
	c := s.cluster
	target := manage.AddonTarget{Cluster: c, AccountID: a.after.specs[c.ID].AccountID, Accounts: values(a.after.accounts), Servers: values(a.after.servers)}
	edit, err := a.m.PrepareAddons(ctx, target, s.requests...)
	if err != nil {
		return err
	}
	plans := client.ClusterAddonPlans{Cluster: c.Name, TokenWarning: edit.TokenWarning}
	for _, plan := range edit.Plans {
		plans.Plans = append(plans.Plans, a.withoutSecretValues(c.ID, plan))
	}
	a.plan.Addons, a.addonEdits = append(a.plan.Addons, plans), append(a.addonEdits, edit)
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return edit.Save(ctx, e, a.actor, c.ID) })
	return nil
}

// withoutSecretValues makes a plan safe for CI logs and pull requests. A chart can put a value in any field, and
// the old values may have been set with a command.
func (a *applier) withoutSecretValues(clusterID string, plan client.AddonPlan) client.AddonPlan {
	hasSecretValues := a.after.parts[clusterID][addonPath(plan.Addon.Name)].Secret
	plan.Objects = lists.Map(plan.Objects, func(o client.AddonObject) client.AddonObject {
		if o.Before = nil; hasSecretValues {
			o.After = nil
		}
		return o
	})
	plan.ID, plan.Addon.Values = "", ""
	return plan
}

// startAddons only logs errors: the changes are saved, and the reconciler starts them too.
func (a *applier) startAddons(ctx context.Context) {
	for i, edit := range a.addonEdits {
		op, err := a.m.Hooks.StartAddons(ctx, a.actor, edit.Cluster().ID)
		if err != nil {
			a.m.Log.Warn("cannot start applying add-ons", "cluster", edit.Cluster().Name, "error", err)
		}
		a.plan.Addons[i].Operation = op.ID
	}
}
