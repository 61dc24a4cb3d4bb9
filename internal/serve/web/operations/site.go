// Package operations serves the pages of runs, the list of operations, the drawer, the events and the audit log.
//
// A run is what one click started: an operation, a roll-out with its child operations, or the same operation on several servers.
package operations

import (
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site holds the loaders and form handlers of these pages.
type Site struct {
	*records.Site
	ops *progress.Site
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
