package rights

import (
	"context"
	"slices"
)

// Scope is the part of the fleet that the store shows to a request. The zero Scope is the whole fleet.
type Scope struct {
	Limited    bool
	ClusterIDs []string // sorted; only if Limited
}

// Contains reports whether the scope has a cluster. A limited scope never has Everywhere.
func (s Scope) Contains(clusterID string) bool {
	return !s.Limited || slices.Contains(s.ClusterIDs, clusterID)
}

type scopeKey struct{}

func WithScope(ctx context.Context, s Scope) context.Context {
	return context.WithValue(ctx, scopeKey{}, s)
}

func ScopeOf(ctx context.Context) Scope {
	s, _ := ctx.Value(scopeKey{}).(Scope)
	return s
}

// Unscoped returns a context that sees the whole fleet. It is for checks of uniqueness and for caches that requests share. What
// it reads must not reach the caller unfiltered.
func Unscoped(ctx context.Context) context.Context {
	if !ScopeOf(ctx).Limited {
		return ctx
	}
	return WithScope(ctx, Scope{})
}
