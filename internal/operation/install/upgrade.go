package install

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Two kinds of servers first boot another image than their settings name. No disk image has own extensions. And a server that
// left a cluster keeps its Talos, which does not install itself again and accepts no upgrade in maintenance mode.
//
// Such a server gets a standalone config, so it joins neither Kubernetes nor etcd. Its upgrade then needs no drain and no
// quorum, and an install that stops leaves no node that takes pods. The server counts as a node once it has the full config.
//
//	standalone config ──▶ upgrade, reboot ──▶ it runs the installer's image ──▶ full config: it joins

const (
	stepUpgrade = "upgrade the installed Talos"
	stepJoin    = "join the cluster"
)

// upgradeKey names the installer.Spec of the upgrade. A retry chooses it again.
const upgradeKey workflow.Key[installer.Spec] = "upgrade to"

const (
	// upgradeCallTimeout is long because the node pulls the installer before it replies.
	upgradeCallTimeout = 10 * time.Minute
	// upgradeStartDelay is how long after the request a node may take to report that it is upgrading.
	upgradeStartDelay = 30 * time.Second
)

// withUpgradeSteps inserts the steps of a standalone node before the wait for Kubernetes.
func (o *Operations) withUpgradeSteps(steps []workflow.Step) []workflow.Step {
	i := slices.IndexFunc(steps, func(s workflow.Step) bool { return s.Name == stepWaitKubernetes })
	if i < 0 { // the boot method is not decided yet
		return steps
	}
	return slices.Insert(steps, i,
		workflow.Step{Name: stepUpgrade, Do: o.upgradeInstalled, Timeout: upgradeCallTimeout},
		workflow.Step{Name: stepJoin, Do: o.joinCluster},
	)
}

// newNode is the state of an install's node between its first config and its join.
type newNode struct {
	server fleet.Server
	state  installState
	boot   talos.BootInfo
	config []byte // as it runs; holds secrets
}

// readNewNode queries the install's node. It returns a pause while the node starts, installs itself or goes down.
func (o *Operations) readNewNode(ctx context.Context, run *workflow.Run) (n newNode, err error) {
	if n.server, err = o.Store.Server(ctx, run.Operation().ServerID); err != nil {
		return n, err
	}
	if err := operation.CheckSameCluster(run.Operation(), n.server); err != nil {
		return n, err
	}
	if n.state, err = installStateKey.Get(run); err != nil {
		return n, err
	}
	if !n.server.IsNode() { // it is Broken if this is a retry
		if err := o.SetServerState(ctx, n.server, fleet.Installing); err != nil {
			return n, err
		}
		n.server.State = fleet.Installing
	}

	node, err := o.Connect(ctx, n.server)
	if err != nil {
		return n, err
	}
	defer node.Close()
	var services []talos.Service
	err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		if services, err = node.Services(ctx); err != nil {
			return err
		}
		if n.config, err = node.MachineConfig(ctx); err != nil {
			return err
		}
		n.boot, err = node.BootInfo(ctx)
		return err
	})
	// The container runtime needs the disk, so it never runs in a Talos that is still installing itself.
	booted := slices.ContainsFunc(services, func(s talos.Service) bool { return s.ID == "cri" && s.State == "Running" })
	if err != nil || !booted || n.boot.GoingDown {
		return n, o.bootPause(run, n.server)
	}
	return n, nil
}

func (o *Operations) bootPause(run *workflow.Run, s fleet.Server) error {
	return o.WaitAtMost("Talos on "+s.Name+" to boot", nodePollInterval, operation.NodeReadyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("check the server's screen. Then: %s. If it is in a reboot loop, fix or remove its custom extensions, and start over: %s", operation.RetryCommand(run), fleet.Command("server install", s.Ref()))
}

// upgradeInstalled upgrades the standalone node unless it runs the wanted image, and waits until it is back.
func (o *Operations) upgradeInstalled(ctx context.Context, run *workflow.Run) error {
	n, err := o.readNewNode(ctx, run)
	if err != nil || !machineconfig.IsStandalone(n.config) { // a node that has joined must not reboot without a drain
		return err
	}
	spec, err := o.loadOrChooseInstaller(ctx, run, n)
	if err != nil {
		return err
	}
	shutdown, err := operation.ShutdownKey.Get(run)
	if err != nil {
		return err
	}

	switch rebooted := shutdown.BootID != "" && n.boot.BootID != shutdown.BootID; {
	case n.state.hasBooted(n.boot, spec, rebooted):
		run.Log(ctx, "it runs %s", describeImage(n.boot))
		return o.RecordNewImage(ctx, n.server, n.boot, spec.Base)
	case rebooted:
		return notUpgradedError(run, n)
	case o.Now().Before(shutdown.RequestedAt.Add(o.Paced(upgradeStartDelay))):
		return o.bootPause(run, n.server)
	}
	return o.requestUpgrade(ctx, run, n, spec)
}

// loadOrChooseInstaller chooses the installer once, so that a later change of the settings does not look like a failed upgrade.
func (o *Operations) loadOrChooseInstaller(ctx context.Context, run *workflow.Run, n newNode) (spec installer.Spec, err error) {
	if spec, found, err := upgradeKey.Lookup(run); found || err != nil {
		return spec, err
	}
	if spec, err = o.chooseInstaller(ctx, n.server, n.state, n.boot); err != nil {
		return spec, err
	}
	if err := o.CheckExtensions(ctx, n.server, &n.boot, n.state.TalosVersion, spec.Extensions); err != nil {
		return spec, err
	}
	return spec, upgradeKey.Set(ctx, run, spec)
}

func describeImage(b talos.BootInfo) string {
	if len(b.OwnExtensions) == 0 {
		return "Talos " + b.Tag + " without custom extensions"
	}
	return "Talos " + b.Tag + " with the custom extensions " + strings.Join(b.OwnExtensions, ", ")
}

func notUpgradedError(run *workflow.Run, n newNode) error {
	return fleet.Errorf(fleet.Refused, "%s runs %s and schematic %q after its upgrade: the new image was not installed, or did not start", n.server.Name, describeImage(n.boot), n.boot.Schematic).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
		WithHint("it has not joined its cluster. Watch the server's screen during a retry: %s", operation.RetryCommand(run))
}

// requestUpgrade has the node install an image and reboot, and returns a pause.
func (o *Operations) requestUpgrade(ctx context.Context, run *workflow.Run, n newNode, spec installer.Spec) (err error) {
	s, image := n.server, spec.Base
	if len(spec.Extensions) > 0 {
		if image, err = o.SendInstaller(ctx, run, s, spec); err != nil {
			return err
		}
	}
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()

	// A reboot through the firmware proves that our image survives a power cut. After kexec or maintenance mode the firmware may
	// boot another disk, so those reboot by kexec.
	cold := len(spec.Extensions) > 0 && s.Installed.Boot == fleet.BootImage
	if len(spec.Extensions) == 0 || operation.UpgradesInOneCall(n.boot.Tag, n.boot.ConfigKernelArgs) {
		err = o.upgradeInOneCall(ctx, run, n, node, image, cold)
	} else {
		err = o.installAndReboot(ctx, run, n, node, image, cold)
	}
	if _, paused := errors.AsType[*workflow.Pause](err); paused {
		return err
	}
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "%w", operation.HideInstallerToken(err)).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).
			WithHint("it has not joined its cluster. It must be able to pull and run the installer %s. Then: %s", spec.Base, operation.RetryCommand(run))
	}

	run.Log(ctx, "Talos %s is rebooting to upgrade to %s", n.boot.Tag, strings.Join(append([]string{spec.Base}, fleet.ExtensionIDs(spec.Extensions)...), " + "))
	if err := o.RecordRestart(run, s.Provider, operation.TalosReboot, ""); err != nil {
		return err
	}
	return o.bootPause(run, s)
}

// upgradeInOneCall asks Talos to install and reboot. It records the boot ID first, so that a repeated step does not ask again.
func (o *Operations) upgradeInOneCall(ctx context.Context, run *workflow.Run, n newNode, node *talos.Node, image string, cold bool) error {
	record := func() error {
		return operation.ShutdownKey.Set(ctx, run, operation.ShutdownRecord{BootID: n.boot.BootID, RequestedAt: o.Now()})
	}
	if err := record(); err != nil {
		return err
	}
	const force = true // Talos would check an etcd that the node is not a member of
	if err := node.Upgrade(ctx, image, force, cold); err != nil {
		return err
	}
	return record() // the call may have taken minutes
}

// installerBootKey names the last boot in which an installer was started. A retry keeps it.
const installerBootKey workflow.Key[string] = "installer started in"

// installAndReboot runs an imported installer, and reboots. A second installer in one boot would overwrite the running Talos. So
// after an installer that failed, or whose result was lost, it only reboots: the next boot shows whether another is needed.
func (o *Operations) installAndReboot(ctx context.Context, run *workflow.Run, n newNode, node *talos.Node, image string, cold bool) error {
	startedIn, err := installerBootKey.Get(run)
	if err != nil {
		return err
	}

	var shutdown operation.ShutdownRecord
	if startedIn != n.boot.BootID {
		if err := installerBootKey.Set(ctx, run, n.boot.BootID); err != nil {
			return err
		}
		err := node.Install(ctx, image, func(line string) { run.Log(ctx, "installer: %s", line) })
		if _, failed := errors.AsType[*talos.InstallError](err); failed { // each attempt costs a reboot, so a person decides
			return fleet.Errorf(fleet.Refused, "the new image was not installed on %s: %w", n.server.Name, err)
		}
		if err != nil {
			return err
		}
		shutdown.BootID = n.boot.BootID // the next boot must be the new image
	} else if busy, err := node.IsInstalling(ctx); busy || err != nil {
		return o.bootPause(run, n.server)
	}

	shutdown.RequestedAt = o.Now()
	if err := operation.ShutdownKey.Set(ctx, run, shutdown); err != nil {
		return err
	}
	if cold {
		return node.RebootCold(ctx)
	}
	return node.Reboot(ctx)
}

// joinCluster gives the upgraded node its full config, and records it as a node.
func (o *Operations) joinCluster(ctx context.Context, run *workflow.Run) error {
	n, err := o.readNewNode(ctx, run)
	if err != nil {
		return err
	}
	s := n.server
	if machineconfig.IsStandalone(n.config) {
		if err := o.endStandalone(ctx, run, n); err != nil {
			return err
		}
	}
	if err := o.Store.SetNodeVersions(ctx, s.ID, n.boot.Tag, ""); err != nil {
		return err
	}
	return o.SetServerState(ctx, s, fleet.Configured)
}

func (o *Operations) endStandalone(ctx context.Context, run *workflow.Run, n newNode) error {
	spec, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	if !n.state.hasBooted(n.boot, spec, true) { // Talos reverts a control plane without etcd after its boot timeout of 70 minutes
		return notUpgradedError(run, n)
	}
	if err := o.CheckNotEtcdMember(ctx, n.server); err != nil { // days may have passed since the first step
		return err
	}

	rendered, err := o.Renderer.MachineConfig(ctx, n.server)
	if err != nil {
		return err
	}
	config, err := machineconfig.EndStandalone(n.config, rendered.YAML)
	if err != nil {
		return err
	}
	if config, _, err = machineconfig.WithEndpoint(config, rendered.Cluster.Endpoint); err != nil {
		return err
	}
	run.Log(ctx, "it can now join cluster %s", rendered.Cluster.Name)
	return o.applyWithoutReboot(ctx, n.server, config)
}

func (o *Operations) applyWithoutReboot(ctx context.Context, s fleet.Server, config []byte) error {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	return o.ChangeNode(ctx, &cluster, s, func(ctx context.Context, node *talos.Node) error {
		return node.ApplyWithoutReboot(ctx, config)
	})
}

// warnIfExtensionsDiffer reports own extensions that were set or removed too late for the install.
func (o *Operations) warnIfExtensionsDiffer(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	spec, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	wanted, err := o.Store.ExtensionsOf(ctx, s)
	if err != nil {
		return err
	}
	drift := fleet.CompareImage(&fleet.NodeImage{OwnExtensions: fleet.ExtensionIDs(spec.Extensions)}, fleet.WantedImage{OwnExtensions: fleet.ExtensionIDs(wanted)})
	if !drift.IsZero() {
		run.Warn(ctx, "the saved config changed during the install, and %s %s. To update it: %s", s.Name, drift.Summary(), fleet.Command("server upgrade", s.Ref(), "--talos-version", verb.Current))
	}
	return nil
}
