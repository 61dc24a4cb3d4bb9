package actions

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const (
	checkMaxAge       = time.Minute // an open page then checks again
	checkPollInterval = 100 * time.Millisecond
	checkTimeout      = time.Minute
)

// dryRuns holds the dry runs of one operation by the ID of their target. It is nil until they are done.
type dryRuns map[string]operation.DryRunResult

// checkCache holds the results of recent checks. A stream reloads its page whenever a record changes, and must not query the
// nodes each time.
type checkCache[T any] struct {
	mu  sync.Mutex
	all map[string]*check[T]
}

type check[T any] struct {
	results T // of the previous run while another is in progress
	doneAt  time.Time
	running bool
}

// check returns the dry runs for a page, and when its stream should reload.
func (s *Site) check(r *http.Request, kind string, targets []string, options []byte) (dryRuns, time.Duration) {
	key := page.HashKey([]any{kind, targets, string(options)})
	return s.checks.get(r, s.Log, key, func(ctx context.Context) dryRuns { return s.dryRun(ctx, kind, targets, options) })
}

// lintPatches is like check for the patches of a cluster whose Talos req upgrades. The dry run reports only what prevents the
// upgrade, and not the settings that the new version would ignore.
func (s *Site) lintPatches(r *http.Request, req request) (records.PatchLint, time.Duration) {
	o, ok := req.optionOf(verb.TalosVersions)
	talos := req.values[o.Name]
	if !ok || req.Target() != verb.Cluster || machineconfig.CheckTalosVersion(talos) != nil { // the dry run rejects an invalid version
		return records.PatchLint{}, 0
	}
	return s.lints.get(r, s.Log, req.cluster.ID+" "+talos, func(ctx context.Context) records.PatchLint { return s.LintPatches(ctx, req.cluster.ID, talos) })
}

// get returns the results of run, and when the page's stream should reload. Only a stream starts run, so that the page itself
// never waits for it. A browser without JavaScript asks for the results with a button.
func (c *checkCache[T]) get(r *http.Request, log *slog.Logger, key string, run func(context.Context) T) (results T, refresh time.Duration) {
	key += page.ViewerKey(r.Context()) // a dry run also checks rights
	switch {
	case page.IsStream(r):
		return c.poll(r.Context(), log, key, run)
	case page.WantsFreshQuery(r):
		results = run(r.Context())
		c.mu.Lock()
		defer c.mu.Unlock()
		if entry := c.entryLocked(key); r.Context().Err() == nil { // or the page's stream would replace them with "Checking"
			entry.results, entry.doneAt = results, time.Now()
		}
		return results, 0
	}
	c.forget(key)
	return results, 0
}

func (s *Site) dryRun(ctx context.Context, kind string, targets []string, options []byte) dryRuns {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	results := make([]operation.DryRunResult, len(targets))
	operation.ForEachParallel(len(targets), func(i int) {
		var err error
		if results[i], err = s.Operations.DryRun(ctx, kind, targets[i], options); err != nil {
			results[i].Problem = err
		}
	})

	all := dryRuns{}
	for i, id := range targets {
		all[id] = results[i]
	}
	return all
}

// poll returns the latest results for key, and when to poll again. If they are missing or old, it starts run in the background.
// That run ends with ctx, which is when the page's last reader leaves.
func (c *checkCache[T]) poll(ctx context.Context, log *slog.Logger, key string, run func(context.Context) T) (T, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entryLocked(key)
	if left := checkMaxAge - time.Since(entry.doneAt); left > 0 {
		return entry.results, left
	}

	if !entry.running {
		entry.running = true
		go func() {
			defer panics.Recover(log, "live page")
			results := run(ctx)
			c.mu.Lock()
			defer c.mu.Unlock()
			entry.running = false
			if ctx.Err() == nil {
				entry.results, entry.doneAt = results, time.Now()
			}
		}()
	}
	return entry.results, checkPollInterval
}

// entryLocked returns the entry for key. When it adds one, it deletes the entries of pages that were closed.
func (c *checkCache[T]) entryLocked(key string) *check[T] {
	if entry := c.all[key]; entry != nil {
		return entry
	}
	if c.all == nil {
		c.all = map[string]*check[T]{}
	}
	for other, entry := range c.all {
		if !entry.running && time.Since(entry.doneAt) > 2*checkMaxAge {
			delete(c.all, other)
		}
	}
	c.all[key] = &check[T]{}
	return c.all[key]
}

// forget drops the results for key, so that a person who opens a page gets a fresh check. A check in progress is fresh enough.
func (c *checkCache[T]) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.all[key]; entry != nil && !entry.running {
		delete(c.all, key)
	}
}
