package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
)

// hiddenLabel returns the label that hides a partition of an earlier Talos from the new one.
func hiddenLabel(label string) string { return label + ".old" }

// PlanBootOrder returns the UEFI boot order to set, or nil if nothing must change. With networkFirst, network entries come
// first, because Hetzner's machines reach the rescue system only that way. Entries on the chosen disk follow, then entries
// without a partition. Entries for other or missing disks are left out of the order, but not deleted.
func PlanBootOrder(u fleet.UEFI, chosen fleet.Disk, networkFirst bool) []string {
	var network, ours, rest []string
	for _, number := range u.Order {
		e, ok := u.Entry(number)
		onChosenDisk := slices.ContainsFunc(chosen.Partitions, func(p fleet.Partition) bool { return p.UUID == e.PartUUID && e.PartUUID != "" })
		switch {
		case !ok:
		case e.Network && networkFirst:
			network = append(network, number)
		case onChosenDisk:
			ours = append(ours, number)
		case e.PartUUID == "":
			rest = append(rest, number)
		}
	}

	if len(network) == 0 && networkFirst { // it was removed from the order
		for _, e := range u.Entries {
			if e.Network && e.Active {
				network = append(network, e.Number)
			}
		}
	}

	order := slices.Concat(network, ours, rest)
	if len(order) == 0 || slices.EqualFunc(order, u.Order, strings.EqualFold) && u.Next == "" {
		return nil
	}
	return order
}

// ReleaseDisk stops everything that uses a disk (arrays, volumes, swap, mounts) and returns what it stopped. This is reversible
// until the disk is written. The error is fleet.Refused if something cannot be stopped.
func (s *Session) ReleaseDisk(ctx context.Context, d fleet.Disk) ([]string, error) {
	out, err := s.runScript(ctx, "release-disk.sh", "/dev/"+d.Name)
	exit := &ExitError{}
	if errors.As(err, &exit) && exit.Code == exitDiskInUse {
		return nil, fleet.Errorf(fleet.Refused, "%w: nothing was written", err).
			WithCause(fleet.Cause{Code: fleet.CodeDiskHeld}).
			WithHint("log in to the rescue system, stop whatever uses the disk (lsblk shows it), then retry the operation")
	}
	if errors.As(err, &exit) && exit.Code == exitNoDisk {
		return nil, fleet.Errorf(fleet.Refused, "%w", err).WithCause(fleet.Cause{Code: fleet.CodeNoDisk}).WithHint("disk names change between boots: retry the operation")
	}
	return slices.Collect(nonEmptyLines(out)), err
}

func nonEmptyLines(text string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); line != "" && !yield(line) {
				return
			}
		}
	}
}

// HideBootConflict hides another system's boot loaders or Talos partition in place, which can be undone by hand. It locates the
// partition in facts. It returns what it did, or "" if nothing was left to do.
func (s *Session) HideBootConflict(ctx context.Context, facts fleet.Facts, conflict verdict.BootConflict) (string, error) {
	for _, d := range facts.Disks {
		for _, p := range d.Partitions {
			switch {
			case p.UUID != conflict.PartitionUUID || p.UUID == "" || d.ID() != conflict.Disk:
				continue
			case conflict.Label == "":
				out, err := s.runScript(ctx, "disarm-loaders.sh", "/dev/"+p.Name)
				if err != nil {
					return "", fmt.Errorf("%s: %w", conflict.Text, err)
				}
				return strings.TrimSpace(out), nil
			case p.Label != conflict.Label:
				return "", nil // already hidden
			}
			if _, err := s.runScript(ctx, "disarm-talos.sh", "/dev/"+d.Name, fmt.Sprint(p.Number), hiddenLabel(p.Label)); err != nil {
				return "", fmt.Errorf("%s: %w", conflict.Text, err)
			}
			return "renamed to " + hiddenLabel(p.Label), nil
		}
	}
	return "", nil // the disk is gone
}

// SetBootOrder sets the order of the firmware's boot entries.
func (s *Session) SetBootOrder(ctx context.Context, order []string) error {
	if _, err := s.runScript(ctx, "boot-order.sh", strings.Join(order, ",")); err != nil {
		return fmt.Errorf("set the boot order %s: %w", strings.Join(order, ","), err)
	}
	return nil
}
