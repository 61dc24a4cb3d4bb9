package talos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos has two ways to upgrade itself. Since 1.13, LifecycleService installs while everything keeps running, and the caller
// reboots. The older MachineService.Upgrade, available until 1.18, does everything: it cordons, drains, stops the workloads,
// installs and reboots.

// systemContainerd is Talos' own containerd. The containerd of the pods is stopped while an installer runs.
var systemContainerd = &common.ContainerdInstance{Driver: common.ContainerDriver_CONTAINERD, Namespace: common.ContainerdNamespace_NS_SYSTEM}

// PullInstaller pulls an installer image and returns the name to pass to Install. It blocks until the download is complete.
func (n *Node) PullInstaller(ctx context.Context, image string) (name string, err error) {
	return n.pullImage(ctx, "fetch the installer", systemContainerd, image)
}

// pullImage pulls an image into one of the node's two containerd instances.
func (n *Node) pullImage(ctx context.Context, action string, containerd *common.ContainerdInstance, image string) (name string, err error) {
	stream, err := n.c.ImageClient.Pull(ctx, &machine.ImageServicePullRequest{Containerd: containerd, ImageRef: image})
	for err == nil {
		var resp *machine.ImageServicePullResponse
		if resp, err = stream.Recv(); err == nil && resp.GetName() != "" {
			name = resp.GetName()
		}
	}
	switch {
	case status.Code(findStatusError(err)) == codes.Unimplemented: // before 1.13
		//lint:ignore SA1019 they have no other
		return image, n.wrapError(action, n.c.ImagePull(ctx, containerd.GetNamespace(), image))
	case !errors.Is(err, io.EOF):
		return "", n.wrapError(action, err)
	case name == "":
		return "", n.wrapError(action, errors.New("the node did not report the image name"))
	}
	return name, nil
}

var errInstalling = errors.New("another installer is running")

// InstallError reports that the installer failed.
type InstallError struct {
	ExitCode int32  // 0: it could not be run
	LastLine string // of its output
}

func (e *InstallError) Error() string {
	text := fmt.Sprintf("the installer exited with code %d", e.ExitCode)
	if e.ExitCode == 0 {
		text = "the installer could not be run"
	}
	if reason := exitCodeMeanings[e.ExitCode]; reason != "" {
		text += " (" + reason + ")"
	}
	if e.LastLine != "" {
		text += ": " + e.LastLine
	}
	return text
}

// WroteNothing reports whether the disk is unchanged: the installer refused before it began, or the node no longer has its image.
func (e *InstallError) WroteNothing() bool {
	return e.ExitCode >= 2 && e.ExitCode <= 5 || e.ExitCode == 0 && strings.Contains(e.LastLine, "not found in containerd store")
}

// exitCodeMeanings explains the installer's exit codes since 1.14; older installers always exit with 1. Source: talos
// pkg/machinery/constants.
var exitCodeMeanings = map[int32]string{
	2: "invalid machine config or arguments", 3: "unsupported operation", 4: "incompatible Talos version or firmware", 5: "missing dependency",
	6: "I/O error", 7: "installation failed",
}

// Install makes a node with Talos 1.13 or later install another Talos beside the running one, for its next boot. onOutput
// receives the installer's output. The installer keeps running if the call ends, so the outcome is unknown unless the error is
// an InstallError, fleet.Refused, or says that another installer is running.
//
// Never call it twice in one boot: the second installer would overwrite the running Talos.
func (n *Node) Install(ctx context.Context, image string, onOutput func(line string)) error {
	const action = "install Talos"
	lastLine, finished := "", false
	stream, err := n.c.LifecycleClient.Upgrade(ctx, &machine.LifecycleServiceUpgradeRequest{Containerd: systemContainerd, Source: &machine.InstallArtifactsSource{ImageName: image}})
	for err == nil {
		var resp *machine.LifecycleServiceUpgradeResponse
		if resp, err = stream.Recv(); err != nil {
			break
		}
		switch p := resp.GetProgress().GetResponse().(type) {
		case *machine.LifecycleServiceInstallProgress_Message:
			if line := strings.TrimSpace(p.Message); line != "" {
				lastLine = line
				onOutput(line)
			}
		case *machine.LifecycleServiceInstallProgress_ExitCode:
			if finished = true; p.ExitCode != 0 { // the stream itself ends without an error
				return &InstallError{p.ExitCode, lastLine}
			}
		}
	}

	switch {
	case finished:
		return nil
	case isInstallInProgressError(err):
		return fleet.Errorf(fleet.Unavailable, "%w", &callError{action, n.Address, errInstalling})
	case errors.Is(err, io.EOF):
		return n.wrapError(action, errors.New("the installer did not report a result"))
	case status.Code(findStatusError(err)) == codes.Internal && strings.Contains(err.Error(), "upgrade failed: "):
		_, reason, _ := strings.Cut(err.Error(), "upgrade failed: ")
		return &InstallError{LastLine: reason}
	}
	return n.wrapError(action, err)
}

// IsInstalling reports whether an installer is running on the node. It sends a request without an image: Talos checks for a
// running installer first, and then rejects the request. Source: talos internal/app/lifecycle/lifecycle.go.
func (n *Node) IsInstalling(ctx context.Context) (bool, error) {
	stream, err := n.c.LifecycleClient.Upgrade(ctx, &machine.LifecycleServiceUpgradeRequest{Containerd: systemContainerd, Source: &machine.InstallArtifactsSource{}})
	if err == nil {
		_, err = stream.Recv()
	}
	switch {
	case isInstallInProgressError(err):
		return true, nil
	case status.Code(findStatusError(err)) == codes.InvalidArgument:
		return false, nil
	}
	return false, n.wrapError("check for an installer", err)
}

func isInstallInProgressError(err error) bool {
	return status.Code(findStatusError(err)) == codes.FailedPrecondition && strings.Contains(err.Error(), "already in progress")
}

// Upgrade makes a node install another Talos and reboot into it. It returns once the node has pulled the installer; the rest
// takes minutes and always ends with a reboot. force skips Talos' own etcd check. powerCycle reboots through the firmware.
func (n *Node) Upgrade(ctx context.Context, image string, force, powerCycle bool) error {
	version, err := n.Version(ctx)
	if err != nil {
		return err
	}
	mode := machine.UpgradeRequest_DEFAULT
	if powerCycle {
		mode = machine.UpgradeRequest_POWERCYCLE
	}
	//lint:ignore SA1019 nodes before Talos 1.13 have no other
	_, err = n.c.UpgradeWithOptions(ctx, client.WithUpgradeImage(image), client.WithUpgradeForce(force), client.WithUpgradeRebootMode(mode),
		client.WithUpgradePreserve(wipesEphemeralByDefault(version.Tag)))
	if text := fmt.Sprint(err); strings.Contains(text, "error validating") { // a refusal, but without a gRPC code
		return fleet.Errorf(fleet.Refused, "%w", &callError{"upgrade", n.Address, err})
	}
	return n.wrapError("upgrade", err)
}

// wipesEphemeralByDefault reports whether an upgrade deletes EPHEMERAL unless asked to preserve it, as before Talos 1.8.
func wipesEphemeralByDefault(version string) bool {
	return fleet.IsNewerMinor("v1.8", version)
}

// RebootCold is like Reboot, but goes through the firmware and the boot loader, which Talos normally skips.
func (n *Node) RebootCold(ctx context.Context) error {
	return n.wrapError("restart", n.c.Reboot(ctx, client.WithRebootMode(machine.RebootRequest_POWERCYCLE)))
}

// Rollback makes the node boot its previous Talos. If there is none on its disk, the error is fleet.NotFound and nothing has changed.
func (n *Node) Rollback(ctx context.Context) error {
	err := n.c.Rollback(ctx)
	switch text := fmt.Sprint(err); {
	case strings.Contains(text, "previous UKI not found"), strings.Contains(text, "label does not exist"): // the messages of systemd-boot and GRUB
		return fleet.Errorf(fleet.NotFound, "%w", &callError{"rollback", n.Address, err})
	case IsRejectedByNode(err):
		return fleet.Errorf(fleet.Refused, "%w", &callError{"rollback", n.Address, err})
	}
	return n.wrapError("rollback", err)
}
