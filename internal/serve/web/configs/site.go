// Package configs serves the pages that define how servers are configured: layers of patches and their editor, recipes,
// schematics and rules.
package configs

import "github.com/talos-manager/talos-manager/internal/serve/web/records"

// Site provides the loaders and handlers of these pages. Package web routes to them.
type Site struct {
	*records.Site
}

func New(r *records.Site) *Site {
	return &Site{Site: r}
}
