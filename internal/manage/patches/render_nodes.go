package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// RenderForNodes renders the machine configs of nodes after a change, without saving it. Each keeps the install settings of the
// node's running config. The results contain secrets.
func (ls *Layers) RenderForNodes(ctx context.Context, c Change, nodes []fleet.Server, running [][]byte) ([][]byte, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	t, err := ls.trialForChange(ctx, snap, c)
	if err != nil {
		return nil, err
	}

	wanted := make([][]byte, len(nodes))
	for i, outcome := range ls.Renderer.renderAll(ctx, t.after, serverPointers(nodes)) {
		if err = outcome.err; err == nil {
			wanted[i], err = diff.PreserveInstall(running[i], outcome.YAML, outcome.Input.Variables["hostname"])
		}
		if err != nil {
			return nil, t.redactErrorAll(err)
		}
	}
	return wanted, nil
}
