// Package home serves the first page, with the guide to a first cluster, and the search.
package home

import (
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// Site holds the loaders and handlers of these pages.
type Site struct {
	*records.Site
	ops     *progress.Site
	configs *configCheck
}

func New(r *records.Site, ops *progress.Site) *Site {
	return &Site{Site: r, ops: ops, configs: &configCheck{}}
}
