// Package progress renders operations on any page: as table rows, as steps and log, as one bar for many installs, or as a box
// with recovery buttons when they wait for a person.
package progress

import (
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// Site loads the data that pages show about operations.
type Site struct {
	*page.Site
	Operations *operation.Runner
	InstallOps *install.Operations
	rates      *rateTracker
	ends       *endTimeCache
}

func New(p *page.Site, ops *operation.Runner, installs *install.Operations) *Site {
	return &Site{Site: p, Operations: ops, InstallOps: installs, rates: &rateTracker{}, ends: &endTimeCache{}}
}
