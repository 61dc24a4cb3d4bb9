package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type rollbackRequest = operation.TypedRequest[verb.RollbackOptions]

// Talos keeps the previous version on its disk. A rollback returns to it, or discards a version that was installed but never
// booted. For the boot loader both are the same.
func (o *Operations) rollbackDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Rollback, Precheck: operation.TypedCheck(o.checkRollbackRequest), Confirmation: o.rollbackQuestion,
		RetryPoint: o.rollbackRetryPoint, OnFail: o.releaseCordon, OnCancel: o.releaseCordon,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RollbackOptions
			err := run.Input(&options)
			steps := o.withDowntimeSteps(options.MovesPods(), workflow.Step{
				Name: "boot the Talos before", Do: o.RequestStep(o.rollBack),
			})
			return slices.Insert(steps, stepIndex(steps, "wait for Talos")+1, workflow.Step{
				Name: "check the Talos before", Do: o.RequestStep(o.verifyRollback),
			}), err
		},
	}
}

const rollbackKey workflow.Key[rollbackVersions] = "rollback"

// rollbackVersions holds the Talos version that a node runs (From) and the version that a rollback would boot (To). To is "" if unknown.
type rollbackVersions struct {
	From string `json:"from"`
	To   string `json:"to,omitempty"`
	// FromOwn and ToOwn are the IDs of their own extensions.
	FromOwn []string `json:"fromOwn,omitempty"`
	ToOwn   []string `json:"toOwn,omitempty"`
	// DiscardsStaged is set if the other Talos on the disk was never booted. The node keeps the version that it runs.
	DiscardsStaged bool `json:"givesUp,omitempty"`
}

// talosOnDisk returns the running and the other Talos on the node's disk. Either of the two recorded systems may be the running
// one, because a node can also roll back by itself. If they have the same version, their own extensions tell them apart.
func (o *Operations) talosOnDisk(ctx context.Context, s fleet.Server, runningVersion string, runningOwn []string) (rollbackVersions, error) {
	found := rollbackVersions{From: runningVersion, FromOwn: runningOwn}
	var recorded rollbackVersions
	err := o.Store.JSONSetting(ctx, rollbackVersionsKey(s), &recorded)
	switch {
	case runningVersion == recorded.To && (runningVersion != recorded.From || slices.Equal(runningOwn, recorded.ToOwn)):
		found.To, found.ToOwn = recorded.From, recorded.FromOwn
	case runningVersion == recorded.From:
		found.To, found.ToOwn = recorded.To, recorded.ToOwn
	}
	return found, err
}

// recordRollbackVersions records the two Talos versions on a node's disk. They are equal after an upgrade that only changes extensions.
func (o *Operations) recordRollbackVersions(ctx context.Context, s fleet.Server, versions rollbackVersions) error {
	return o.Store.SetJSONSetting(ctx, rollbackVersionsKey(s), versions)
}

func rollbackVersionsKey(s fleet.Server) string { return "talos-before." + s.ID }

// planRollback finds the version that the node would return to, and refuses if the node could not run it.
func (o *Operations) planRollback(ctx context.Context, req operation.Request) (versions rollbackVersions, err error) {
	s := req.Server
	if err := checkIsKubernetesNode(ctx, req); err != nil {
		return versions, err
	}
	b, err := o.BootInfo(ctx, s)
	if err != nil {
		return versions, talosUnreachableError(s, err)
	}
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil {
		return versions, err
	}
	if err := installer.checkSafeToRollBack(s, b); err != nil {
		return versions, err
	}
	if installer.BootID == b.BootID && !installer.WroteNothing { // installed but not booted
		return rollbackVersions{From: b.Tag, To: b.Tag, FromOwn: b.OwnExtensions, ToOwn: b.OwnExtensions, DiscardsStaged: true}, nil
	}

	if versions, err = o.talosOnDisk(ctx, s, b.Tag, b.OwnExtensions); err != nil {
		return versions, err
	}
	if err := o.checkRollbackConfig(ctx, s, versions); err != nil {
		return versions, err
	}
	return versions, o.checkEtcdSurvivesRollback(ctx, req, versions)
}

// checkSafeToRollBack refuses a rollback if it is unknown what an installer wrote. If the installer did not reach the boot
// loader, a rollback switches from the running Talos to one that may be half written.
func (r *installerRun) checkSafeToRollBack(s fleet.Server, bootInfo talos.BootInfo) error {
	switch {
	case r.BootID == "" || r.WroteNothing || r.hasEnded() && r.Problem == "":
		return nil
	case r.BootID == bootInfo.BootID:
		return fleet.Errorf(fleet.Refused, "the installer of Talos %s did not report success on %s: a rollback may boot a half-written Talos", r.Version, s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("if no upgrade is in progress, reboot it: %s", fleet.Command("server reboot", s.Ref()))
	case r.StartedAt.After(s.Installed.At):
		return fleet.Errorf(fleet.Refused, "the last installer on %s did not report success: the other Talos on its disk may be half written", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", upgradeInsteadHint(s))
	}
	return nil
}

// checkRollbackConfig refuses to boot a Talos that rejects the machine config on the node's disk. An older Talos that finds an
// unknown setting ends up with no config at all, and is unreachable.
func (o *Operations) checkRollbackConfig(ctx context.Context, s fleet.Server, versions rollbackVersions) error {
	_, persistent, err := o.MachineConfigs(ctx, s)
	if err != nil {
		return talosUnreachableError(s, err)
	}
	if why := machineconfig.RuleLimitReason(persistent, cmp.Or(versions.To, machineconfig.LastTalosWithRuleLimit)); why != "" && machineconfig.RuleLimitReason(persistent, versions.From) == "" {
		return fleet.Errorf(fleet.Refused, "%s cannot roll back to %s: %s", s.Name, cmp.Or(versions.To, "an unknown Talos version"), why).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("remove rule documents from its patches and apply them, or disable the cluster's firewall until it is back")
	}
	if versions.To == "" {
		return nil
	}
	why := machineconfig.IncompatibilityReason(persistent, versions.From, versions.To)
	if why == "" {
		return nil
	}
	if err := checkSupportsKubernetes(versions.To, persistent); err != nil {
		return fleet.Errorf(fleet.Refused, "%s cannot roll back to Talos %s, and Kubernetes cannot be downgraded: %w", s.Name, versions.To, err).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", upgradeInsteadHint(s))
	}
	return fleet.Errorf(fleet.Refused, "%s cannot roll back to Talos %s, which rejects its machine config: %s", s.Name, versions.To, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("see which patch sets that, and remove it: %s. Then apply the config: %s",
			fleet.Command("machine-config explain", s.Ref()), fleet.Command("server apply", s.Ref()))
}

// checkSupportsKubernetes returns an error if the Talos version does not support the Kubernetes in config. No patch can fix that.
func checkSupportsKubernetes(talosVersion string, config []byte) error {
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, component := range fleet.KubernetesComponents() {
		version := machineconfig.ImageVersion(images[component])
		if version == "" {
			continue
		}
		if err := machineconfig.CheckVersions(talosVersion, version); err != nil {
			return err
		}
	}
	return nil
}

// upgradeInsteadHint suggests a later Talos when a rollback is impossible.
func upgradeInsteadHint(s fleet.Server) fleet.Advice {
	return fleet.Advicef("if %s has a bug, a later release may fix it: %s", s.TalosVersion, fleet.Command("server upgrade", s.Ref()))
}

// checkConfigForAutoRollback refuses a machine config that the node's previous Talos would reject, while the node can still roll
// back by itself. It does so on any failure until it has been Ready once.
func (o *Operations) checkConfigForAutoRollback(ctx context.Context, req operation.Request, runningVersion string, config []byte) error {
	s := req.Server
	versions, err := o.talosOnDisk(ctx, s, runningVersion, nil) // own extensions do not change which version it is
	to := versions.To
	if err != nil || to == "" {
		return err
	}
	why := machineconfig.IncompatibilityReason(config, runningVersion, to)
	if why == "" {
		return nil
	}
	if b, err := o.BootInfo(ctx, s); err != nil || !b.CanRollBack {
		return err
	}
	hint := fleet.Advicef("wait until the node is healthy: %s", fleet.Command("cluster health", req.Cluster.Name))
	if checkSupportsKubernetes(to, config) == nil {
		hint = fleet.Advicef("%s. Or remove that setting, and apply the rest: %s", hint, fleet.Command("machine-config explain", s.Ref()))
	}
	return fleet.Errorf(fleet.Refused, "%s rolls back to Talos %s if something fails before it is Ready, and that version rejects this machine config: %s", s.Name, to, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", hint)
}

// checkEtcdSurvivesRollback refuses to roll a control plane back to a Talos whose etcd cannot read the data on its disk. Once all
// members run a new etcd minor, they write in its format.
func (o *Operations) checkEtcdSurvivesRollback(ctx context.Context, req operation.Request, versions rollbackVersions) error {
	if !operation.HasVote(req) {
		return nil
	}
	s := req.Server
	if versions.To == "" {
		return fleet.Errorf(fleet.Refused, "the Talos version that %s ran before %s is unknown, so its etcd may be unable to read the current data", s.Name, versions.From).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("if you know that it can: %s", fleet.ExternalCommand("talosctl -n %s rollback", s.Address()))
	}
	var status talos.EtcdStatus
	_, err := o.bindNodeCall(s, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", o.Prober.Query(ctx, func(ctx context.Context) (err error) {
			status, err = node.EtcdStatus(ctx)
			return err
		})
	})(ctx)
	if err != nil {
		return fleet.Errorf(fleet.Refused, "etcd of %s does not report its storage version: %s", s.Name, talos.ErrorText(err)).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s", fleet.Command("etcd status", req.Cluster.Name))
	}
	etcdMinor := machineconfig.EtcdMinorFor(versions.To)
	if !fleet.IsOlder(etcdMinor+".0", status.StorageVersion) {
		return nil
	}
	minor, _, _ := strings.Cut(strings.TrimPrefix(status.StorageVersion, "3."), ".")
	return fleet.Errorf(fleet.Refused, "%s cannot roll back to Talos %s: its etcd %s cannot read data with storage version 3.%s", s.Name, versions.To, etcdMinor, minor).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("downgrade the etcd storage version first: %s", fleet.ExternalCommand("talosctl -n %s etcd downgrade enable %s", s.Address(), etcdMinor))
}

func (o *Operations) checkRollbackRequest(ctx context.Context, req rollbackRequest) error {
	if _, err := o.planRollback(ctx, req.Request); err != nil || req.Options.LoseQuorum {
		return err
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

func (o *Operations) rollbackQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	versions, err := o.planRollback(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	q := fleet.Question{Title: fmt.Sprintf("Roll back server %s from Talos %s to %s?", req.Server.Name, versions.From, versions.To), Answers: []string{req.Server.Name}}
	switch {
	case versions.DiscardsStaged:
		q.Title = fmt.Sprintf("Discard the pending Talos upgrade on server %s and boot %s?", req.Server.Name, versions.From)
	case versions.To == "":
		q.Title = fmt.Sprintf("Roll back server %s from Talos %s to the previous version?", req.Server.Name, versions.From)
	case versions.To == versions.From:
		q.Title = fmt.Sprintf("Roll back server %s to its previous Talos %s image?", req.Server.Name, versions.To)
	}
	text, err := o.describeDowntime(ctx, req)
	if err != nil {
		return q, err
	}
	q.Text = q.Title + " " + text
	if versions.DiscardsStaged {
		q.Text += req.Warn("It does not return to an earlier Talos: it keeps " + versions.From + ".")
	}
	if versions.To == "" {
		q.Text += req.Warn("This manager has not upgraded it. If there is no other Talos on its disk, it is drained but keeps its version." +
			" If the other Talos rejects the current machine config, which cannot be checked, the node becomes unreachable.")
		return q, nil
	}
	warning, err := o.ownExtensionsWarning(ctx, req.Server, "will have", versions.ToOwn)
	q.Text += req.Warn(warning)
	return q, err
}

// ownExtensionsWarning returns a warning if the own extensions with these IDs differ from the server's settings, or else "".
func (o *Operations) ownExtensionsWarning(ctx context.Context, s fleet.Server, has string, ids []string) (string, error) {
	wanted, err := o.Store.ExtensionsOf(ctx, s)
	if err != nil || slices.Equal(ids, fleet.ExtensionIDs(wanted)) {
		return "", err
	}
	return fmt.Sprintf("It %s %s, but is configured with %s, which its next upgrade applies. To apply that now: `%s`.",
		has, describeOwnExtensions(ids), describeOwnExtensions(fleet.ExtensionIDs(wanted)), fleet.Command("server upgrade", s.Ref(), "--talos-version", verb.Current)), nil
}

// rollBack has Talos reboot into its previous version. It sends the request only once, because a second one would switch back again.
func (o *Operations) rollBack(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	if b, err := o.BootInfo(ctx, req.Server); !state.RequestedAt.IsZero() && (err != nil || b.GoingDown) { // it is restarting
		return nil
	}
	if state.RequestedAt.IsZero() {
		versions, err := o.planRollback(ctx, req)
		if err == nil {
			err = rollbackKey.Set(ctx, run, versions)
		}
		if err != nil {
			return err
		}
	}

	return o.requestShutdownOnce(ctx, run, req, false, func() error {
		run.Log(ctx, "asked Talos to boot the previous version")
		if err := o.RecordRestart(run, req.Server.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		_, err := o.bindNodeCall(req.Server, func(ctx context.Context, node *talos.Node) (string, error) { return "", node.Rollback(ctx) })(ctx)
		if fleet.KindOf(err) == fleet.NotFound {
			return noPreviousTalosError(req.Server, err)
		}
		return err
	})
}

// noPreviousTalosError reports that there is nothing to roll back to. Only an upgrade leaves a second Talos on the disk.
func noPreviousTalosError(s fleet.Server, err error) error {
	return fleet.Errorf(fleet.Refused, "%s has only Talos %s on its disk, and keeps running it: a previous version exists only after an upgrade (%w)", s.Name, s.TalosVersion, err).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", upgradeInsteadHint(s))
}

func (o *Operations) verifyRollback(ctx context.Context, run *workflow.Run, req operation.Request) error {
	versions, err := rollbackKey.Get(run)
	if err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	changed, problem := b.Tag != versions.From || !slices.Equal(b.OwnExtensions, versions.FromOwn), ""
	switch {
	case versions.To != "" && b.Tag != versions.To:
		problem = fmt.Sprintf("runs Talos %s, not %s", b.Tag, versions.To)
	case versions.To != "" && !changed && !slices.Equal(b.OwnExtensions, versions.ToOwn):
		problem = "runs the same Talos as before, with " + describeOwnExtensions(b.OwnExtensions)
	}
	if problem != "" {
		return fleet.Errorf(fleet.Refused, "%s %s", req.Server.Name, problem).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("see why: %s", operation.ServiceLogsCommand(req.Server, "machined"))
	}

	run.Log(ctx, "it runs Talos %s", b.Tag)
	warning, err := o.ownExtensionsWarning(ctx, req.Server, "has", b.OwnExtensions)
	if err != nil {
		return err
	}
	if warning != "" {
		run.Warn(ctx, "%s", warning)
	}
	if changed {
		if err := o.recordRollbackVersions(ctx, req.Server, rollbackVersions{From: b.Tag, FromOwn: b.OwnExtensions, To: versions.From, ToOwn: versions.FromOwn}); err != nil {
			return err
		}
	}
	if err := o.RecordNewImage(ctx, req.Server, b, ""); err != nil {
		return err
	}
	return o.Store.SetNodeVersions(ctx, req.Server.ID, b.Tag, req.Server.KubernetesVersion)
}

// rollbackRetryPoint resumes after the reboot if the node has rebooted by now, and otherwise starts over.
func (o *Operations) rollbackRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if op.Step == "check the Talos before" {
		return inspectNodeStep, clearDowntime(rollbackKey), nil
	}
	return o.downtimeRetryPoint(ctx, op, s)
}
