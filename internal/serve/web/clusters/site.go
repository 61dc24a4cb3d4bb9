// Package clusters serves the list of clusters, the tabs of a cluster, and the pages of the actions that have no generated page.
package clusters

import (
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Site has the loaders and handlers of these pages. Package web routes requests to them.
type Site struct {
	*records.Site
	ops *progress.Site

	// These scan all nodes of a cluster, and an open page reloads every few seconds.
	nodeGroups page.Cache[store.NodeGroup]
	nodeKeys   page.Cache[store.NodeKey]
	pools      page.Cache[groupRow]
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
