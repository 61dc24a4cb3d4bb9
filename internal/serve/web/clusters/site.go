// Package clusters serves the list of clusters, the tabs of a cluster, and the pages of the actions that have no generated page.
package clusters

import (
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site has the loaders and handlers of these pages. Package web routes requests to them.
type Site struct {
	*records.Site
	ops *progress.Site
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
