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
	// checkupEvery is a little less than a minute, so that a round that comes a moment early is not missed.
	checkupEvery = 55 * time.Second
	// checkupSoon is the interval while a trouble is new or urgent, so that its end is recorded accurately.
	checkupSoon    = 10 * time.Second
	checkupPerNode = 300 * time.Millisecond // so that it costs the same at any size
	// restartTime is how long an operation may keep a node away before that is written into the history.
	restartTime = 5 * time.Minute
)

// checkup is what is remembered of the last check of a cluster.
type checkup struct {
	next     time.Time // when the next one is due
	earliest time.Time // when one may follow if something has changed
	// worse are the troubles that were urgent for the first time then.
	worse []fleet.Fault
}

// CheckUp looks at each cluster that runs as "cluster health" does, and writes down what began and what is over. It changes nothing else.
func (r *Reconciler) CheckUp(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	problems := make([]error, len(clusters))
	var all sync.WaitGroup
	for i, c := range clusters {
		if !c.BootstrappedAt.IsZero() && !r.Now().Before(r.lastCheckup(c.ID).next) {
			all.Go(func() { problems[i] = r.checkUp(ctx, c) })
		}
	}
	all.Wait()
	return errors.Join(problems...)
}

func (r *Reconciler) lastCheckup(clusterID string) checkup {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checked[clusterID]
}

// checkUpSoon has a cluster checked without waiting for the next round, because one of its nodes has come or gone.
func (r *Reconciler) checkUpSoon(clusterID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.checked[clusterID]; ok {
		last.next = last.earliest
		r.checked[clusterID] = last
	}
	select {
	case r.wakeCheckup <- struct{}{}:
	default:
	}
}

// checkUp notes the troubles of a cluster. A trouble that nobody could ask about does not end.
func (r *Reconciler) checkUp(ctx context.Context, c fleet.Cluster) error {
	begun := r.Now()
	found, look, err := r.Operations.CheckCluster(ctx, c)
	if err != nil {
		return err
	}
	open, err := r.Store.OpenTroubles(ctx, c.ID)
	if err != nil {
		return err
	}
	standing, err := manage.LoadFleetStatus(ctx, r.Store) // after the look: an operation that began meanwhile explains what it saw
	if err != nil {
		return err
	}

	wasWorse := r.lastCheckup(c.ID).worse
	var fresh, changed, worse []fleet.Fault
	soon := false
	for _, t := range found {
		expected := explained(t, standing, look)
		i := slices.IndexFunc(open, t.SameAs)
		if i < 0 {
			t.Since, t.Stage = begun, firstStage(t, expected)
			fresh, soon = append(fresh, t), true
			continue
		}

		was := open[i]
		if expected && was.Stage == fleet.StageConfirmed { // it stays as people know it: the node may only reboot
			continue
		}
		if t.Urgent && !was.Urgent && was.Stage == fleet.StageConfirmed && !slices.ContainsFunc(wasWorse, t.SameAs) { // a server that was off may just start
			worse = append(worse, t)
			t.Urgent = false
		}
		t.ID, t.Stage = was.ID, nextStage(was, expected, begun)
		if t.Reason != was.Reason || t.Urgent != was.Urgent || t.Hint.Text != was.Hint.Text || t.Stage != was.Stage {
			changed = append(changed, t)
		}
		soon = soon || t.Urgent || t.Stage != fleet.StageConfirmed
	}

	var over []string
	for _, t := range open {
		if t.Check == fleet.FaultCordon && t.Since.After(begun) { // a drain has noted it since the look began
			continue
		}
		if !slices.ContainsFunc(found, t.SameAs) && (look.CouldDetect(t) || t.Stage == fleet.StageExpected) {
			over = append(over, t.ID)
		}
	}
	r.noteCheckup(c.ID, begun, len(look.Nodes), soon, worse)
	return r.Store.NoteTroubles(ctx, c.ID, fresh, changed, over)
}

func (r *Reconciler) noteCheckup(clusterID string, at time.Time, nodes int, soon bool, worse []fleet.Fault) {
	cost := time.Duration(nodes) * checkupPerNode
	last := checkup{next: at.Add(max(checkupEvery, cost)), earliest: at.Add(cost), worse: worse}
	if soon {
		last.next = at.Add(max(checkupSoon, cost))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checked == nil {
		r.checked = map[string]checkup{}
	}
	r.checked[clusterID] = last
}

// explained reports whether a trouble comes only from servers that operations work on, or that are off on purpose beside those.
// An operation that asks may do so all night, and explains nothing urgent meanwhile.
func explained(t fleet.Fault, standing manage.FleetStatus, look operation.ClusterReport) bool {
	busy := func(serverID string) bool {
		return standing.IsBusy(serverID) && (!t.Urgent || standing.LatestOperation(serverID).State != fleet.Asking)
	}
	return slices.ContainsFunc(t.SourceServerIDs(), busy) && t.CausedOnlyBy(func(serverID string) bool { return busy(serverID) || look.IsSwitchedOff(serverID) })
}

// firstStage returns the stage at which a trouble begins.
func firstStage(t fleet.Fault, expected bool) fleet.FaultStage {
	switch {
	case expected:
		return fleet.StageExpected
	case t.Check == fleet.FaultReturned: // it is no restart, and does not pass by itself
		return fleet.StageConfirmed
	}
	return fleet.StageSeen
}

// nextStage returns the stage of a trouble that is found again. While an operation explains it, nobody is told: the operation
// says so itself if it gives up.
func nextStage(t fleet.Fault, expected bool, now time.Time) fleet.FaultStage {
	lasted := now.Sub(t.Since)
	switch {
	case t.Stage == fleet.StageExpected && (!expected || lasted >= restartTime):
		return fleet.StageSeen
	case t.Stage == fleet.StageSeen && !expected && lasted >= checkupEvery:
		return fleet.StageConfirmed
	}
	return t.Stage
}
