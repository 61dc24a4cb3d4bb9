package install

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A server that left a cluster still has Talos on its disk. That Talos does not install itself again, and accepts no upgrade in
// maintenance mode. So it joins the cluster as it is, and the install then upgrades it with Talos' own sequence, which drains
// the node, installs, reboots and uncordons it.

const stepUpgrade = "upgrade the installed Talos"

const (
	// upgradeCallTimeout is long because the node pulls the installer before it replies.
	upgradeCallTimeout = 10 * time.Minute
	// upgradeStartDelay is how long after the request a node may take to report that it is upgrading.
	upgradeStartDelay = 30 * time.Second
)

// withUpgradeStep inserts the upgrade before an install's last step.
func (o *Operations) withUpgradeStep(steps []workflow.Step) []workflow.Step {
	return slices.Insert(steps, len(steps)-1, workflow.Step{Name: stepUpgrade, Do: o.upgradeInstalled, Timeout: upgradeCallTimeout})
}

// chooseInstaller returns the installer that upgrades an installed Talos to the planned one. It refuses a Talos for which that
// would not work, before the machine has any config.
func (o *Operations) chooseInstaller(ctx context.Context, run *workflow.Run, s fleet.Server) (string, error) {
	var boot rescueState
	if _, err := run.Get(rescueStateKey, &boot); err != nil {
		return "", err
	}
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return "", err
	}
	version, _, err := o.queryMaintenance(ctx, s, boot.MaintenanceFingerprint)
	if err != nil {
		return "", err
	}
	if err := checkUpgradable(s, rendered, version.Tag); err != nil {
		return "", err
	}
	if rendered.Config.InstallImage == "" && rendered.Schematic.ID != "" {
		if _, err := o.Factory.CreateSchematic(ctx, rendered.Schematic.YAML); err != nil {
			return "", err
		}
	}
	return rendered.Input.InstallImage, nil
}

// checkUpgradable refuses an installed Talos that cannot join the cluster, or cannot reach the wanted version in one upgrade.
func checkUpgradable(s fleet.Server, rendered patches.ServerConfig, installed string) error {
	wanted, why := rendered.Input.TalosVersion, ""
	switch {
	case installed == "": // only Talos before 1.10 hides its version in maintenance mode
		if !machineconfig.IsNewerMinor(wanted, "v1.10.0") {
			return nil
		}
		installed, why = "older than v1.10", "Talos is upgraded minor by minor"
	case machineconfig.IsNewerMinor(installed, wanted):
		why = "nodes are never taken back to an older minor"
	case !machineconfig.IsNewerMinor(wanted, installed):
		return nil
	case len(machineconfig.UpgradeMinors(installed, wanted)) > 1:
		why = "Talos is upgraded minor by minor"
	case machineconfig.CheckVersions(installed, rendered.Input.KubernetesVersion) != nil:
		why = "it does not run Kubernetes " + rendered.Input.KubernetesVersion
	case s.Assignment.Role == fleet.ControlPlane && machineconfig.EtcdMinorFor(installed) != machineconfig.EtcdMinorFor(wanted):
		why = "its etcd is older than the cluster's"
	case machineconfig.IncompatibilityReason(rendered.YAML, wanted, installed) != "":
		why = "it rejects the machine config"
	default:
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has Talos %s on its disk, which cannot join cluster %s and be upgraded to %s: %s", s.Name, installed, rendered.Cluster.Name, wanted, why).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
		WithHint("it got no config. Boot the server's rescue system with the manager's public key in it (%s prints it): an install from there overwrites the old Talos", fleet.Command("ssh-key show", ""))
}

// upgradeInstalled upgrades the node unless it runs the planned version and schematic, and waits until it is back.
func (o *Operations) upgradeInstalled(ctx context.Context, run *workflow.Run) error {
	var state installState
	if _, err := run.Get(installStateKey, &state); err != nil {
		return err
	}
	var shutdown operation.ShutdownRecord
	if _, err := run.Get(operation.ShutdownKey, &shutdown); err != nil {
		return err
	}
	req, err := o.loadInstallRequest(ctx, run)
	if err != nil {
		return err
	}

	s := req.Server
	b, err := o.BootInfo(ctx, s)
	rebooted := shutdown.BootID != "" && b.BootID != shutdown.BootID
	switch {
	case err != nil, b.GoingDown:
		return o.upgradePause(run, s)
	case state.runsPlannedTalos(b, rebooted):
		return o.waitForUpgradedNode(ctx, run, req, b)
	case rebooted:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s with schematic %q after its upgrade to %s: the new one was not installed, or did not start", s.Name, b.Tag, b.Schematic, state.Installer).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("it is a node of its cluster. See why: %s. Then: %s", operation.ServiceLogsCommand(s, "machined"), operation.RetryCommand(run))
	case o.Now().Before(shutdown.RequestedAt.Add(o.Paced(upgradeStartDelay))):
		return o.upgradePause(run, s)
	}

	if err := o.waitUntilSafeToReboot(ctx, run, req); err != nil {
		return err
	}
	if err := o.setWorkerCordon(ctx, run, s, true); err != nil {
		return err
	}
	return o.requestUpgrade(ctx, run, s, b, state.Installer)
}

// setWorkerCordon cordons a worker for its upgrade, or uncordons it. Talos aborts unless the node is cordoned, and cannot cordon it
// itself while its config has a taint or label that a worker may not set. Package reconcile removes a cordon that is left
// behind.
func (o *Operations) setWorkerCordon(ctx context.Context, run *workflow.Run, s fleet.Server, cordon bool) error {
	if s.Assignment.Role != fleet.Worker || finalState(run) != fleet.Ready {
		return nil
	}
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	defer k.Close()
	if !cordon {
		return k.UncordonFor(ctx, s.Hostname(), run.ID())
	}
	_, err = k.CordonFor(ctx, s.Hostname(), run.ID())
	return err
}

// runsPlannedTalos reports whether a node has booted the planned version and schematic. An installer from outside the factory
// names no schematic, so only the reboot after the upgrade shows that the node has it.
func (state *installState) runsPlannedTalos(bootInfo talos.BootInfo, rebooted bool) bool {
	schematic, _, _ := strings.Cut(path.Base(state.Installer), ":")
	switch {
	case !state.isPlannedVersion(bootInfo.Tag):
		return false
	case len(schematic) != len(fleet.VanillaSchematic):
		return rebooted
	case bootInfo.Schematic == "": // not a factory image
		return schematic == fleet.VanillaSchematic && len(bootInfo.Extensions) == 0
	}
	return bootInfo.Schematic == schematic
}

// loadInstallRequest reads the install's server and cluster. It refuses a server that has since left the cluster.
func (o *Operations) loadInstallRequest(ctx context.Context, run *workflow.Run) (req operation.Request, err error) {
	op := run.Operation()
	req.Kind = op.Kind
	if req.Server, err = o.Store.Server(ctx, op.ServerID); err != nil {
		return req, err
	}
	if err := operation.CheckSameCluster(op, req.Server); err != nil {
		return req, err
	}
	req.Cluster, err = o.Store.Cluster(ctx, op.ClusterID)
	return req, err
}

func (o *Operations) upgradePause(run *workflow.Run, s fleet.Server) error {
	return workflow.Wait("Talos on "+s.Name+" to upgrade itself and answer again", o.Paced(nodePollInterval)).WithTimeout(o.Paced(operation.NodeReadyTimeout)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("look at the server's screen. Then: %s", operation.RetryCommand(run))
}

// waitUntilSafeToReboot has a control plane wait until etcd can do without it. A sole member does not wait. One of two members
// waits for a third that is being installed, or asks a person.
func (o *Operations) waitUntilSafeToReboot(ctx context.Context, run *workflow.Run, req operation.Request) error {
	name := req.Server.Name
	answer, _ := run.Answer()
	twoMembers := false
	override := fleet.Advicef("%s", fleet.Command("server upgrade", req.Server.Ref(), "--lose-quorum"))
	err := o.WaitUntilSafeToStop(ctx, run, req, override, func(v etcd.Votes) bool {
		healthy := v.Problem == "" && v.IsVoter && v.OthersRunning == v.Voters-1
		twoMembers = healthy && v.Voters == 2
		return healthy && v.Voters == 1 || twoMembers && strings.TrimSpace(answer) == name
	})
	if !twoMembers || fleet.KindOf(err) != fleet.Refused {
		return err
	}

	third, err := o.findJoiningControlPlane(ctx, req)
	if err != nil {
		return err
	}
	if third != "" {
		return workflow.Wait(third+" to join etcd, which has no quorum while one of two members reboots", o.Paced(operation.NodePollInterval))
	}
	title := fmt.Sprintf("Reboot control plane %s into its new Talos?", name)
	return workflow.Ask(fleet.Question{Title: title, Answers: []string{name}, Text: fmt.Sprintf(
		"%s It has joined cluster %s with the Talos that was on its disk. etcd has two members: the Kubernetes API does not answer until it is back. To continue, answer %s", title, req.Cluster.Name, name)})
}

// findJoiningControlPlane returns the name of another control plane whose install has not yet joined it to etcd, or "".
func (o *Operations) findJoiningControlPlane(ctx context.Context, req operation.Request) (string, error) {
	installs, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: req.Cluster.ID, Kind: verb.Install.Kind, Active: true})
	if err != nil {
		return "", err
	}
	for _, op := range installs {
		if op.Step == stepUpgrade || op.Step == stepLabel {
			continue
		}
		s, err := o.Store.Server(ctx, op.ServerID)
		if err != nil || s.Assignment.Role == fleet.ControlPlane {
			return s.Name, err
		}
	}
	return "", nil
}

// requestUpgrade asks Talos to upgrade itself, and returns a pause. It records the boot ID first, so that a repeated step does
// not send the request again.
func (o *Operations) requestUpgrade(ctx context.Context, run *workflow.Run, s fleet.Server, bootInfo talos.BootInfo, installer string) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	if bootInfo.SecureBoot {
		installer = strings.Replace(installer, "installer/", "installer-secureboot/", 1)
	}

	if err := run.Set(ctx, operation.ShutdownKey, operation.ShutdownRecord{BootID: bootInfo.BootID, RequestedAt: o.Now()}); err != nil {
		return err
	}
	const force, cold = true, false // waitUntilSafeToReboot has checked etcd
	if err := node.Upgrade(ctx, installer, force, cold); err != nil {
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).
			WithHint("it is a node of its cluster, with Talos %s. It must reach the registry of %s. Then: %s", bootInfo.Tag, installer, operation.RetryCommand(run))
	}
	run.Log(ctx, "Talos %s, which was on the disk, was told to upgrade itself to %s, and to restart", bootInfo.Tag, installer)
	if err := run.Set(ctx, operation.ShutdownKey, operation.ShutdownRecord{BootID: bootInfo.BootID, RequestedAt: o.Now()}); err != nil {
		return err
	}
	if err := o.RecordRestart(run, s.Provider, operation.TalosReboot, ""); err != nil {
		return err
	}
	return o.upgradePause(run, s)
}

// waitForUpgradedNode waits until the node is back in Kubernetes and etcd with the boot that runs the planned Talos.
func (o *Operations) waitForUpgradedNode(ctx context.Context, run *workflow.Run, req operation.Request, bootInfo talos.BootInfo) error {
	s := req.Server
	if s.TalosVersion != bootInfo.Tag {
		if err := o.Store.SetNodeVersions(ctx, s.ID, bootInfo.Tag, s.KubernetesVersion); err != nil {
			return err
		}
	}
	if finalState(run) == fleet.Ready { // otherwise a person has skipped that wait
		err := o.WaitForReadyQuietly(ctx, run, s, func(ctx context.Context, s fleet.Server) (string, error) {
			return o.NotReadyReasonAfterBoot(ctx, s, bootInfo.BootID)
		})
		if err != nil {
			return err
		}
		if err := o.WaitForEtcdRejoin(ctx, req); err != nil {
			return err
		}
	}
	if err := o.setWorkerCordon(ctx, run, s, false); err != nil {
		return err
	}
	run.Log(ctx, "it runs Talos %s with the schematic of its settings", bootInfo.Tag)
	return nil
}
