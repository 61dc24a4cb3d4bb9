// Package backups has the pages that set up, start and test the backups of a cluster. The tab that lists them is in package
// clusters.
package backups

import (
	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site has the loaders and handlers of these pages.
type Site struct {
	*records.Site
	restoreTests *restoretest.Runner
}

func New(r *records.Site, restoreTests *restoretest.Runner) *Site {
	return &Site{Site: r, restoreTests: restoreTests}
}

// newView returns the page at path below c's address.
func newView(c fleet.Cluster, path, title string, body templ.Component, commands ...page.Command) page.View {
	return page.View{
		Title: title, Section: "/clusters", Address: clusterURL(c, path), Commands: commands,
		Crumbs: []page.Crumb{{Name: "Clusters", Href: "/clusters"}, {Name: c.Name, Href: clusterURL(c, "")}},
		Body:   func([]fleet.LogLine) templ.Component { return body },
	}
}

func clusterURL(c fleet.Cluster, path string) string { return "/clusters/" + c.ID + path }

func tabURL(c fleet.Cluster) string { return clusterURL(c, "/backups") }
