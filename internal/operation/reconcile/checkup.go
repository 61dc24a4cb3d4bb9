package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
)

const (
	// checkupInterval is just under a minute, so that a round that comes slightly early is not missed.
	checkupInterval = 55 * time.Second
	// fastCheckupInterval applies while a fault is new or urgent, so that its end is recorded accurately.
	fastCheckupInterval = 10 * time.Second
	checkupPerNode      = 300 * time.Millisecond // stretches the interval, so that the load is the same at any size
)

// checkupState is what is remembered between health checks of a cluster.
type checkupState struct {
	next     time.Time // when the next one is due
	earliest time.Time // lower bound for next when advanceCheckup brings it forward
	// turnedUrgent holds the faults that were urgent for the first time in the last check.
	turnedUrgent []fleet.Fault

	startedAt time.Time // of the last check
}

// CheckClusters runs the checks of "cluster health" on each running cluster that is due, and records which faults began and
// ended. It first resets the records of destroyed clusters, which have nothing to check.
func (r *Reconciler) CheckClusters(ctx context.Context) error {
	resetErr := r.Store.ResetDestroyedClusters(ctx)
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(clusters))
	var wg panics.WaitGroup
	for i, c := range clusters {
		if !c.BootstrappedAt.IsZero() && !r.Now().Before(r.lastCheckup(c.ID).next) {
			wg.Go(func() {
				defer r.takeTurn(ctx)()
				_, errs[i] = r.checkCluster(ctx, c, periodic)
			})
		}
	}
	wg.Wait()
	return errors.Join(append(errs, resetErr)...)
}

// LastCheckupAt returns when this replica's last complete check of a cluster began, or the zero time.
func (r *Reconciler) LastCheckupAt(clusterID string) time.Time {
	return r.lastCheckup(clusterID).startedAt
}

func (r *Reconciler) lastCheckup(clusterID string) checkupState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checkups[clusterID]
}

// advanceCheckup brings a cluster's next check forward, because a node has come or gone. It does not wait.
func (r *Reconciler) advanceCheckup(clusterID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.checkups[clusterID]; ok {
		last.next = last.earliest
		r.checkups[clusterID] = last
	}
	wake(r.wakeCheckup)
}

// checkCluster checks one cluster, records its faults and returns the report.
func (r *Reconciler) checkCluster(ctx context.Context, c fleet.Cluster, why trigger) (health.ClusterReport, error) {
	return runTask(ctx, r, "check "+c.ID, why, func() (health.ClusterReport, error) {
		startedAt := r.Now()
		found, report, err := health.Check(ctx, r.Operations, c)
		if err != nil {
			return report, err
		}
		due := r.lastCheckup(c.ID).next
		err = r.recordFaults(ctx, c, found, report, startedAt)
		if why == onRequest { // it adds to the periodic checks, and postpones none
			r.scheduleCheckupBy(c.ID, due)
		}
		return report, err
	})
}

// scheduleCheckupBy makes a cluster's next check due at the given time, unless it is due earlier.
func (r *Reconciler) scheduleCheckupBy(clusterID string, due time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if state, ok := r.checkups[clusterID]; ok && due.Before(state.next) {
		state.next = due
		r.checkups[clusterID] = state
	}
}

// recordFaults records which faults began, changed and ended. A fault stays open if its check could not run.
func (r *Reconciler) recordFaults(ctx context.Context, c fleet.Cluster, found []fleet.Fault, report health.ClusterReport, startedAt time.Time) error {
	open, err := r.Store.OpenFaults(ctx, c.ID)
	if err != nil {
		return err
	}
	work, err := r.loadWork(ctx, startedAt) // an operation that began or ended during the check explains its findings
	if err != nil {
		return err
	}

	turnedUrgentBefore := r.lastCheckup(c.ID).turnedUrgent
	var added, changed, turnedUrgent []fleet.Fault
	recheckSoon := false
	for _, fault := range found {
		expected := work.explains(fault, report)
		i := slices.IndexFunc(open, fault.SameAs)
		if i < 0 {
			fault.Since, fault.Stage = startedAt, firstStage(fault, expected || fault.Urgent && work.reconfiguring[c.ID])
			added, recheckSoon = append(added, fault), true
			continue
		}

		previous := open[i]
		if expected && previous.Stage == fleet.StageConfirmed { // keep it as it was notified: the node may just be rebooting
			continue
		}
		if fault.Urgent && !previous.Urgent && previous.Stage == fleet.StageConfirmed && !slices.ContainsFunc(turnedUrgentBefore, fault.SameAs) { // a server that was off may just be starting
			turnedUrgent = append(turnedUrgent, fault)
			fault.Urgent = false
		}
		fault.ID, fault.Stage = previous.ID, nextStage(previous, expected, work.expectedDowntime(fault), startedAt)
		if fault.Reason != previous.Reason || fault.Urgent != previous.Urgent || fault.Hint.Text != previous.Hint.Text || fault.Stage != previous.Stage ||
			fault.Detail.Code != previous.Detail.Code {
			changed = append(changed, fault)
		}
		recheckSoon = recheckSoon || fault.Urgent || fault.Stage != fleet.StageConfirmed
	}

	var ended []string
	recovered := false
	for _, fault := range open {
		if fault.Check == fleet.FaultCordon && fault.Since.After(startedAt) { // a drain recorded it after this check began
			continue
		}
		if !slices.ContainsFunc(found, fault.SameAs) && (report.CouldDetect(fault) || fault.Stage == fleet.StageExpected) {
			ended, recovered = append(ended, fault.ID), recovered || fault.Urgent
		}
	}
	if recovered { // the states of its nodes may still show the failure
		defer r.RequestCheckup(c.ID)
	}
	r.scheduleNextCheckup(c.ID, startedAt, len(report.Nodes), recheckSoon, turnedUrgent)
	return r.Store.UpdateFaults(ctx, c.ID, added, changed, ended)
}

func (r *Reconciler) scheduleNextCheckup(clusterID string, at time.Time, nodes int, recheckSoon bool, turnedUrgent []fleet.Fault) {
	cost := time.Duration(nodes) * checkupPerNode
	state := checkupState{next: at.Add(max(checkupInterval, cost)), earliest: at.Add(cost), turnedUrgent: turnedUrgent, startedAt: at}
	if recheckSoon {
		state.next = at.Add(max(fastCheckupInterval, cost))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checkups == nil {
		r.checkups = map[string]checkupState{}
	}
	r.checkups[clusterID] = state
}

// firstStage returns the stage at which a fault begins.
func firstStage(fault fleet.Fault, expected bool) fleet.FaultStage {
	switch {
	case expected:
		return fleet.StageExpected
	case fault.Check == fleet.FaultReturned: // not a restart, and does not pass by itself
		return fleet.StageConfirmed
	}
	return fleet.StageSeen
}

// nextStage returns the stage of a fault that is found again. It is not confirmed while an operation explains it, because the
// operation reports its own failure.
func nextStage(fault fleet.Fault, expected bool, expectedDowntime time.Duration, now time.Time) fleet.FaultStage {
	lasted := now.Sub(fault.Since)
	switch {
	case fault.Stage == fleet.StageExpected && (!expected || lasted >= expectedDowntime):
		return fleet.StageSeen
	case fault.Stage == fleet.StageSeen && !expected && lasted >= checkupInterval:
		return fleet.StageConfirmed
	}
	return fault.Stage
}
