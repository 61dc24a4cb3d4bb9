// Package home serves the first page, with the guide to a first cluster, and the search.
package home

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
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
