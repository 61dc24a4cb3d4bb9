// Package home serves the first page, with the guide to a first cluster, and the search.
package home

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverScanMaxAge limits how long the result of a scan of all servers is cached while no record changes.
const serverScanMaxAge = time.Minute

// Site holds the loaders and handlers of these pages.
type Site struct {
	*records.Site
	ops     *progress.Site
	configs rights.PerScope[configCheck]

	obstacles  page.Cache[condition.Cause]
	nodeGroups page.Cache[store.NodeGroup]
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
