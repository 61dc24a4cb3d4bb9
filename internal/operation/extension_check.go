package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CheckExtensions refuses own extensions that a server could not get or run with a Talos version. It builds and changes nothing.
// boot is nil before an install; the records then stand in for the node.
func (r *Runner) CheckExtensions(ctx context.Context, s fleet.Server, boot *talos.BootInfo, talosVersion string, all []fleet.Extension) error {
	if len(all) == 0 {
		return nil
	}
	if boot == nil || !s.IsNode() { // an upgrade checks this itself, unless it is part of a roll-out
		if err := r.CheckExtensionsProven(ctx, s, all); err != nil {
			return err
		}
	}
	if err := r.CheckExtensionVersions(ctx, s, talosVersion, all); err != nil {
		return err
	}
	arch := ArchitectureOf(s, boot)
	var packed int64
	for _, e := range all {
		size, ok := e.Sizes[arch]
		if !ok {
			return r.extensionError(ctx, s, e, "reinstall it with a binary for "+string(arch), "extension %s has no files for %s, the architecture of server %s", e.Name, arch, s.Name)
		}
		packed += size
	}

	config, nextConfig, err := r.configsForInstaller(ctx, s, boot, talosVersion)
	if err != nil {
		return err
	}
	if err := r.checkUnsigned(ctx, s, boot, config, all[0]); err != nil {
		return err
	}
	if err := r.checkNoConfigExtensions(ctx, s, talosVersion, config, all[0]); err != nil {
		return err
	}
	if err := r.checkServiceConfigs(ctx, s, nextConfig, all); err != nil {
		return err
	}
	if boot != nil {
		talosVersion = boot.Tag // the running Talos receives the installer
	}
	if err := r.checkRegistryReachable(s, talosVersion, config); err != nil {
		return err
	}

	room, err := r.roomOf(ctx, s, boot)
	if err != nil {
		return err
	}
	return r.checkRoom(ctx, s, all, room, imageSize{"its custom extensions are", packed, packed})
}

// ArchitectureOf returns the architecture that a node reports, or else the server's. boot may be nil.
func ArchitectureOf(s fleet.Server, boot *talos.BootInfo) fleet.Architecture {
	if boot != nil && boot.Arch != "" {
		return fleet.Architecture(boot.Arch)
	}
	return cmp.Or(s.Architecture, fleet.AMD64)
}

// CheckExtensionVersions refuses extensions that do not fit a Talos version. Talos itself never compares the versions.
func (r *Runner) CheckExtensionVersions(ctx context.Context, s fleet.Server, talosVersion string, all []fleet.Extension) error {
	for _, e := range all {
		if why := e.TalosConflict(talosVersion); why != "" {
			return r.extensionError(ctx, s, e, "choose a compatible Talos version. Or add "+talosVersion+" to the version range in its manifest.yaml, and reinstall it",
				"%s cannot run Talos %s with extension %s %s, which %s", s.Name, talosVersion, e.Name, e.Version, why)
		}
	}
	return nil
}

// ClusterExtensions returns the own extensions that any node of a cluster should run.
func (r *Runner) ClusterExtensions(ctx context.Context, clusterID string) (all []fleet.Extension, err error) {
	uses, err := r.Store.ExtensionUses(ctx)
	if err != nil || len(uses) == 0 {
		return nil, err
	}
	nodes, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: clusterID, States: fleet.NodeStates, IncludeMissing: true})
	for _, s := range nodes {
		for _, e := range fleet.ExtensionsOf(s, uses) {
			if !slices.ContainsFunc(all, func(known fleet.Extension) bool { return known.Digest == e.Digest }) {
				all = append(all, e)
			}
		}
	}
	return all, err
}

// extensionError returns a refusal because of e. Its hint is remedy and, if the settings have the extension, the command that removes it.
func (r *Runner) extensionError(ctx context.Context, s fleet.Server, e fleet.Extension, remedy, format string, args ...any) error {
	refused := fleet.Errorf(fleet.Refused, format, args...).WithCause(fleet.Cause{Code: fleet.CodeImage})
	switch remove, inSettings, err := r.removeExtensionCommand(ctx, s, e); {
	case err != nil:
		return err
	case inSettings:
		return refused.WithHint("%s. Or remove it: %s", remedy, remove)
	}
	return refused.WithHint("%s", remedy)
}

// removeExtensionCommand returns the command that removes e from the settings of s or of its cluster.
func (r *Runner) removeExtensionCommand(ctx context.Context, s fleet.Server, e fleet.Extension) (remove fleet.Remedy, inSettings bool, err error) {
	uses, err := r.Store.ExtensionUses(ctx)
	isUsedBy := func(ownerID string) bool {
		return slices.ContainsFunc(uses, func(u fleet.ExtensionUse) bool { return u.OwnerID == ownerID && u.Extension.Digest == e.Digest })
	}
	switch {
	case isUsedBy(s.ID):
		return fleet.Command("extension remove --server", s.Ref(), e.Name), true, err
	case isUsedBy(s.Assignment.ClusterID):
		c, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
		return fleet.Command("extension remove --cluster", c.Name, e.Name), true, err
	}
	return remove, false, err
}

// configsForInstaller returns the machine config with which the server fetches and runs an installer, and the config of its next boot.
func (r *Runner) configsForInstaller(ctx context.Context, s fleet.Server, boot *talos.BootInfo, talosVersion string) (running, next []byte, err error) {
	if boot != nil {
		return r.MachineConfigs(ctx, s)
	}
	s.TalosVersion = talosVersion
	rendered, err := r.Renderer.MachineConfig(ctx, s)
	return rendered.YAML, rendered.YAML, err
}

// checkUnsigned refuses a server that needs a signed image. An added extension breaks the signatures: the firmware would start
// nothing, and the TPM would keep the disks locked.
func (r *Runner) checkUnsigned(ctx context.Context, s fleet.Server, boot *talos.BootInfo, config []byte, e fleet.Extension) error {
	tpm, err := machineconfig.HasTPMKey(config)
	why := ""
	switch {
	case err != nil:
		return err
	case boot != nil && boot.SecureBoot, boot == nil && s.Facts.SecureBoot:
		why = "it uses Secure Boot"
	case tpm:
		why = "it has disk keys in its TPM"
	case boot != nil && boot.HasPCRKey:
		why = "its image is signed for the TPM"
	default:
		return nil
	}

	const build = "build an installer with the Talos imager and your own keys, and pass it to `server upgrade` with --image"
	refused := fleet.Errorf(fleet.Refused, "%s cannot get extension %s: %s, and adding an extension would break the Image Factory's signature", s.Name, e.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeImage})
	switch remove, inSettings, err := r.removeExtensionCommand(ctx, s, e); {
	case err != nil:
		return err
	case inSettings: // the manager would add it to that installer, too
		return refused.WithHint("remove it first: %s. Then %s", remove, build)
	}
	return refused.WithHint("%s", build)
}

// checkNoConfigExtensions refuses machine.install.extensions. The installer of Talos before 1.10 appends them to the initramfs with
// a new extensions.yaml, which replaces ours (talos pkg/imager/extensions). Later installers ignore the field.
func (r *Runner) checkNoConfigExtensions(ctx context.Context, s fleet.Server, talosVersion string, config []byte, e fleet.Extension) error {
	if !fleet.IsNewerMinor("v1.10.0", talosVersion) {
		return nil
	}
	if has, err := machineconfig.HasInstallExtensions(config); err != nil || !has {
		return err
	}
	return r.extensionError(ctx, s, e, "move them from its patches into its schematic, as `patch migrate` lists them, and apply the machine config",
		"the installer of Talos %s would drop extension %s, because the machine config of %s has machine.install.extensions", talosVersion, e.Name, s.Name)
}

// room is the space that a server has for an image.
type room struct {
	memory int64 // in bytes; 0 if unknown
	boot   fleet.Partition
}

const (
	// defaultBootPartition is the size of BOOT before Talos 1.11. It stands in if a server does not report its partition.
	defaultBootPartition = 1000 << 20
	// grubEFIPartition is too small for a Talos. A node with GRUB reports it if it was started from a UKI on the network or an ISO.
	grubEFIPartition = 100 << 20
)

func (r *Runner) roomOf(ctx context.Context, s fleet.Server, boot *talos.BootInfo) (room, error) {
	found := room{memory: s.Facts.MemoryBytes}
	if boot != nil {
		err := r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
			if found.memory, err = node.MemoryBytes(ctx); err == nil {
				found.boot, err = node.BootPartition(ctx, boot.BootedWithUKI)
			}
			return err
		})
		if err != nil {
			return found, err
		}
	}
	if found.boot.SizeBytes <= grubEFIPartition {
		found.boot = fleet.Partition{Label: "BOOT", SizeBytes: defaultBootPartition}
	}
	return found, nil
}

// imageSize is the size of an installer, or a lower bound of it, in bytes.
type imageSize struct {
	subject     string // for messages: "its installer is"
	total, boot int64  // as a whole, and on the boot partition
}

// checkRoom refuses an image that does not fit. Talos keeps an installer twice, packed and unpacked, in a tmpfs that may take
// half of the memory. The boot partition holds the previous system beside the new one.
func (r *Runner) checkRoom(ctx context.Context, s fleet.Server, all []fleet.Extension, room room, size imageSize) error {
	problem := ""
	switch {
	case room.memory > 0 && size.total > room.memory/4:
		problem = fmt.Sprintf("%s %d MB, and its %d MB of memory allow %d MB", size.subject, size.total/1e6, room.memory/1e6, room.memory/4/1e6)
	case size.boot > room.boot.SizeBytes/2:
		problem = fmt.Sprintf("%s %d MB, and its %s partition of %d MB must hold two systems of that size", size.subject, size.boot/1e6, room.boot.Label, room.boot.SizeBytes/1e6)
	default:
		return nil
	}
	arch := ArchitectureOf(s, nil)
	largest := slices.MaxFunc(all, func(a, b fleet.Extension) int { return cmp.Compare(a.Sizes[arch], b.Sizes[arch]) })
	return r.extensionError(ctx, s, largest, "make it smaller, or run the binary in a pod", "extension %s is too large for %s: %s", largest.Name, s.Name, problem)
}
