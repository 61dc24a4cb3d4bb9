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

// A server that left a cluster still has Talos on its disk. That Talos does not install itself again, and takes no upgrade in
// maintenance mode. So it joins the cluster as it is, and the install upgrades it then. The upgrade is Talos' own sequence, which
// drains the node, installs, reboots and uncordons it.

const stepUpgrade = "upgrade the installed Talos"

const (
	// upgradeOrderTime is how long the order may take: the node pulls the installer before it answers.
	upgradeOrderTime = 10 * time.Minute
	// upgradeStartTime is how long after the order a node says at the latest that it upgrades.
	upgradeStartTime = 30 * time.Second
)

// withUpgrade adds the upgrade to the steps of an install, before the last one.
func (o *Operations) withUpgrade(steps []workflow.Step) []workflow.Step {
	return slices.Insert(steps, len(steps)-1, workflow.Step{Name: stepUpgrade, Do: o.upgradeInstalled, Long: upgradeOrderTime})
}

// chooseInstaller returns the installer that upgrades an installed Talos to the planned one. It refuses a Talos for which that
// would not work, before the machine has any config.
func (o *Operations) chooseInstaller(ctx context.Context, run *workflow.Run, s fleet.Server) (string, error) {
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return "", err
	}
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return "", err
	}
	version, _, err := o.ask(ctx, s, b.Maintenance)
	if err != nil {
		return "", err
	}
	if err := checkUpgradable(s, made, version.Tag); err != nil {
		return "", err
	}
	if made.Config.InstallImage == "" && made.Schematic.ID != "" {
		if _, err := o.Factory.CreateSchematic(ctx, made.Schematic.YAML); err != nil {
			return "", err
		}
	}
	return made.Input.InstallImage, nil
}

// checkUpgradable refuses an installed Talos that cannot join the cluster, or cannot reach the wanted version in one upgrade.
func checkUpgradable(s fleet.Server, made patches.Made, installed string) error {
	wanted, why := made.Input.TalosVersion, ""
	switch {
	case installed == "": // only Talos before 1.10 does not tell in maintenance mode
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
	case machineconfig.CheckVersions(installed, made.Input.KubernetesVersion) != nil:
		why = "it does not run Kubernetes " + made.Input.KubernetesVersion
	case s.Assignment.Role == fleet.ControlPlane && machineconfig.EtcdMinorFor(installed) != machineconfig.EtcdMinorFor(wanted):
		why = "its etcd is older than the cluster's"
	case machineconfig.IncompatibilityReason(made.YAML, wanted, installed) != "":
		why = "it does not take the machine config"
	default:
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s has Talos %s on its disk, which cannot join cluster %s and be upgraded to %s: %s", s.Name, installed, made.Cluster.Name, wanted, why).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
		WithHint("it got no config. Boot the server's rescue system with the program's public key in it (%s prints it): an install from there overwrites the old Talos", fleet.Command("ssh-key show", ""))
}

// upgradeInstalled upgrades the node unless it runs the planned version and schematic, and waits until it is back.
func (o *Operations) upgradeInstalled(ctx context.Context, run *workflow.Run) error {
	var p plan
	if _, err := run.Get(planKey, &p); err != nil {
		return err
	}
	var ended operation.ShutdownRecord
	if _, err := run.Get(operation.ShutdownKey, &ended); err != nil {
		return err
	}
	in, err := o.orderOf(ctx, run)
	if err != nil {
		return err
	}

	s := in.Server
	b, err := o.BootInfo(ctx, s)
	rebooted := ended.BootID != "" && b.Boot != ended.BootID
	switch {
	case err != nil, b.Leaving:
		return o.upgradeNotYet(run, s)
	case p.runs(b, rebooted):
		return o.awaitUpgraded(ctx, run, in, b)
	case rebooted:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s with schematic %q after its upgrade to %s: the new one was not installed, or did not start", s.Name, b.Tag, b.Schematic, p.Installer).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("it is a node of its cluster. Look why: %s. Then: %s", operation.ServiceLogsCommand(s, "machined"), operation.RetryCommand(run))
	case o.Now().Before(ended.RequestedAt.Add(o.Paced(upgradeStartTime))):
		return o.upgradeNotYet(run, s)
	}

	if err := o.awaitRebootTurn(ctx, run, in); err != nil {
		return err
	}
	if err := o.setCordon(ctx, run, s, true); err != nil {
		return err
	}
	return o.orderUpgrade(ctx, run, s, b, p.Installer)
}

// setCordon cordons a worker for its upgrade, or ends that. Talos gives up unless the node is cordoned, and cannot do that itself while its config
// has a taint or label that a worker may not set. Package reconcile ends a cordon that stays behind.
func (o *Operations) setCordon(ctx context.Context, run *workflow.Run, s fleet.Server, cordon bool) error {
	if s.Assignment.Role != fleet.Worker || joinedAs(run) != fleet.Ready {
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

// runs reports whether a node runs the planned Talos. An installer that is not the factory's names no schematic: only the reboot
// after the upgrade shows that the node has it.
func (p *plan) runs(b talos.Booted, rebooted bool) bool {
	schematic, _, _ := strings.Cut(path.Base(p.Installer), ":")
	switch {
	case !p.installs(b.Tag):
		return false
	case len(schematic) != len(fleet.VanillaSchematic):
		return rebooted
	case b.Schematic == "": // an image from elsewhere
		return schematic == fleet.VanillaSchematic && len(b.Extensions) == 0
	}
	return b.Schematic == schematic
}

// orderOf reads the server and the cluster of an install, and refuses a server that has left the cluster meanwhile.
func (o *Operations) orderOf(ctx context.Context, run *workflow.Run) (in operation.Request, err error) {
	op := run.Operation()
	in.Kind = op.Kind
	if in.Server, err = o.Store.Server(ctx, op.ServerID); err != nil {
		return in, err
	}
	if err := operation.CheckSameCluster(op, in.Server); err != nil {
		return in, err
	}
	in.Cluster, err = o.Store.Cluster(ctx, op.ClusterID)
	return in, err
}

func (o *Operations) upgradeNotYet(run *workflow.Run, s fleet.Server) error {
	return workflow.Wait("Talos on "+s.Name+" to upgrade itself and answer again", o.Paced(nodeLook)).Within(o.Paced(operation.NodeReadyTimeout)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("look at the server's screen. Then: %s", operation.RetryCommand(run))
}

// awaitRebootTurn has a control plane wait until etcd can do without it. The only member does not wait. One of two waits for a
// third one that is being installed, or asks.
func (o *Operations) awaitRebootTurn(ctx context.Context, run *workflow.Run, in operation.Request) error {
	name := in.Server.Name
	answer, _ := run.Answer()
	pair := false
	way := fleet.Advicef("%s", fleet.Command("server upgrade", name, "--lose-quorum"))
	err := o.WaitUntilSafeToStop(ctx, run, in, way, func(v etcd.Votes) bool {
		whole := v.Problem == "" && v.IsVoter && v.Left == v.Voters-1
		pair = whole && v.Voters == 2
		return whole && v.Voters == 1 || pair && strings.TrimSpace(answer) == name
	})
	if !pair || fleet.KindOf(err) != fleet.Refused {
		return err
	}

	third, err := o.joiningControlPlane(ctx, in)
	if err != nil {
		return err
	}
	if third != "" {
		return workflow.Wait(third+" to join etcd, which has no quorum while one of two members reboots", o.Paced(operation.NodePollInterval))
	}
	title := fmt.Sprintf("Reboot control plane %s into its new Talos?", name)
	return workflow.Ask(fleet.Question{Title: title, Answers: []string{name}, Text: fmt.Sprintf(
		"%s It has joined cluster %s with the Talos that was on its disk. etcd has two members: the Kubernetes API does not answer until it is back. To go on, answer %s", title, in.Cluster.Name, name)})
}

// joiningControlPlane returns the name of another control plane whose install has yet to bring it into etcd; "" if there is none.
func (o *Operations) joiningControlPlane(ctx context.Context, in operation.Request) (string, error) {
	installs, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: in.Cluster.ID, Kind: verb.Install.Kind, Active: true})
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

// orderUpgrade notes the boot before it gives the order, so that a second run does not give it again.
func (o *Operations) orderUpgrade(ctx context.Context, run *workflow.Run, s fleet.Server, b talos.Booted, installer string) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	if b.SecureBoot {
		installer = strings.Replace(installer, "installer/", "installer-secureboot/", 1)
	}

	if err := run.Set(ctx, operation.ShutdownKey, operation.ShutdownRecord{BootID: b.Boot, RequestedAt: o.Now()}); err != nil {
		return err
	}
	const force, cold = true, false // awaitRebootTurn has looked at etcd
	if err := node.Upgrade(ctx, installer, force, cold); err != nil {
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).
			WithHint("it is a node of its cluster, with Talos %s. It must reach the registry of %s. Then: %s", b.Tag, installer, operation.RetryCommand(run))
	}
	run.Log(ctx, "Talos %s, which was on the disk, was told to upgrade itself to %s, and to restart", b.Tag, installer)
	if err := run.Set(ctx, operation.ShutdownKey, operation.ShutdownRecord{BootID: b.Boot, RequestedAt: o.Now()}); err != nil {
		return err
	}
	if err := o.RecordRestart(run, s.Provider, operation.TalosReboot, ""); err != nil {
		return err
	}
	return o.upgradeNotYet(run, s)
}

// awaitUpgraded waits until Kubernetes and etcd have the node back in the boot that runs the planned Talos.
func (o *Operations) awaitUpgraded(ctx context.Context, run *workflow.Run, in operation.Request, b talos.Booted) error {
	s := in.Server
	if s.TalosVersion != b.Tag {
		if err := o.Store.SetVersions(ctx, s.ID, b.Tag, s.KubernetesVersion); err != nil {
			return err
		}
	}
	if joinedAs(run) == fleet.Ready { // else a person has skipped that wait
		err := o.WaitForReadyQuietly(ctx, run, s, func(ctx context.Context, s fleet.Server) (string, error) { return o.NotReadyAfterBoot(ctx, s, b.Boot) })
		if err != nil {
			return err
		}
		if err := o.WaitForEtcdRejoin(ctx, in); err != nil {
			return err
		}
	}
	if err := o.setCordon(ctx, run, s, false); err != nil {
		return err
	}
	run.Log(ctx, "it runs Talos %s with the schematic of its settings", b.Tag)
	return nil
}
