// Package settings serves the pages of accounts, notifiers, people, API tokens and the program's settings.
package settings

import "github.com/talos-manager/talos-manager/internal/serve/web/records"

// Site provides the loaders and handlers of these pages. Package web routes to them.
type Site struct {
	*records.Site
}

func New(r *records.Site) *Site {
	return &Site{Site: r}
}
