package talosnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// installerRefPattern parses an installer image: factory.talos.dev/metal-installer/SCHEMATIC:v1.14.1 or, before 1.14,
// ghcr.io/siderolabs/installer:v1.13.9.
var installerRefPattern = regexp.MustCompile(`^(\S+)/(?:([a-z]+)-)?installer(?:-secureboot)?(?:/([0-9a-f]{64}))?:(v\d+\.\d+\.\d+\S*)$`)

// vanillaSchematicID is the schematic without customizations.
const vanillaSchematicID = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// systemContainerd is where legacy upgrades keep installers.
var systemContainerd = &common.ContainerdInstance{Driver: common.ContainerDriver_CONTAINERD, Namespace: common.ContainerdNamespace_NS_SYSTEM}

// pullInstaller returns the installer for a legacy upgrade. It pulls the image unless the node has it.
func (n *node) pullInstaller(ctx context.Context, ref string) (installer, error) {
	content, err := n.api.server.PullContent(ctx, systemContainerd, ref)
	if err != nil {
		return installer{}, errors.New(status.Convert(err).Message())
	}
	return n.newInstaller(ref, content)
}

// newInstaller returns the installer in an image. Without content, the image is known by its name alone.
func (n *node) newInstaller(ref string, content *installerimage.Image) (installer, error) {
	if content == nil {
		image, err := n.resolveInstallerImage(ref)
		return installer{node: n, image: image, signed: strings.Contains(ref, "installer-secureboot/")}, err
	}
	image := content.System
	image.Platform = cmp.Or(image.Platform, n.bootInfo.Platform)
	return installer{node: n, image: image, signed: content.Signed}, content.Err
}

// resolveInstallerImage returns the system that the name of an installer image stands for.
func (n *node) resolveInstallerImage(ref string) (world.ImageSpec, error) {
	if strings.ContainsAny(ref, " \t") || ref == "" {
		return world.ImageSpec{}, fmt.Errorf("failed to parse image reference %q: invalid reference format", ref)
	}
	errNotFound := fmt.Errorf("failed to pull image %q: failed to resolve reference %q: %s: not found", ref, ref, ref)
	if !imageExists(ref) {
		return world.ImageSpec{}, errNotFound
	}

	m := installerRefPattern.FindStringSubmatch(ref)
	if m == nil {
		return world.ImageSpec{}, errNotFound
	}
	spec := world.ImageSpec{Version: m[4], Arch: n.bootInfo.Arch, Platform: m[2], Schematic: m[3]}
	if spec.Platform == "" {
		spec.Platform = n.bootInfo.Platform
	}

	if spec.Schematic == "" {
		spec.Schematic = vanillaSchematicID
	}
	if n.env.Schematic != nil {
		s, ok := n.env.Schematic(spec.Schematic)
		if !ok && spec.Schematic != vanillaSchematicID {
			return world.ImageSpec{}, errNotFound
		}
		spec.Extensions, spec.KernelArgs = s.Extensions, s.KernelArgs
	}

	return spec, nil
}

// imageExists reports whether a registry has an image. All exist except the tags nosuch and v9.9.9.
func imageExists(ref string) bool {
	return !strings.HasSuffix(ref, ":nosuch") && !strings.HasSuffix(ref, ":v9.9.9")
}

// Upgrade implements machine.MachineServiceServer. It runs the checks, then starts the sequence that installs and reboots.
func (ms *machineServer) Upgrade(ctx context.Context, in *machine.UpgradeRequest) (*machine.UpgradeResponse, error) {
	n := ms.node
	if _, err := n.pullInstaller(ctx, in.GetImage()); err != nil {
		return nil, fmt.Errorf("error validating installer image %q: %w", in.GetImage(), err)
	}
	skipEtcdCheck := in.GetForce() || in.GetPreserve() && minorVersion(n.bootInfo.Version) >= 12
	if n.isControlPlane() && !skipEtcdCheck {
		if err := ms.validateEtcdForUpgrade(ctx); err != nil {
			return nil, fmt.Errorf("error validating etcd for upgrade: %w", err)
		}
	}

	if in.GetStage() {
		value := in.GetImage()
		if err := n.setMeta(world.MetaStagedUpgradeImage, &value); err != nil {
			return nil, fmt.Errorf("error adding staged upgrade image ref tag: %w", err)
		}
	}

	id := ms.startAsActor(func(ctx context.Context) {
		if in.GetStage() {
			_ = n.sequencer.run(ctx, "stageUpgrade", false, func() []phase { return n.beginReboot(machine.RebootRequest_POWERCYCLE) })
			return
		}
		_ = n.sequencer.run(ctx, "upgrade", false, func() []phase { return n.beginLegacyUpgrade(in) })
	})
	return &machine.UpgradeResponse{Messages: []*machine.Upgrade{{Ack: "Upgrade request received", ActorId: id}}}, nil
}

// validateEtcdForUpgrade is Talos' check that etcd survives the reboot of one member.
func (ms *machineServer) validateEtcdForUpgrade(ctx context.Context) error {
	e, err := ms.waitForAnyEtcd(ctx, "upgrade")
	if err != nil {
		return err
	}
	ms.node.env.Clusters.withLock(func() {
		switch {
		case !e.ensureLeader():
			err = errNoLeader
		case len(e.members) == 2:
			err = fmt.Errorf("etcd member count(%d) is insufficient to maintain quorum if upgrade commences", len(e.members))
		}
		for _, m := range e.members {
			switch {
			case err != nil:
			case m.name == "":
				err = fmt.Errorf("etcd member %016x is not started, all members must be running to perform an upgrade", m.id)
			case !m.isUp():
				err = fmt.Errorf("etcd member %016x is not healthy; all members must be healthy to perform an upgrade: context deadline exceeded", m.id)
			}
		}
	})
	return err
}

// stagedUpgradePhases returns the install sequence for an upgrade that was staged before the reboot, or nil.
func (n *node) stagedUpgradePhases() []phase {
	ref := n.metaValue(world.MetaStagedUpgradeImage)
	if ref == "" {
		return nil
	}
	return []phase{
		singleTaskPhase("install", "install", func(ctx context.Context) error {
			if err := n.setMeta(world.MetaStagedUpgradeImage, nil); err != nil {
				return err
			}
			return n.runLegacyInstaller(ctx, ref)
		}),
		singleTaskPhase("meta", "reloadMeta", n.reloadMetaFromDisk),
		singleTaskPhase("saveMeta", "flushMeta", noopTask),
		singleTaskPhase("stopEverything", "stopAllServices", n.stopAllServices),
		singleTaskPhase("kexec", "kexecPrepare", n.briefDelayTask),
		singleTaskPhase("reboot", "reboot", n.haltTask(haltKexec)),
	}
}
