package install

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// checkExtensions refuses own extensions that the server could not run, as far as the records and its last facts show.
func (o *Operations) checkExtensions(ctx context.Context, s fleet.Server) error {
	all, err := o.Store.ExtensionsOf(ctx, s)
	if err != nil || len(all) == 0 {
		return err
	}
	cfg, err := o.Renderer.CollectInput(ctx, s)
	if err != nil {
		return err
	}
	if err := checkInstallerVersion(s, cfg); err != nil { // a config's installer is the base, even if a disk image is written
		return err
	}
	return o.CheckExtensions(ctx, s, nil, cfg.Input.TalosVersion, all)
}

// planUpgrade stores whether the node starts standalone. It returns a pause if that changes the list of steps.
func (o *Operations) planUpgrade(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) error {
	stored, err := patches.StandaloneKey.Get(run)
	if err == nil && stored {
		err = o.waitForCertificateIssuer(ctx, s)
	}
	if err != nil {
		return err
	}
	needed, err := o.decideUpgrade(ctx, run, s, state)
	if err != nil || stored == needed {
		return err
	}
	if needed {
		err = patches.StandaloneKey.Set(ctx, run, true)
	} else {
		err = patches.StandaloneKey.Delete(ctx, run) // older releases take any value as true
	}
	if err != nil {
		return err
	}
	return workflow.Wait("the next steps", time.Millisecond)
}

// waitForCertificateIssuer has a standalone worker without discovery wait for an installed control plane. Its config names the
// only host that it asks for its certificate, and cannot be changed before it has one.
func (o *Operations) waitForCertificateIssuer(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role == fleet.ControlPlane {
		return nil
	}
	planes, err := o.Store.ControlPlanes(ctx, fleet.Cluster{ID: s.Assignment.ClusterID}, fleet.NodeStates...)
	if err != nil || len(planes) > 0 {
		return err
	}
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil || machineconfig.UsesDiscoveryService(rendered.YAML) {
		return err
	}
	return o.Wait("a control plane of "+rendered.Cluster.Name+" to be installed", 30*time.Second)
}

// decideUpgrade reports whether the node needs an upgrade before it joins. It refuses one that would fail, while the disk is
// unchanged and the machine has no config.
func (o *Operations) decideUpgrade(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) (bool, error) {
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return false, err
	}
	all, err := o.Store.ExtensionsOf(ctx, s)
	if err != nil || len(all) == 0 && !state.KeepsTalos {
		return false, err
	}

	expected := talos.BootInfo{}
	if boot.MaintenanceFingerprint != "" {
		if expected, err = o.queryMaintenanceBoot(ctx, s, boot.MaintenanceFingerprint); err != nil {
			return false, err
		}
		s.Facts.SecureBoot = expected.SecureBoot
	}
	if state.KeepsTalos {
		rendered, err := o.Renderer.MachineConfig(ctx, s)
		if err != nil {
			return false, err
		}
		if err := checkUpgradable(s, rendered, expected.Tag); err != nil {
			return false, err
		}
	}
	if err := o.checkExtensions(ctx, s); err != nil {
		return false, err
	}

	spec, err := o.chooseInstaller(ctx, s, state, expected)
	if err != nil || len(spec.Extensions) == 0 {
		return true, err
	}
	return true, o.PrebuildInstaller(ctx, run, s, spec)
}

// queryMaintenanceBoot returns the version and the secure boot state of a Talos in maintenance mode.
func (o *Operations) queryMaintenanceBoot(ctx context.Context, s fleet.Server, fingerprint string) (b talos.BootInfo, err error) {
	err = o.WithMaintenanceNode(ctx, s, fingerprint, func(ctx context.Context, node *talos.Node) (err error) {
		b, err = node.MaintenanceBootInfo(ctx)
		return err
	})
	return b, err
}

// checkUpgradable refuses an installed Talos that cannot join the cluster, or cannot reach the wanted version in one upgrade.
func checkUpgradable(s fleet.Server, rendered patches.ServerConfig, installed string) error {
	wanted, why := rendered.Input.TalosVersion, ""
	switch {
	case installed == "": // only Talos before 1.10 hides its version in maintenance mode
		if !fleet.IsNewerMinor(wanted, "v1.10.0") {
			return nil
		}
		installed, why = "older than v1.10", "upgrades cannot skip a minor version"
	case fleet.IsNewerMinor(installed, wanted):
		why = "nodes are never downgraded to an older minor version"
	case machineconfig.RuleLimitReason(rendered.YAML, installed) != "" && machineconfig.RuleLimitReason(rendered.YAML, wanted) == "":
		why = "it would hang at boot with this many firewall rules"
	case !fleet.IsNewerMinor(wanted, installed):
		return nil
	case len(machineconfig.UpgradeMinors(installed, wanted)) > 1:
		why = "upgrades cannot skip a minor version"
	case machineconfig.CheckVersions(installed, rendered.Input.KubernetesVersion) != nil:
		why = "it does not support Kubernetes " + rendered.Input.KubernetesVersion
	case s.Assignment.Role == fleet.ControlPlane && machineconfig.EtcdMinorFor(installed) != machineconfig.EtcdMinorFor(wanted):
		why = "its etcd is older than the cluster's"
	case machineconfig.IncompatibilityReason(rendered.YAML, wanted, installed) != "":
		why = "it rejects the machine config"
	default:
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has Talos %s on its disk, which cannot join cluster %s and be upgraded to %s: %s", s.Name, installed, rendered.Cluster.Name, wanted, why).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
		WithHint("no config was sent. Boot the server's rescue system with the manager's public key in it (%s prints it): an install from there overwrites the old Talos", fleet.Command("ssh-key show", ""))
}

// chooseInstaller returns the installer of the planned Talos version, with the schematic and the own extensions of the current
// settings. Its schematic lacks our talos.config argument, like that of any later upgrade.
func (o *Operations) chooseInstaller(ctx context.Context, s fleet.Server, state installState, b talos.BootInfo) (spec installer.Spec, err error) {
	spec.Architecture = operation.ArchitectureOf(s, &b)
	if spec.Extensions, err = o.Store.ExtensionsOf(ctx, s); err != nil {
		return spec, err
	}
	cfg, err := o.Renderer.CollectInput(ctx, s)
	if spec.Base = withSecureBoot(cfg.Config.InstallImage, b); err != nil || spec.Base != "" {
		return spec, err
	}

	schematic := fleet.VanillaSchematic
	switch plain := state.PlainImage && !state.KeepsTalos; {
	case cfg.Schematic.ID != "":
		if schematic, err = o.Factory.CreateSchematic(ctx, cfg.Schematic.YAML); err != nil {
			return spec, err
		}
	case plain && b.Schematic != "": // the disk image of the manager's settings keeps its official extensions
		schematic = b.Schematic
	case plain && len(b.Extensions) > 0:
		return spec, fleet.Errorf(fleet.Refused, "the image in %s is not from an Image Factory: upgrading %s would drop its extensions %s", imageEnvVar(s), s.Name, strings.Join(b.Extensions, ", ")).
			WithCause(fleet.Cause{Code: fleet.CodeImage}).
			WithHint("set a cluster schematic that includes them: %s", fleet.Command("cluster update", cfg.Cluster.Name, "--schematic", fleet.NamePlaceholder))
	}
	spec.Base = withSecureBoot(o.Factory.InstallerImage(schematic, fleet.NormalizeVersion(state.TalosVersion), cmp.Or(b.Platform, "metal")), b)
	return spec, nil
}

// withSecureBoot returns the signed variant of a factory's installer if the node uses secure boot.
func withSecureBoot(image string, b talos.BootInfo) string {
	if !b.SecureBoot {
		return image
	}
	return strings.Replace(image, "installer/", "installer-secureboot/", 1)
}

// hasBooted reports whether a node runs the planned version with the schematic and the own extensions of spec. An
// installer from outside the factory names no schematic, so only the reboot after the upgrade shows that the node has it.
func (state *installState) hasBooted(b talos.BootInfo, spec installer.Spec, rebooted bool) bool {
	schematic, _, _ := strings.Cut(path.Base(spec.Base), ":")
	switch {
	case !state.isPlannedVersion(b.Tag), !slices.Equal(b.OwnExtensions, fleet.ExtensionIDs(spec.Extensions)):
		return false
	case len(schematic) != len(fleet.VanillaSchematic):
		return rebooted
	case b.Schematic == "": // not a factory image
		return schematic == fleet.VanillaSchematic && len(b.Extensions) == 0
	}
	return b.Schematic == schematic
}
