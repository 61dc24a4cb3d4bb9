package home

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	maxInlineConfigChecks   = 50 // machine configs that are rendered while a page waits
	backgroundCheckInterval = 30 * time.Second
)

// configCheck caches which machine configs cannot be rendered.
type configCheck struct {
	mu        sync.Mutex
	version   *store.Version // of the records that were checked; nil before the first check
	broken    []patches.BrokenGroup
	startedAt time.Time // of the last check in the background
}

// loadConfigCauses returns a cause for each reason why machine configs cannot be rendered. current reports whether the causes
// reflect the current records. Checking many configs takes seconds, so the page's stream does that in the background, and a later
// reload shows the result.
func (s *Site) loadConfigCauses(r *http.Request, assigned int) (causes []condition.Cause, current bool, err error) {
	if assigned == 0 {
		return nil, true, nil
	}
	ctx := r.Context()
	version, err := s.Store.Version(ctx)
	if err != nil {
		return nil, false, err
	}

	check := s.configs.Of(ctx)
	switch _, current = check.result(version); {
	case current:
	case assigned <= maxInlineConfigChecks || r.URL.Query().Get("configs") == "try":
		err = s.checkConfigs(ctx, check, version)
	case page.IsStream(r) && check.claimBackgroundCheck():
		go func() { // ends with the stream
			defer panics.Recover(s.Log, "live page")
			if err := s.checkConfigs(ctx, check, version); err != nil && ctx.Err() == nil {
				s.Log.Error("check the machine configs", "error", err)
			}
		}()
	}

	broken, current := check.result(version)
	for _, g := range broken {
		causes = append(causes, configCause(g))
	}
	return causes, current, err
}

func (s *Site) checkConfigs(ctx context.Context, check *configCheck, version store.Version) error {
	broken, err := s.Manager.BrokenConfigs(ctx)
	if err != nil {
		return err
	}
	check.mu.Lock()
	defer check.mu.Unlock()
	check.version, check.broken = &version, broken
	return nil
}

// result returns the last result, and reports whether it is for this version of the records.
func (c *configCheck) result(version store.Version) (broken []patches.BrokenGroup, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.broken, c.version != nil && *c.version == version
}

// claimBackgroundCheck reports whether the caller may start a check. It allows one per backgroundCheckInterval.
func (c *configCheck) claimBackgroundCheck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.startedAt) < backgroundCheckInterval {
		return false
	}
	c.startedAt = time.Now()
	return true
}

func configCause(g patches.BrokenGroup) condition.Cause {
	first := g.Servers[0]
	advice := cmp.Or(g.Hint, "fix the patch before you install or apply the machine config")
	return condition.Cause{
		ID: "config " + first, Level: page.Attention,
		Fact:     "Cannot render the machine config for " + describeServers(g.Servers, len(g.Servers)),
		Meaning:  "Reason: " + g.Reason + ". " + fleet.Capitalize(advice) + ".",
		Remedies: []condition.Remedy{{Remedy: fleet.Command("server show", first), Label: "Open " + first}},
	}
}
