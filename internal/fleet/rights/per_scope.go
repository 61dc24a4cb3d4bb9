package rights

import (
	"context"
	"strings"
	"sync"
)

// maxScopes limits the values of a PerScope.
const maxScopes = 256

// PerScope holds one T for each scope. It is for caches of what the store shows, which requests may share only if they see the
// same clusters. The zero value is ready to use.
type PerScope[T any] struct {
	whole T

	mu      sync.Mutex
	limited map[string]*T
}

// Of returns the value for the scope of ctx. It starts as the zero T, and may be dropped at any time.
func (p *PerScope[T]) Of(ctx context.Context) *T {
	scope := ScopeOf(ctx)
	if !scope.Limited {
		return &p.whole
	}
	key := strings.Join(scope.ClusterIDs, " ")

	p.mu.Lock()
	defer p.mu.Unlock()
	if v := p.limited[key]; v != nil {
		return v
	}
	if p.limited == nil || len(p.limited) >= maxScopes {
		p.limited = map[string]*T{}
	}
	p.limited[key] = new(T)
	return p.limited[key]
}
