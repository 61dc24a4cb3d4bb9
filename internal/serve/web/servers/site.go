// Package servers serves the pages of servers: the table, the tabs of a server, and its hand-written actions.
package servers

import (
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site provides the loaders and handlers of these pages. Package web routes to them.
type Site struct {
	*records.Site
	ops *progress.Site
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
