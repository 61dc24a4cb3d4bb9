package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// finishLegacyUpgrade ends an install of an earlier release, which upgraded a kept Talos after the node had joined. It waits for
// an upgrade that was requested, but starts none: the node may have pods and a vote.
func (o *Operations) finishLegacyUpgrade(ctx context.Context, run *workflow.Run) error {
	n, err := o.readNewNode(ctx, run)
	if err != nil {
		return err
	}
	s := n.server
	shutdown, err := operation.ShutdownKey.Get(run)
	if err != nil {
		return err
	}
	rebooted := shutdown.BootID != "" && n.boot.BootID != shutdown.BootID
	if !rebooted && o.Now().Before(shutdown.RequestedAt.Add(o.Paced(upgradeStartDelay))) {
		return o.bootPause(run, s)
	}

	if !s.IsNode() {
		if err := o.SetServerState(ctx, s, fleet.Configured); err != nil {
			return err
		}
	}
	if finalState(run) == fleet.Ready { // otherwise a person has skipped that wait
		if err := o.WaitForReadyQuietly(ctx, run, s, o.NotReadyReason); err != nil {
			return err
		}
	}
	if !n.state.hasBooted(n.boot, installer.Spec{Base: n.state.LegacyInstaller}, rebooted) {
		run.Warn(ctx, "%s has joined with Talos %s from its disk. To upgrade it: %s", s.Name, n.boot.Tag, fleet.Command("server upgrade", s.Ref(), "--talos-version", n.state.TalosVersion))
	}
	return o.Store.SetNodeVersions(ctx, s.ID, n.boot.Tag, s.KubernetesVersion)
}
