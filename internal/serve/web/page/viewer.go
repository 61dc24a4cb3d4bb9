package page

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// ViewerKey is equal for requests of the same person or token with the same rights and scope. It belongs in the key of every
// cache whose content depends on who asks.
func ViewerKey(ctx context.Context) string {
	c := rights.CallerOf(ctx)
	if c == nil {
		return ""
	}
	return fmt.Sprint(c.PersonID, "/", c.Token, c.Rights, rights.ScopeOf(ctx))
}
