// Package records renders servers, clusters, configs, accounts and events on any page, and provides the forms that several pages
// share. The areas build on its Site, which holds the use cases that pages call.
package records

import (
	"context"
	"log/slog"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// Deps holds the dependencies of the pages.
type Deps struct {
	*core.Core
	Version      string // version of this program
	RestoreTests *restoretest.Runner
	Access       *access.Access
	RescueKey    ssh.Signer // for rescue systems; only the public key is shown
	Log          *slog.Logger
	Settings     AppSettings      // for the settings page
	Audit        *audit.Forwarder // may be nil
	Logs         *logs.Receiver   // receives node logs; nil if disabled
	Mirror       *mirror.Mirror   // registry mirror; nil if disabled
}

// Site is the base that each area's own Site embeds.
type Site struct {
	*page.Site
	*core.Core
	Rollouts  *rollout.Controller
	RescueKey ssh.Signer
	Settings  AppSettings
	Audit     *audit.Forwarder
	Logs      *logs.Receiver
	Mirror    *mirror.Mirror

	releases releaseCache
}

func New(deps Deps) *Site {
	frame := page.New(page.Deps{
		Version: deps.Version, Access: deps.Access, Store: deps.Manager.Store, Log: deps.Log,
		LoadFleetCauses: func(ctx context.Context) ([]condition.Cause, error) {
			return manage.LoadCauses(ctx, deps.Manager.Store, "")
		},
		CheckMayContinue: deps.Operations.CheckMayContinue,
	})
	return &Site{
		Site: frame, Core: deps.Core, Rollouts: rollout.New(deps.Operations),
		RescueKey: deps.RescueKey, Settings: deps.Settings, Audit: deps.Audit, Logs: deps.Logs, Mirror: deps.Mirror,
	}
}

// LoadStanding reads the operations from which pages derive the status of servers and clusters.
func (s *Site) LoadStanding(ctx context.Context) (manage.FleetStatus, error) {
	return manage.LoadFleetStatus(ctx, s.Store)
}
