package talosnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// installer is the process of an installer image. Only its exit code reports the result.
type installer struct {
	node       *node
	image      world.ImageSpec
	signed     bool         // for Secure Boot
	kernelArgs []string     // kernel arguments for GRUB, when the image's own are not used
	output     func(string) // receives each printed line
}

func (i *installer) printf(format string, args ...any) {
	i.output(time.Now().Format("2006/01/02 15:04:05 ") + fmt.Sprintf(format, args...) + "\n")
}

// run installs next to the default system and returns the exit code. If the node goes down midway, nothing has changed.
func (i *installer) run(ctx context.Context) int {
	i.printf("running Talos installer %s", i.image.Version)
	code, err := i.runPreflightChecks()
	if err == nil {
		i.printf("all pre-flight checks successful")
		if i.node.sleepOrErr(ctx, upgradeTime) != nil {
			return 137 // killed
		}
		if code = i.node.machine.CurrentFaults().InstallerExitCode; code != 0 {
			err = errors.New("failed to install bootloader: input/output error")
		} else if err = i.install(); err != nil {
			code = constants.ExitInstall
		}
	}

	if err != nil {
		i.printf("%v", err)
		if minorVersion(i.image.Version) < 14 { // specific exit codes exist since 1.14
			return constants.ExitUnknownError
		}
		return code
	}
	i.printf("installation of %s complete", i.image.Version)
	return 0
}

// runPreflightChecks validates the config by the installer version's rules, and checks the running version. On failure it also
// returns the exit code.
func (i *installer) runPreflightChecks() (int, error) {
	n := i.node
	if cfg := n.config(); cfg != nil && minorVersion(i.image.Version) == 14 { // the only version whose rules are linked
		if _, err := cfg.ValidateAsClient(validationMode{name: n.bootInfo.Platform}); err != nil {
			return constants.ExitInvalidInput, fmt.Errorf("machine configuration is invalid: %w", err)
		}
	}
	if field := i.unknownConfigField(); field != "" {
		return constants.ExitInvalidInput, fmt.Errorf("error loading machine configuration: unknown keys found during decoding: %s", field)
	}

	i.printf("running pre-flight checks")
	i.printf("host Talos version: %s", n.bootInfo.Version)
	host, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: n.bootInfo.Version})
	if err != nil {
		return constants.ExitEnvironment, err
	}
	next, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: i.image.Version})
	if err == nil && minorVersion(i.image.Version) <= 14 {
		err = next.UpgradeableFrom(host)
	}
	if err != nil {
		return constants.ExitEnvironment, fmt.Errorf("pre-flight checks failed: %w", err)
	}
	return 0, nil
}

// install writes the system and records the fallback in META. The node does not reread META by itself.
func (i *installer) install() error {
	d := i.node.installDisk()
	if d == nil {
		return world.ErrNoTalos
	}
	i.printf("installing Talos to /dev/%s", d.Name)
	i.image.Rejected = i.node.machine.CurrentFaults().SecureBoot && !i.signed
	previous, err := world.UpgradeImage(d, i.image, i.grubCmdline())
	if err != nil {
		return err
	}
	values, err := world.ReadMeta(d)
	if err != nil {
		return err
	}
	values[world.MetaUpgrade] = previous
	return world.WriteMeta(d, values)
}

// unknownConfigField returns a field of the running config that the installer does not know, or "". It simulates one such field, added
// in v1.12.9 and v1.13.4 (OOMConfig in the machinery of these releases).
func (i *installer) unknownConfigField() string {
	const field = "strictCgroupClassOrdering"
	cfg := i.node.config()
	if cfg == nil || !slices.Contains([]string{"v1.13.0", "v1.13.1", "v1.13.2", "v1.13.3"}, i.image.Version) {
		return ""
	}
	if text, err := cfg.Bytes(); err != nil || !strings.Contains(string(text), field+":") {
		return ""
	}
	return field
}

// grubCmdline returns the kernel command line for GRUB, or "" to use the image's own, as configs for Talos 1.12 and later request.
func (i *installer) grubCmdline() string {
	cfg := i.node.config()
	if cfg == nil || cfg.UnattendedInstallConfig() != nil || cfg.RawV1Alpha1() == nil || cfg.RawV1Alpha1().MachineConfig.MachineInstall == nil {
		return ""
	}
	if minorVersion(i.image.Version) >= 12 && cfg.Machine().Install().GrubUseUKICmdline() {
		return ""
	}
	source, ok := i.node.bootInfo.KernelArg(constants.KernelParamConfig)
	if !ok {
		source = constants.ConfigNone
	}
	plain := i.image
	plain.SealedCmdline = ""
	plain.KernelArgs = append([]string{constants.KernelParamConfig + "=" + source}, i.kernelArgs...)
	return plain.Cmdline()
}

// preservedKernelArgs returns the running kernel's arguments that LifecycleService passes on. It ignores the config's arguments.
func (n *node) preservedKernelArgs() (args []string) {
	for _, name := range []string{
		constants.KernelParamSideroLink, constants.KernelParamEventsSink, constants.KernelParamLoggingKernel, constants.KernelParamEquinixMetalEvents,
		constants.KernelParamAuditdDisabled, constants.KernelParamDashboardDisabled, constants.KernelParamNetIfnames,
		constants.KernelParamEnforceModuleSigVerify,
	} {
		if v, ok := n.bootInfo.KernelArg(name); ok {
			args = append(args, name+"="+v)
		}
	}
	return args
}

// runLegacyInstaller runs the installer during a legacy upgrade.
func (n *node) runLegacyInstaller(ctx context.Context, ref string) error {
	if minorVersion(n.bootInfo.Version) >= 13 { // OptionsFromUpgradeRequest has lost WithPull(false) in talos internal/pkg/install
		n.api.server.ForgetContent(systemContainerd, ref)
	}
	i, err := n.pullInstaller(ctx, ref)
	if err != nil {
		return err
	}
	if cfg := n.config(); cfg != nil && cfg.Machine() != nil {
		i.kernelArgs = cfg.Machine().Install().ExtraKernelArgs()
	}
	i.output = func(line string) { n.log("machined", "%s", strings.TrimSpace(line)) }
	if code := i.run(ctx); code != 0 {
		return fmt.Errorf("task %q failed: exit code %d", "upgrade", code)
	}
	return nil
}

// lifecycleServer implements machine.LifecycleService, new in 1.13. It only installs; the client triggers the reboot.
type lifecycleServer struct {
	machine.UnimplementedLifecycleServiceServer
	server *machineServer
}

// Install implements machine.LifecycleServiceServer. A booted disk image is installed already.
func (l *lifecycleServer) Install(*machine.LifecycleServiceInstallRequest, grpc.ServerStreamingServer[machine.LifecycleServiceInstallResponse]) error {
	if err := l.checkSupported(); err != nil {
		return err
	}
	return status.Error(codes.AlreadyExists, "machine is already installed")
}

// Upgrade implements machine.LifecycleServiceServer. The installer keeps running if the client disconnects. A stream that ends
// without error does not mean success; only the exit code does.
func (l *lifecycleServer) Upgrade(in *machine.LifecycleServiceUpgradeRequest, out grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse]) error {
	if err := l.checkSupported(); err != nil {
		return err
	}
	n := l.server.node
	if !l.server.installMu.TryLock() {
		return status.Error(codes.FailedPrecondition, "another installation/upgrade is already in progress")
	}

	i, err := l.findPulledInstaller(in)
	if err != nil {
		l.server.installMu.Unlock()
		return err
	}

	lines, code := make(chan string, 32), 0 // room for all output, in case nobody reads it
	i.kernelArgs, i.output = n.preservedKernelArgs(), func(line string) { lines <- line }
	n.spawn(func() {
		defer close(lines)
		defer l.server.installMu.Unlock()
		code = i.run(n.ctx)
	})
	for {
		select {
		case line, more := <-lines:
			if !more {
				return out.Send(&machine.LifecycleServiceUpgradeResponse{Progress: &machine.LifecycleServiceInstallProgress{
					Response: &machine.LifecycleServiceInstallProgress_ExitCode{ExitCode: int32(code)},
				}})
			}
			err := out.Send(&machine.LifecycleServiceUpgradeResponse{Progress: &machine.LifecycleServiceInstallProgress{
				Response: &machine.LifecycleServiceInstallProgress_Message{Message: line},
			}})
			if err != nil {
				return err
			}
		case <-out.Context().Done():
			return status.FromContextError(out.Context().Err()).Err()
		}
	}
}

func (l *lifecycleServer) findPulledInstaller(in *machine.LifecycleServiceUpgradeRequest) (installer, error) {
	ref := in.GetSource().GetImageName()
	if ref == "" {
		return installer{}, status.Error(codes.InvalidArgument, "installer image name is required")
	}
	name, content := l.server.FindPulledImage(in.GetContainerd(), ref)
	if name == "" {
		return installer{}, status.Errorf(codes.Internal, "upgrade failed: installer image %q not found in containerd store: image %q: not found", ref, ref)
	}
	i, err := l.server.node.newInstaller(name, content)
	if err != nil {
		return i, status.Errorf(codes.Internal, "upgrade failed: %v", err)
	}
	return i, nil
}

// checkSupported returns Unimplemented on versions without the service.
func (l *lifecycleServer) checkSupported() error {
	if minorVersion(l.server.node.bootInfo.Version) < 13 {
		return status.Error(codes.Unimplemented, "unknown service machine.LifecycleService")
	}
	return nil
}
