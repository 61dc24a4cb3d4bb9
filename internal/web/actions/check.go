package actions

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

const (
	checkMaxAge       = time.Minute // an open page then checks again
	checkPollInterval = 100 * time.Millisecond
	checkTimeout      = time.Minute
)

// dryRuns holds the dry runs of one operation by the ID of their target. It is nil until they are done.
type dryRuns map[string]operation.DryRunResult

// checkCache holds recent dry runs. A stream reloads its page whenever a record changes, and must not query the nodes each time.
type checkCache struct {
	mu  sync.Mutex
	all map[string]*check
}

type check struct {
	results dryRuns // of the previous run while another is in progress
	doneAt  time.Time
	running bool
}

// check returns the dry runs for a page, and when its stream should reload. Only a stream starts them, so that the page itself
// never waits for a node. A browser without JavaScript asks for them with a button.
func (s *Site) check(r *http.Request, kind string, targets []string, options []byte) (dryRuns, time.Duration) {
	key := page.HashKey([]any{kind, targets, string(options)})
	run := func(ctx context.Context) dryRuns { return s.dryRun(ctx, kind, targets, options) }
	switch {
	case isStream(r):
		return s.checks.poll(r.Context(), key, run)
	case page.WantsFreshQuery(r):
		return run(r.Context()), 0
	}
	s.checks.forget(key)
	return nil, 0
}

func isStream(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, page.LivePrefix+"/") }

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
func (c *checkCache) poll(ctx context.Context, key string, run func(context.Context) dryRuns) (dryRuns, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entryLocked(key)
	if left := checkMaxAge - time.Since(entry.doneAt); left > 0 {
		return entry.results, left
	}

	if !entry.running {
		entry.running = true
		go func() {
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
func (c *checkCache) entryLocked(key string) *check {
	if entry := c.all[key]; entry != nil {
		return entry
	}
	if c.all == nil {
		c.all = map[string]*check{}
	}
	for other, entry := range c.all {
		if !entry.running && time.Since(entry.doneAt) > 2*checkMaxAge {
			delete(c.all, other)
		}
	}
	c.all[key] = &check{}
	return c.all[key]
}

// forget drops the results for key, so that a person who opens a page gets a fresh check. A check in progress is fresh enough.
func (c *checkCache) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.all[key]; entry != nil && !entry.running {
		delete(c.all, key)
	}
}
