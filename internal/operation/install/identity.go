package install

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// ensureUsableUUID refuses a machine whose UUID is unusable or, if the options allow it, gives it a new one. META then overrides
// the board's UUID for ${uuid}, the system information and nodeID disk keys. The UUID is generated once per server and reused by
// later installs, so encrypted disks still open after a board swap. Source: talos controllers/hardware/system.go,
// platform/metal/url.
func (o *Operations) ensureUsableUUID(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	options, err := installOptions(run)
	if err != nil {
		return err
	}
	delivery, err := o.deliveryMethod(run)
	if err == nil {
		err = o.checkDelivery(s, delivery) // only now known for a manually added server
	}

	if err != nil {
		return err
	}
	if s.UUIDOverride != "" {
		run.Log(ctx, "META sets UUID %s in place of the mainboard's %q", s.UUIDOverride, s.Facts.UUID)
	}

	problem := o.checkUUID(ctx, s)
	if fleet.KindOf(problem) != fleet.Refused || !options.OverrideUUID || s.UUIDOverride != "" {
		return problem
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	if boot.MaintenanceFingerprint != "" {
		return fleet.Errorf(fleet.Refused, "%w", problem).
			WithCause(fleet.Cause{Code: fleet.CodeUUID}).
			WithHint("META cannot be written in maintenance mode: boot the server's rescue system and install from there, or boot an image whose schematic has key 0xf in `customization.meta`")
	}

	uuid := newUUID()
	if err := o.Store.SetUUIDOverride(ctx, s.ID, uuid); err != nil {
		return err
	}
	run.Warn(ctx, "%v: META overrides it with UUID %s, in this and all later installs", problem, uuid)
	return o.Audit(ctx, run.Operation().Actor, "server.override-uuid", "server", s.ID, fmt.Sprintf("META overrides the UUID of %s with %s: %v", s.Name, uuid, problem))
}

// checkUUID refuses a UUID that is unusable or that another server also has.
func (o *Operations) checkUUID(ctx context.Context, s fleet.Server) error {
	if err := fleet.CheckUUID(s.Ref(), s.NodeUUID()); err != nil {
		return err
	}
	return o.checkUUIDUnique(ctx, s)
}

func (o *Operations) checkUUIDUnique(ctx context.Context, s fleet.Server) error {
	same, err := o.Store.ServersByUUID(rights.Unscoped(ctx), s.NodeUUID())
	if err != nil {
		return err
	}
	for _, other := range same {
		if other.ID == s.ID || !other.MissingAt.IsZero() {
			continue
		}
		if !rights.ScopeOf(ctx).Contains(other.Assignment.ClusterID) {
			return fleet.Errorf(fleet.Refused, "server %s and a server outside your clusters have the same SMBIOS UUID %s: one could receive the other's config", s.Name, s.NodeUUID()).
				WithCause(fleet.Cause{Code: fleet.CodeUUID}).
				WithHint("ask the provider to give %s a unique UUID, or run %s to store a permanent random one in META",
					s.Name, fleet.Command("server install", s.Ref(), "--override-uuid"))
		}
		return fleet.Errorf(fleet.Refused, "servers %s and %s have the same SMBIOS UUID %s: one could receive the other's config", s.Name, other.Name, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeUUID, Servers: []string{other.Name}}).
			WithHint("if %s has a new mainboard, %s reads its UUID again. Otherwise ask the provider to give %s a unique UUID, or run %s to store a permanent random one in META",
				other.Name, fleet.Command("server rescue", other.Ref()), s.Name, fleet.Command("server install", s.Ref(), "--override-uuid"))
	}
	return nil
}

// newUUID returns a random UUID from which Talos can derive a disk key.
func newUUID() string {
	for {
		if id := uuid.NewString(); fleet.CheckUUID("", id) == nil {
			return id
		}
	}
}

// warnIfBoardChanged warns that disks encrypted by Talos will not open with a new mainboard's UUID.
func (o *Operations) warnIfBoardChanged(ctx context.Context, run *workflow.Run, s fleet.Server, facts fleet.Facts) {
	if s.LastNodeUUID == "" || s.UUIDOverride != "" || facts.UUID == s.LastNodeUUID {
		return
	}
	run.Warn(ctx, "Talos last ran here with UUID %s, but the mainboard now has %s. Disks encrypted with nodeID only unlock with the old one. To restore it in META: talos-manager server recover-uuid %s", s.LastNodeUUID, facts.UUID, s.Ref())
}
