package reconcile

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RecordHours summarizes the faults, changes and upgrades since the last recorded hour. The summaries outlive the records that
// they come from, and let a page draw 30 days from a few rows.
func (r *Reconciler) RecordHours(ctx context.Context) error {
	now := r.Now()
	from, err := r.Store.LastObservedHour(ctx)
	if err != nil {
		return err
	}
	var hours condition.Hours
	hours.At("", now)
	if from.IsZero() { // an earlier release recorded faults, but no hours
		from = now.Add(-fleet.HourRetention).Truncate(time.Hour).Add(time.Hour)
		for t := from; t.Before(now); t = t.Add(time.Hour) {
			hours.At("", t)
		}
	}

	faults, err := r.Store.Faults(ctx, "", from)
	if err != nil {
		return err
	}
	for _, f := range faults {
		hours.AddFault(f, from, now)
	}
	events, err := r.Store.ClusterEvents(ctx, from)
	if err != nil {
		return err
	}
	for _, e := range events {
		if !condition.IsOwnChange(e.Event) {
			continue
		}
		if e.ClusterID != "" {
			hours.At(e.ClusterID, e.At).Changes++
		}
		if e.Subject == "server" {
			hours.At(e.TargetID, e.At).Changes++
		}
	}
	if err := r.addOperationsToHours(ctx, &hours, from); err != nil {
		return err
	}
	return r.Store.SaveHours(ctx, from, hours.List())
}

// addOperationsToHours marks upgrades, and counts as changes the other operations that people started.
func (r *Reconciler) addOperationsToHours(ctx context.Context, hours *condition.Hours, from time.Time) error {
	ops, err := r.Store.Operations(ctx, store.OperationFilter{FinishedSince: from})
	if err != nil {
		return err
	}
	hasLater := map[string]bool{} // by subject and part; ops are sorted newest first
	for _, op := range ops {
		subjectID, part := op.ServerID, verb.ByKind(op.Kind).Part
		if subjectID == "" {
			subjectID = op.ClusterID
		}
		isUpgrade := op.State == fleet.Succeeded && (part == "Talos" || part == "Kubernetes")
		isByPerson := op.Actor != "talos-manager" && op.Actor != fleet.PolicyActor && op.Actor != firewalls.Actor
		switch {
		case subjectID == "":
		case isUpgrade:
			label := part + " upgrade"
			if !hasLater[subjectID+part] { // otherwise its version is no longer known
				label = r.describeVersion(ctx, op, part, label)
			}
			if hour := hours.At(subjectID, op.FinishedAt); !strings.Contains(hour.Upgrade, part) {
				hour.Upgrade = strings.TrimSuffix(label+", "+hour.Upgrade, ", ")
			}
		case isByPerson:
			hours.At(subjectID, op.FinishedAt).Changes++
		}
		hasLater[subjectID+part] = true
		if op.ServerID != "" && op.ClusterID != "" && op.ParentID == "" && isByPerson {
			hours.At(op.ClusterID, op.FinishedAt).Changes++
		}
	}
	return nil
}

// describeVersion returns part with the version that op's target has now, or fallback if the target is gone.
func (r *Reconciler) describeVersion(ctx context.Context, op fleet.Operation, part, fallback string) string {
	versions := map[string]string{}
	if op.ServerID != "" {
		if s, err := r.Store.Server(ctx, op.ServerID); err == nil {
			versions["Talos"], versions["Kubernetes"] = s.TalosVersion, s.KubernetesVersion
		}
	} else if c, err := r.Store.Cluster(ctx, op.ClusterID); err == nil {
		versions["Talos"], versions["Kubernetes"] = c.TalosVersion, c.KubernetesVersion
	}
	if versions[part] == "" {
		return fallback
	}
	return part + " " + versions[part]
}
