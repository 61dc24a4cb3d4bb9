package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RunsStandalone reports whether the server is known to run the config that keeps it out of its cluster during an install. It
// returns false for a worker whose own patches skip its registration, because that config looks the same.
func (r *Runner) RunsStandalone(ctx context.Context, s fleet.Server) bool {
	running, err := r.RunningConfig(ctx, s)
	if err != nil || !machineconfig.IsStandalone(running) {
		return false
	}
	rendered, err := r.Renderer.MachineConfig(ctx, s)
	return err == nil && !machineconfig.IsStandalone(rendered.YAML)
}

// FindUnjoinedInstall returns the ID of the server's last install if it has left the server standalone, and "" otherwise.
func (r *Runner) FindUnjoinedInstall(ctx context.Context, s fleet.Server) (string, error) {
	last, err := r.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Limit: 1})
	if err != nil || len(last) == 0 || last[0].State == fleet.Succeeded || !r.RunsStandalone(ctx, s) {
		return "", err
	}
	return last[0].ID, nil
}
