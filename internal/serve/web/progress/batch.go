package progress

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BatchProgress is the combined progress of many installs. BatchBar renders it.
type BatchProgress struct {
	States   page.Shares
	Phases   page.Shares // the bar: a running install fills only the phases that it has completed
	TimeLeft string      // e.g. "about 2 h 10 min"; "" if unknown or idle
}

// MinBatchSize is the number of installs from which pages show a bar and squares instead of each install's phases.
const MinBatchSize = 13

// CurrentBatchProgress returns the progress of the current batch of installs. States is empty if the batch is smaller than MinBatchSize.
func (s *Site) CurrentBatchProgress(ctx context.Context) (BatchProgress, error) {
	all, err := s.ListCurrentBatch(ctx)
	if err != nil || len(all) < MinBatchSize {
		return BatchProgress{}, err
	}
	return s.SummarizeBatch(ctx, all)
}

// OmitBatchInstalls removes the installs from all if the bar already represents them. It modifies all in place.
func (p BatchProgress) OmitBatchInstalls(all []fleet.Operation) []fleet.Operation {
	if len(p.States) == 0 {
		return all
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.Kind == verb.Install.Kind })
}

// maxBatchScan limits how many of the newest installs are searched for the batch.
const maxBatchScan = 2000

// ListCurrentBatch returns the running and recently finished installs, plus the installs that overlapped with them. Installs
// that started together stay in the batch until the last one ends. The result holds each server's latest install, newest first.
func (s *Site) ListCurrentBatch(ctx context.Context) ([]fleet.Operation, error) {
	all, err := s.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, Latest: true, Limit: maxBatchScan})
	return filterBatch(all, time.Now()), err
}

// filterBatch reduces all, which is sorted newest first, to the current batch.
func filterBatch(all []fleet.Operation, now time.Time) []fleet.Operation {
	var since time.Time // start of the batch's first install
	for _, op := range all {
		recent := !op.State.IsFinal() || now.Sub(op.FinishedAt) < recentWindow
		if recent || !since.IsZero() && !op.FinishedAt.Before(since) {
			since = op.CreatedAt
		}
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return since.IsZero() || op.CreatedAt.Before(since) })
}

// InstallShare returns the state under which an install is counted in the bar.
func InstallShare(op fleet.Operation) page.Share {
	switch {
	case op.State == fleet.Succeeded:
		return page.Share{Tone: page.Ok, Label: "done"}
	case op.State == fleet.Asking:
		return page.Share{Tone: page.Attention, Label: "awaiting input"}
	case op.State.IsFinal():
		return page.Share{Tone: page.Broken, Label: "failed"}
	case RunData{Op: op}.hasLongWait(): // usually the account's API budget is exhausted
		return page.Share{Label: "queued"}
	}
	return page.Share{Tone: page.Working, Label: "in progress"}
}

func (s *Site) SummarizeBatch(ctx context.Context, all []fleet.Operation) (batch BatchProgress, err error) {
	for _, op := range all {
		state := InstallShare(op)
		batch.States.Add(state)
		completed := verb.InstallPhaseIndex(op.Step)
		for phase := range verb.InstallPhases() {
			if state.Tone == page.Working && phase >= completed {
				state.Tone = ""
			}
			batch.Phases.Add(page.Share{Tone: state.Tone})
		}
	}
	batch.States, batch.Phases = batch.States.Sorted(), batch.Phases.Sorted()
	batch.TimeLeft, err = s.estimateTimeLeft(ctx, all)
	return batch, err
}

// forecastTTL is how long estimated end times are cached. Computing them reads many records.
const forecastTTL = 20 * time.Second

// endTimeCache holds the estimated end of each running install, by server.
type endTimeCache struct {
	mu   sync.Mutex
	at   time.Time
	ends map[string]time.Time
}

// estimateTimeLeft formats the time until the last install ends, or returns "" if it is unknown.
func (s *Site) estimateTimeLeft(ctx context.Context, all []fleet.Operation) (string, error) {
	if !slices.ContainsFunc(all, func(op fleet.Operation) bool { return !op.State.IsFinal() && op.State != fleet.Asking }) {
		return "", nil
	}
	s.ends.mu.Lock()
	defer s.ends.mu.Unlock()
	now := time.Now()
	isNew := func(op fleet.Operation) bool { return op.CreatedAt.After(s.ends.at) }
	if now.Sub(s.ends.at) > forecastTTL || len(all) < MinBatchSize && slices.ContainsFunc(all, isNew) {
		ends, err := s.InstallOps.ForecastInstallEnds(rights.Unscoped(ctx)) // all viewers share it
		if err != nil {
			return "", err
		}
		s.ends.at, s.ends.ends = now, ends
	}

	var last time.Time
	for _, op := range all {
		if end := s.ends.ends[op.ServerID]; !op.State.IsFinal() && end.After(last) {
			last = end
		}
	}

	if !last.After(now) {
		return "", nil
	}
	left := last.Sub(now)
	if left > time.Hour {
		left = left.Round(10 * time.Minute)
	}
	return strings.TrimSuffix(formatEstimate(left), " 0 min"), nil
}

// EstimateCloudInstall formats how long a Cloud server takes to join the cluster once it exists.
func (s *Site) EstimateCloudInstall(ctx context.Context, clusterID string) (string, error) {
	c, err := s.Store.Cluster(ctx, clusterID)
	if err != nil {
		return "", err
	}
	took, err := s.InstallOps.EstimateCloudInstall(ctx, c)
	return formatEstimate(took), err
}

// recentWindow is how long a finished install is shown by default.
const recentWindow = time.Hour
