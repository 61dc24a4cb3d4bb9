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

// installer is the process of an installer image. It says how it ended by its exit code alone.
type installer struct {
	node  *node
	ref   string // of the image
	image world.ImageSpec
	args  []string     // for the kernel, where GRUB boots and the image's own do not count
	say   func(string) // a line that it prints
}

func (i *installer) printf(format string, args ...any) {
	i.say(time.Now().Format("2006/01/02 15:04:05 ") + fmt.Sprintf(format, args...) + "\n")
}

// run installs beside the system that boots by default. A node that goes down in its middle has changed nothing.
func (i *installer) run(ctx context.Context) int {
	i.printf("running Talos installer %s", i.image.Version)
	code, err := i.check()
	if err == nil {
		i.printf("all pre-flight checks successful")
		if i.node.pass(ctx, upgradeTime) != nil {
			return 137 // killed
		}
		if code = i.node.machine.Faulty().InstallerExits; code != 0 {
			err = errors.New("failed to install bootloader: input/output error")
		} else if err = i.install(); err != nil {
			code = constants.ExitInstall
		}
	}

	if err != nil {
		i.printf("%v", err)
		if minor(i.image.Version) < 14 { // codes of their own came with 1.14
			return constants.ExitUnknownError
		}
		return code
	}
	i.printf("installation of %s complete", i.image.Version)
	return 0
}

// check is what an installer looks at before it touches the disk: the config with the rules of its version, and the version that runs.
func (i *installer) check() (int, error) {
	n := i.node
	if cfg := n.config(); cfg != nil && minor(i.image.Version) == 14 { // the rules that are known here
		if _, err := cfg.ValidateAsClient(mode{n.info.Platform}); err != nil {
			return constants.ExitInvalidInput, fmt.Errorf("machine configuration is invalid: %w", err)
		}
	}
	if field := i.unknownField(); field != "" {
		return constants.ExitInvalidInput, fmt.Errorf("error loading machine configuration: unknown keys found during decoding: %s", field)
	}

	i.printf("running pre-flight checks")
	i.printf("host Talos version: %s", n.info.Version)
	host, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: n.info.Version})
	if err != nil {
		return constants.ExitEnvironment, err
	}
	next, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: i.image.Version})
	if err == nil && minor(i.image.Version) <= 14 {
		err = next.UpgradeableFrom(host)
	}
	if err != nil {
		return constants.ExitEnvironment, fmt.Errorf("pre-flight checks failed: %w", err)
	}
	return 0, nil
}

// install writes the system, and into META what to go back to. The node does not read that again by itself.
func (i *installer) install() error {
	d := i.node.disk()
	if d == nil {
		return world.ErrNoTalos
	}
	i.printf("installing Talos to /dev/%s", d.Name)
	before, err := world.UpgradeImage(d, i.image, i.cmdline())
	if err != nil {
		return err
	}
	values, err := world.ReadMeta(d)
	if err != nil {
		return err
	}
	if i.node.machine.Faulty().SecureBoot && !strings.Contains(i.ref, "installer-secureboot/") {
		i.node.machine.Fault(func(f *world.Faults) { f.KernelHangs = i.image.Version }) // it is not signed
	}
	values[world.MetaUpgrade] = before
	return world.WriteMeta(d, values)
}

// unknownField names a field of the running config that the installer does not know, "" if there is none. Known here is one that came with v1.12.9
// and with v1.13.4 (OOMConfig in the machinery of these releases).
func (i *installer) unknownField() string {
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

// cmdline is what GRUB gives the kernel, "" for the image's own: configs made for Talos 1.12 and later want that.
func (i *installer) cmdline() string {
	cfg := i.node.config()
	if cfg == nil || cfg.UnattendedInstallConfig() != nil || cfg.RawV1Alpha1() == nil || cfg.RawV1Alpha1().MachineConfig.MachineInstall == nil {
		return ""
	}
	if minor(i.image.Version) >= 12 && cfg.Machine().Install().GrubUseUKICmdline() {
		return ""
	}
	source, ok := i.node.info.Arg(constants.KernelParamConfig)
	if !ok {
		source = constants.ConfigNone
	}
	plain := i.image
	plain.KernelArgs = append([]string{constants.KernelParamConfig + "=" + source}, i.args...)
	return plain.Cmdline()
}

// preserved are the arguments of the running kernel that LifecycleService hands on; it knows none of the config's.
func (n *node) preserved() (args []string) {
	for _, name := range []string{
		constants.KernelParamSideroLink, constants.KernelParamEventsSink, constants.KernelParamLoggingKernel, constants.KernelParamEquinixMetalEvents,
		constants.KernelParamAuditdDisabled, constants.KernelParamDashboardDisabled, constants.KernelParamNetIfnames,
		constants.KernelParamEnforceModuleSigVerify,
	} {
		if v, ok := n.info.Arg(name); ok {
			args = append(args, name+"="+v)
		}
	}
	return args
}

// upgradeTask is the installer's work in the legacy upgrade.
func (n *node) upgradeTask(ctx context.Context, ref string) error {
	image, err := n.installerImage(ref)
	if err != nil {
		return err
	}
	var args []string
	if cfg := n.config(); cfg != nil && cfg.Machine() != nil {
		args = cfg.Machine().Install().ExtraKernelArgs()
	}
	i := installer{node: n, ref: ref, image: image, args: args, say: func(line string) { n.log("machined", "%s", strings.TrimSpace(line)) }}
	if code := i.run(ctx); code != 0 {
		return fmt.Errorf("task %q failed: exit code %d", "upgrade", code)
	}
	return nil
}

// lifecycle is machine.LifecycleService, new in 1.13: it installs; the reboot is the client's.
type lifecycle struct {
	machine.UnimplementedLifecycleServiceServer
	server *server
}

// Install implements machine.LifecycleServiceServer. A booted disk image is installed already.
func (l *lifecycle) Install(*machine.LifecycleServiceInstallRequest, grpc.ServerStreamingServer[machine.LifecycleServiceInstallResponse]) error {
	if err := l.exists(); err != nil {
		return err
	}
	return status.Error(codes.AlreadyExists, "machine is already installed")
}

// Upgrade implements machine.LifecycleServiceServer. The installer goes on when the client is gone, and a stream that ends well says
// nothing of how the installer did: its exit code does.
func (l *lifecycle) Upgrade(in *machine.LifecycleServiceUpgradeRequest, out grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse]) error {
	if err := l.exists(); err != nil {
		return err
	}
	n := l.server.node
	if !l.server.installing.TryLock() {
		return status.Error(codes.FailedPrecondition, "another installation/upgrade is already in progress")
	}

	image, err := l.pulled(in)
	if err != nil {
		l.server.installing.Unlock()
		return err
	}

	lines, code := make(chan string, 32), 0 // more than it prints: nobody may read them
	i := installer{node: n, ref: in.GetSource().GetImageName(), image: image, args: n.preserved(), say: func(line string) { lines <- line }}
	n.spawn(func() {
		defer close(lines)
		defer l.server.installing.Unlock()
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

// pulled finds the installer among the images that were pulled before.
func (l *lifecycle) pulled(in *machine.LifecycleServiceUpgradeRequest) (world.ImageSpec, error) {
	ref := in.GetSource().GetImageName()
	if ref == "" {
		return world.ImageSpec{}, status.Error(codes.InvalidArgument, "installer image name is required")
	}
	name := l.server.Pulled(in.GetContainerd(), ref)
	if name == "" {
		return world.ImageSpec{}, status.Errorf(codes.Internal, "upgrade failed: installer image %q not found in containerd store: image %q: not found", ref, ref)
	}
	image, err := l.server.node.installerImage(name)
	if err != nil {
		return image, status.Errorf(codes.Internal, "upgrade failed: %v", err)
	}
	return image, nil
}

// exists refuses the service on versions that do not have it.
func (l *lifecycle) exists() error {
	if minor(l.server.node.info.Version) < 13 {
		return status.Error(codes.Unimplemented, "unknown service machine.LifecycleService")
	}
	return nil
}
