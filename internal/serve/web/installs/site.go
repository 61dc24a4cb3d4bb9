// Package installs serves the install wizard, the page that follows installs, and the page that adds a server by hand.
//
// The wizard has two pages, and keeps its state in their addresses:
//
//	/install ──▶ assign, read the disks ──▶ /install/plan ──▶ start the installs ──▶ /installs
package installs

import (
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site has the loaders and handlers of these pages.
type Site struct {
	*records.Site
	ops *progress.Site
}

// New returns a Site that uses the views shared by all areas.
func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops}
}
