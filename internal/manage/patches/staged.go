package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/store"
)

type stagedKey struct{}

// WithRecords returns a context in which machine configs are rendered from unsaved records. It is only for checks:
// never save a change with it.
func (r *Renderer) WithRecords(ctx context.Context, records *store.Records) context.Context {
	return context.WithValue(ctx, stagedKey{}, r.newSnapshot(records))
}
