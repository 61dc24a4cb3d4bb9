// Package records is how servers, clusters, configs, accounts and events show on any page that has them, and the forms that several
// pages have for them. Areas build on its Site, which has the use cases that pages call.
package records

import (
	"context"
	"log/slog"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/logs"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/mirror"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/reconcile"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// Parts are what the pages call.
type Parts struct {
	Version    string // of this program
	Manager    *manage.Manager
	Operations *install.Operations
	Reconciler *reconcile.Reconciler
	Access     *access.Access
	Key        ssh.Signer // of rescue systems; only its public half is shown
	Log        *slog.Logger
	About      About          // how this program is set, for the page of settings
	Logs       *logs.Receiver // of nodes; nil: none are received
	Mirror     *mirror.Mirror // of registries; nil: there is none
}

// Site is what the pages of an area are made with. Each area has one of its own on top of it.
type Site struct {
	*page.Site
	Manager    *manage.Manager
	Operations *install.Operations
	Rollouts   *rollout.Controller
	Reconciler *reconcile.Reconciler
	Key        ssh.Signer
	About      About
	Logs       *logs.Receiver
	Mirror     *mirror.Mirror
}

// New makes what all areas build on.
func New(p Parts) *Site {
	frame := page.New(page.Deps{Version: p.Version, Access: p.Access, Store: p.Manager.Store, Log: p.Log})
	return &Site{
		Site: frame, Manager: p.Manager, Operations: p.Operations, Rollouts: rollout.New(p.Operations.Runner), Reconciler: p.Reconciler,
		Key: p.Key, About: p.About, Logs: p.Logs, Mirror: p.Mirror,
	}
}

// Standing reads the operations by which pages say how servers and clusters do.
func (s *Site) Standing(ctx context.Context) (manage.FleetStatus, error) {
	return manage.LoadFleetStatus(ctx, s.Store)
}
