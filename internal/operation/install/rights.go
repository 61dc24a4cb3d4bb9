package install

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// checkMayOverwrite leaves an install to administrators if it may overwrite more than the stored disk policy allows: by its
// options, or by a yes that it got before somebody cancelled it.
func (o *Operations) checkMayOverwrite(ctx context.Context, op fleet.Operation, input []byte) error {
	var options Options
	if err := json.Unmarshal(input, &options); err != nil {
		return err
	}
	var state installState
	if op.State == fleet.Cancelled {
		var err error
		state, _, err = installStateKey.Read(ctx, o.Store, op.ID)
		if err != nil {
			return err
		}
	}

	widensPolicy := options.Wipe || options.DiskPolicy != "" && options.DiskPolicy != fleet.CleanOnly
	if widensPolicy || options.Confirmed != "" || state.ConfirmedQuestion != "" {
		return rights.Check(ctx, rights.Level{Role: rights.Administrator}, op.ClusterID)
	}
	return nil
}
