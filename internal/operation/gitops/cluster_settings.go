package gitops

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stagePolicy leaves an equal policy alone, because setting it again would forget what had stopped it.
func (a *applier) stagePolicy(ctx context.Context, c fleet.Cluster, settings *client.Policy) (err error) {
	old := a.before.policies[c.ID]
	var p fleet.Policy
	if settings != nil {
		a.claimPart(c.ID, "policy", false)
		if p, err = manage.NewPolicy(*settings); err != nil {
			return fleetfile.AtField("policy", err)
		}
		if p.CanaryCluster, err = a.clusterID("policy.canaryCluster", settings.CanaryCluster); err != nil {
			return err
		}
		if p.CanaryCluster == c.ID {
			return fleetfile.AtField("policy.canaryCluster", manage.OwnCanaryError(c))
		}
	}
	if samePolicy(p, old) || settings == nil && a.keepsPart(c.ID, c.Name, "policy") {
		return nil
	}

	if err := a.m.Store.CheckUnambiguous(ctx, c.ID, p.Canary); err != nil {
		return fleetfile.AtField("policy.canary", err)
	}

	p.ClusterID, p.Revision = c.ID, old.Revision
	a.after.policies[c.ID] = p
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.SavePolicy(ctx, p) })
	a.addEvent("policy.set", "cluster", c.ID, "policy of "+c.Name+": "+p.Summary())
	return nil
}

func samePolicy(a, b fleet.Policy) bool {
	x, y := manage.PolicySettings(a), manage.PolicySettings(b)
	sameLists := slices.Equal(x.Windows, y.Windows) && slices.Equal(x.Freeze, y.Freeze)
	x.Windows, x.Freeze, y.Windows, y.Freeze = nil, nil, nil, nil
	return sameLists && reflect.DeepEqual(x, y)
}

func (a *applier) stageGates(c fleet.Cluster, docs map[string]client.NewGate) error {
	stored := lists.KeyBy(a.before.gates[c.ID], func(g fleet.Gate) string { return g.Name })
	var gates []fleet.Gate
	for _, name := range slices.Sorted(maps.Keys(docs)) {
		a.claimPart(c.ID, "gates."+name, false)
		g, err := manage.NewGate(name, docs[name])
		if err != nil {
			return fleetfile.AtField("gates."+name, err)
		}
		g.ClusterID, g.CreatedAt = c.ID, stored[name].CreatedAt
		if gates = append(gates, g); g != stored[name] {
			a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.SetGate(ctx, g) })
			a.addEvent("gate.set", "cluster", c.ID, manage.DescribeGate(c, g))
		}
	}

	for _, g := range a.before.gates[c.ID] {
		if _, inFile := docs[g.Name]; inFile {
			continue
		}
		if a.keepsPart(c.ID, c.Name, "gates."+g.Name) {
			gates = append(gates, g)
			continue
		}
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.RemoveGate(ctx, c.ID, g.Name) })
		a.addEvent("gate.remove", "cluster", c.ID, manage.DescribeGateRemoval(c, g.Name))
	}
	a.after.gates[c.ID] = gates
	return nil
}

func (a *applier) stageBackups(c fleet.Cluster, doc *fleetfile.Backups) (err error) {
	old := a.before.backups[c.ID]
	old.ClusterID = c.ID
	p := fleet.BackupPlan{ClusterID: c.ID}
	if doc != nil {
		a.claimPart(c.ID, "backups", false)
		if p, err = a.backupPlan(*doc, old); err != nil {
			return err
		}
	}
	if p = manage.WithKeyTimes(p, old); p == old || doc == nil && a.keepsPart(c.ID, c.Name, "backups") {
		return nil
	}

	a.after.backups[c.ID] = p
	a.needsSecrets = a.needsSecrets || p.Recipient != "" && p.Recipient != old.Recipient
	if p.Destination != "" && [4]string{p.Destination, p.Region, p.KeyID, p.Secret} != [4]string{old.Destination, old.Region, old.KeyID, old.Secret} {
		a.tests = append(a.tests, fileTest{a.current.At("backups.to"), func(ctx context.Context) error { return manage.CheckDestinationWritable(ctx, p) }})
	}
	if warning := a.m.BackupWarning(p); warning != "" {
		a.warn("backups.to", fleet.Errorf(fleet.Invalid, "%s", warning))
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		_, err := e.UpdateBackupPlan(ctx, c.ID, func(old fleet.BackupPlan) (fleet.BackupPlan, error) { return manage.WithKeyTimes(p, old), nil })
		return err
	})
	a.addEvent("backup.plan", "cluster", c.ID, manage.DescribeBackupPlan(c, p))
	return nil
}

func (a *applier) backupPlan(doc fleetfile.Backups, old fleet.BackupPlan) (p fleet.BackupPlan, err error) {
	p = manage.TrimBackupPlan(fleet.BackupPlan{Destination: doc.To, Region: doc.Region, KeyID: doc.KeyID, Recipient: doc.Recipient, Keep: doc.Keep})
	if p.Interval, err = fleet.ParseDuration(doc.Every); err != nil {
		return p, fleetfile.AtField("backups.every", err)
	}
	if p.KeepFor, err = fleet.ParseDuration(doc.KeepFor); err != nil {
		return p, fleetfile.AtField("backups.keepFor", err)
	}
	if p.Secret, err = a.resolveRequired("backups.secret", doc.Secret, manage.ReusableSecret(p, old)); err != nil {
		return p, err
	}
	p, err = manage.ValidBackupPlan(old.ClusterID, p)
	return p, fleetfile.AtField("backups", err)
}

// stageApproval switches approvals on. Switching them off needs an approval, which files cannot request.
func (a *applier) stageApproval(c fleet.Cluster, wanted *bool) error {
	if wanted == nil || *wanted == a.before.approvals[c.ID] {
		return nil
	}
	if !*wanted {
		return fleetfile.AtField("requireApproval", fleet.Errorf(fleet.Refused, "disabling approvals for cluster %s needs approval", c.Name).
			WithHint("files cannot request it. Disable them first: %s", fleet.Command("approval disable", c.Name)))
	}
	a.after.approvals[c.ID] = true
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.RequireApproval(ctx, c.ID, true) })
	a.addEvent("cluster.approval", "cluster", c.ID, c.Name+" requires approvals")
	return nil
}
