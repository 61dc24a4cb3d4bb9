package talosnode

import (
	"context"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// An upgrade sets META key 0x6 to the previous system. The key is removed when the node is first running and ready. Until then
// any fatal failure boots the previous system again. A hung kernel is not such a failure, so nothing reverts it.

// enforceRequirements is the boot task that fails if this Talos version does not work on the machine.
func (n *node) enforceRequirements(ctx context.Context) error {
	if n.machine.CurrentFaults().TalosFailsVersion == n.bootInfo.Version {
		return errors.New("kernel parameter not set")
	}
	return n.briefDelayTask(ctx)
}

// reloadMetaFromDisk reloads META after an installer has written it.
func (n *node) reloadMetaFromDisk(context.Context) error {
	d := n.installDisk()
	if d == nil {
		return world.ErrNoTalos
	}
	values, err := world.ReadMeta(d)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.meta = values
	return nil
}

// dropUpgradeFallback removes the fallback entry. It acts once per boot, so the entry of an upgrade that awaits its reboot stays.
func (n *node) dropUpgradeFallback() {
	n.mu.Lock()
	_, pending := n.meta[world.MetaUpgrade]
	first := !n.fallbackDropped
	n.fallbackDropped = true
	n.mu.Unlock()
	if !first || !pending {
		return
	}
	if err := n.setMeta(world.MetaUpgrade, nil); err != nil {
		n.log("machined", "failed to remove the fallback entry: %v", err)
		return
	}
	n.schedulePublish()
}

// revertUpgrade switches back to the previous system. It reads META from the disk, so it also reverts an upgrade that awaits its reboot.
func (n *node) revertUpgrade() {
	d := n.installDisk()
	if d == nil {
		return
	}
	values, err := world.ReadMeta(d)
	previous, pending := values[world.MetaUpgrade]
	if err != nil || !pending {
		return
	}

	n.log("machined", "reverting failed upgrade, switching to %q", previous)
	if previous != "" {
		if err := world.RevertImage(d); err != nil {
			n.log("machined", "failed to revert bootloader: %v", err)
			return
		}
	}
	delete(values, world.MetaUpgrade)
	if err := world.WriteMeta(d, values); err != nil {
		n.log("machined", "failed to revert bootloader: %v", err)
	}
}

// Rollback implements machine.MachineServiceServer. It boots the other system without a drain.
func (ms *machineServer) Rollback(context.Context, *machine.RollbackRequest) (*machine.RollbackResponse, error) {
	n := ms.node
	d := n.installDisk()
	if d == nil {
		return nil, world.ErrNoTalos
	}
	if err := world.RevertImage(d); err != nil {
		return nil, err
	}
	n.spawn(func() { n.sequencer.reboot(n.ctx, machine.RebootRequest_DEFAULT, true) })
	return &machine.RollbackResponse{Messages: []*machine.Rollback{{}}}, nil
}
