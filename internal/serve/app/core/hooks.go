package core

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/addons"
	"github.com/talos-manager/talos-manager/internal/operation/reconcile"
	"github.com/talos-manager/talos-manager/internal/remote/notify"
)

// hooks implements manage.Hooks. The embedded operations provide most methods.
type hooks struct {
	*operation.Runner
	*addons.Applier
	reconciler *reconcile.Reconciler
	sender     *notify.Sender
}

func (h hooks) SyncAccount(ctx context.Context, accountID string) error {
	_, err := h.reconciler.Sync(ctx, accountID)
	return err
}

func (h hooks) ProbeNewlyAssigned(ctx context.Context, s fleet.Server) fleet.Server {
	return h.reconciler.ProbeNewlyAssigned(ctx, s)
}

func (h hooks) RunsConfiguredTalos(ctx context.Context, s fleet.Server) fleet.ProbeResult {
	return operation.RunsConfiguredTalos(ctx, h.Runner, s)
}

func (h hooks) Workloads() cloudproject.Workloads { return operation.Workloads{Runner: h.Runner} }

func (h hooks) SendTestMessage(ctx context.Context, n fleet.Notifier) error {
	return h.sender.Send(ctx, n, notify.Message{Test: true})
}
