package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
)

const (
	// checkupInterval is just under a minute, so that a round that comes slightly early is not missed.
	checkupInterval = 55 * time.Second
	// fastCheckupInterval applies while a fault is new or urgent, so that its end is recorded accurately.
	fastCheckupInterval = 10 * time.Second
	checkupPerNode      = 300 * time.Millisecond // stretches the interval, so that the load is the same at any size
	// maxExpectedDowntime is how long an operation may keep a node down before that appears in the history.
	maxExpectedDowntime = 5 * time.Minute
)

// checkupState is what is remembered between health checks of a cluster.
type checkupState struct {
	next     time.Time // when the next one is due
	earliest time.Time // the earliest next check if something changes
	// turnedUrgent holds the faults that were urgent for the first time in the last check.
	turnedUrgent []fleet.Fault
}

// CheckClusters runs the checks of "cluster health" on each running cluster that is due, and records which faults began and
// ended. It changes nothing else.
func (r *Reconciler) CheckClusters(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(clusters))
	var all sync.WaitGroup
	for i, c := range clusters {
		if !c.BootstrappedAt.IsZero() && !r.Now().Before(r.lastCheckup(c.ID).next) {
			all.Go(func() { errs[i] = r.checkCluster(ctx, c) })
		}
	}
	all.Wait()
	return errors.Join(errs...)
}

func (r *Reconciler) lastCheckup(clusterID string) checkupState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checkups[clusterID]
}

// requestCheckup has a cluster checked before the next round, because one of its nodes has come or gone.
func (r *Reconciler) requestCheckup(clusterID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.checkups[clusterID]; ok {
		last.next = last.earliest
		r.checkups[clusterID] = last
	}
	select {
	case r.wakeCheckup <- struct{}{}:
	default:
	}
}

// checkCluster records the faults of one cluster. A fault stays open if its check could not run.
func (r *Reconciler) checkCluster(ctx context.Context, c fleet.Cluster) error {
	begun := r.Now()
	found, report, err := r.Operations.CheckCluster(ctx, c)
	if err != nil {
		return err
	}
	open, err := r.Store.OpenFaults(ctx, c.ID)
	if err != nil {
		return err
	}
	standing, err := manage.LoadFleetStatus(ctx, r.Store) // read after the check: an operation that began meanwhile explains its findings
	if err != nil {
		return err
	}

	wasWorse := r.lastCheckup(c.ID).turnedUrgent
	var fresh, changed, turnedUrgent []fleet.Fault
	soon := false
	for _, t := range found {
		expected := isExplainedByOperation(t, standing, report)
		i := slices.IndexFunc(open, t.SameAs)
		if i < 0 {
			t.Since, t.Stage = begun, firstStage(t, expected)
			fresh, soon = append(fresh, t), true
			continue
		}

		was := open[i]
		if expected && was.Stage == fleet.StageConfirmed { // keep it as it was notified: the node may just be rebooting
			continue
		}
		if t.Urgent && !was.Urgent && was.Stage == fleet.StageConfirmed && !slices.ContainsFunc(wasWorse, t.SameAs) { // a server that was off may just be starting
			turnedUrgent = append(turnedUrgent, t)
			t.Urgent = false
		}
		t.ID, t.Stage = was.ID, nextStage(was, expected, begun)
		if t.Reason != was.Reason || t.Urgent != was.Urgent || t.Hint.Text != was.Hint.Text || t.Stage != was.Stage {
			changed = append(changed, t)
		}
		soon = soon || t.Urgent || t.Stage != fleet.StageConfirmed
	}

	var ended []string
	for _, t := range open {
		if t.Check == fleet.FaultCordon && t.Since.After(begun) { // a drain recorded it after this check began
			continue
		}
		if !slices.ContainsFunc(found, t.SameAs) && (report.CouldDetect(t) || t.Stage == fleet.StageExpected) {
			ended = append(ended, t.ID)
		}
	}
	r.scheduleNextCheckup(c.ID, begun, len(report.Nodes), soon, turnedUrgent)
	return r.Store.UpdateFaults(ctx, c.ID, fresh, changed, ended)
}

func (r *Reconciler) scheduleNextCheckup(clusterID string, at time.Time, nodes int, soon bool, turnedUrgent []fleet.Fault) {
	cost := time.Duration(nodes) * checkupPerNode
	last := checkupState{next: at.Add(max(checkupInterval, cost)), earliest: at.Add(cost), turnedUrgent: turnedUrgent}
	if soon {
		last.next = at.Add(max(fastCheckupInterval, cost))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checkups == nil {
		r.checkups = map[string]checkupState{}
	}
	r.checkups[clusterID] = last
}

// isExplainedByOperation reports whether a fault comes only from servers that operations work on, possibly along with servers
// that are off on purpose. An operation may wait for an answer all night, and explains no urgent fault meanwhile.
func isExplainedByOperation(t fleet.Fault, standing manage.FleetStatus, report operation.ClusterReport) bool {
	busy := func(serverID string) bool {
		return standing.IsBusy(serverID) && (!t.Urgent || standing.LatestOperation(serverID).State != fleet.Asking)
	}
	return slices.ContainsFunc(t.SourceServerIDs(), busy) && t.CausedOnlyBy(func(serverID string) bool { return busy(serverID) || report.IsSwitchedOff(serverID) })
}

// firstStage returns the stage at which a fault begins.
func firstStage(t fleet.Fault, expected bool) fleet.FaultStage {
	switch {
	case expected:
		return fleet.StageExpected
	case t.Check == fleet.FaultReturned: // not a restart, and does not pass by itself
		return fleet.StageConfirmed
	}
	return fleet.StageSeen
}

// nextStage returns the stage of a fault that is found again. It is not confirmed while an operation explains it, because the
// operation reports its own failure.
func nextStage(t fleet.Fault, expected bool, now time.Time) fleet.FaultStage {
	lasted := now.Sub(t.Since)
	switch {
	case t.Stage == fleet.StageExpected && (!expected || lasted >= maxExpectedDowntime):
		return fleet.StageSeen
	case t.Stage == fleet.StageSeen && !expected && lasted >= checkupInterval:
		return fleet.StageConfirmed
	}
	return t.Stage
}
