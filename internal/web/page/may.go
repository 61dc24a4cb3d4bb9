package page

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/rights"
)

// May reports whether the viewer may do an action in a cluster, or rights.Everywhere.
func May(ctx context.Context, action, clusterID string) bool {
	level, clusterID := levelOf(action, clusterID)
	return rights.May(ctx, level, clusterID)
}

// Check is like May, but returns the refusal. Handlers call it where a request does more than the action of its route.
func Check(ctx context.Context, action, clusterID string) error {
	level, clusterID := levelOf(action, clusterID)
	return rights.Check(ctx, level, clusterID)
}

// levelOf returns the level that an action in a cluster needs, and where it needs it.
func levelOf(action, clusterID string) (rights.Level, string) {
	rule, _ := rights.RuleOf(action)
	if rule.Everywhere {
		return rule.Level, rights.Everywhere
	}
	return rule.Level, clusterID
}
