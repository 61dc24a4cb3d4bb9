package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Wanted makes the machine configs that the records would have for nodes after a change, which is written nowhere. What means nothing to
// them is as in what they run now. They hold secrets.
func (ls *Layers) Wanted(ctx context.Context, c Change, nodes []fleet.Server, running [][]byte) ([][]byte, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return nil, err
	}
	t, err := ls.tryChange(ctx, now, c)
	if err != nil {
		return nil, err
	}

	wanted := make([][]byte, len(nodes))
	for i, made := range ls.Renderer.renderAll(ctx, t.after, pointers(nodes)) {
		if err = made.err; err == nil {
			wanted[i], err = diff.PreserveInstall(running[i], made.YAML, made.Input.Variables["hostname"])
		}
		if err != nil {
			return nil, t.hideAll(err)
		}
	}
	return wanted, nil
}
