package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type encryptRequest = operation.TypedRequest[verb.EncryptOptions]

// Talos encrypts a volume only when it creates it. So a running node's disks follow its settings in one of two ways: keys are
// changed one at a time, each with a reboot, or the volume is deleted and recreated.
//
//	compare ──▶ drain ──▶ new keys, reboot (repeated) ──▶ delete EPHEMERAL, reboot ──▶ node is back ──▶ verify
//	                                                      delete STATE, reboot, resend config
func (o *Operations) encryptDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Encrypt, Precheck: operation.TypedCheck(o.checkEncrypt), Confirmation: o.encryptQuestion,
		RetryPoint: o.encryptRetryPoint, OnFail: o.releaseCordonUnlessWiping, OnCancel: o.releaseCordonUnlessWiping,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.EncryptOptions
			err := run.Input(&options)
			steps := o.withDowntimeSteps(options.MovesPods(),
				workflow.Step{Name: "change the keys", Do: o.RequestStep(o.changeKeys)},
				workflow.Step{Name: recreateVolumesStep, Do: o.RequestStep(o.recreateVolumes)},
				workflow.Step{Name: "hand over the config", Do: o.RequestStep(o.redeliverConfig)},
			)
			for i := range steps {
				steps[i].Do = onlyIfDisksDiffer(steps[i].Do)
			}
			return append(
				append([]workflow.Step{{Name: compareDisksStep, Do: o.RequestStep(o.compareDisks)}}, steps...),
				workflow.Step{Name: "look how its disks open", Do: o.RequestStep(o.verifyEncryption)},
			), err
		},
	}
}

const (
	compareDisksStep    = "compare the disks"
	recreateVolumesStep = "make the volumes anew"
)

const encryptStateKey workflow.Key[encryptState] = "disks"

// encryptState is the stored progress of an encryption change. It holds no secrets.
type encryptState struct {
	DisksDiffer       bool     `json:"differ,omitempty"`
	VolumesToRecreate []string `json:"anew,omitempty"`
	KeyChangesNeeded  int      `json:"keys,omitempty"` // how many configs with new keys the node must get
	KeyChangesSent    int      `json:"given,omitempty"`
	KeysOnDisk        bool     `json:"settled,omitempty"` // the disks have the keys of the config
	NeedsExtraBoot    bool     `json:"later,omitempty"`   // the keys reach STATE only after another boot
	// PushedAt is when the config was sent to the machine in maintenance mode, which takes some seconds to leave that mode.
	PushedAt time.Time `json:"pushed,omitzero"`
}

// onlyIfDisksDiffer wraps a step so that it does nothing if the disks already match the settings.
func onlyIfDisksDiffer(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		if progress, err := encryptStateKey.Get(run); err != nil || !progress.DisksDiffer {
			return run.NotNeeded(err)
		}
		return do(ctx, run)
	}
}

func (o *Operations) compareDisks(ctx context.Context, run *workflow.Run, req operation.Request) error {
	plan, err := o.planEncryption(ctx, req)
	if err == nil {
		err = o.checkEncryptPlan(ctx, req, plan)
	}
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	if len(plan.changes) == 0 {
		run.Log(ctx, "the disks of %s match the saved config", req.Server.Name)
		return nil
	}
	progress := encryptState{DisksDiffer: true, VolumesToRecreate: plan.volumesToRecreate(), KeyChangesNeeded: plan.countKeyChanges(), KeysOnDisk: plan.hasKeysOnDisk()}
	run.Log(ctx, "%s", plan.describe())
	return encryptStateKey.Set(ctx, run, progress)
}

// checkEncrypt refuses a change that the node would not come back from.
func (o *Operations) checkEncrypt(ctx context.Context, req encryptRequest) error {
	if !req.Server.IsNode() {
		return notANodeError(req.Request, fleet.Advicef("an install encrypts its disks as configured: %s", fleet.Command("server install", req.Server.Ref())))
	}
	plan, err := o.planEncryption(ctx, req.Request)
	switch kind := fleet.KindOf(err); {
	case kind == fleet.Unavailable || kind == fleet.Forbidden:
		return configUnreadableError(req.Request, err)
	case err != nil:
		return err
	case len(plan.changes) == 0:
		return nil
	}
	if err := o.checkEncryptPlan(ctx, req.Request, plan); err != nil {
		return err
	}
	if includesEtcdVolume(plan.volumesToRecreate(), plan.volumes) { // a quorum lost together with its data does not come back
		if err := o.checkCanLeaveEtcd(ctx, req.Request); err != nil {
			return err
		}
	}
	if req.Options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// encryptQuestion describes what is deleted and how often the node reboots.
func (o *Operations) encryptQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	plan, err := o.planEncryption(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	if len(plan.changes) == 0 {
		return fleet.Question{Title: fmt.Sprintf("The disks of %s match the saved config", req.Server.Name)}, nil
	}
	q := fleet.Question{Title: fmt.Sprintf("Change the disk encryption of %s?", req.Server.Name), Answers: []string{req.Server.Name}}
	downtime, err := o.describeStop(ctx, req, stopOfEncryption(req, plan.volumesToRecreate()))
	q.Text = strings.Join([]string{q.Title, plan.describe(), downtime}, " ")
	if slices.Contains(plan.volumesToRecreate(), ephemeralVolume) {
		q.Text += " Pod data on its disk is lost."
	}
	return q, err
}

func stopOfEncryption(req operation.Request, recreated []string) kube.Stop {
	stop := stopOf(req)
	if slices.ContainsFunc(recreated, func(volume string) bool { return volume != stateVolume }) {
		stop.Fate = kube.LosesDisks
	}
	return stop
}

// verifyEncryption checks that the disks now match the settings.
func (o *Operations) verifyEncryption(ctx context.Context, run *workflow.Run, req operation.Request) error {
	progress, err := encryptStateKey.Get(run)
	if err != nil || !progress.DisksDiffer {
		return run.NotNeeded(err)
	}
	plan, err := o.planEncryption(ctx, req)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	for _, c := range groupDiskChanges(plan.changes) {
		return fleet.Errorf(fleet.Refused, "the disks of %s do not match the saved config: %s", req.Server.Name, describeDiskChange(c...)).
			WithHint("if the saved config has since changed: %s", operation.RetryCommand(run))
	}
	if why := plan.keyErrors(); why != "" {
		return fleet.Errorf(fleet.Refused, "%s unlocks its disks, but lacks some configured keys: %s", req.Server.Name, why).
			WithHint("find the cause, and reboot it: Talos retries at each boot. %s", fleet.Command("server reboot", req.Server.Ref()))
	}
	for _, v := range plan.volumes {
		if slot := v.KeySlot; slot != nil {
			run.Log(ctx, "volume %s unlocks with the key in slot %d", v.Name, *slot)
		}
	}
	rendered, err := o.Renderer.MachineConfig(ctx, req.Server)
	if err == nil {
		err = o.RecordConfigDrift(ctx, req.Server, rendered)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		return nil // it is compared again soon
	}
	return err
}

// encryptRetryPoint starts over with the comparison. A node that has lost its machine config gets it first.
func (o *Operations) encryptRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, compareDisksStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	state, _, err := downtimeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, bootErr := o.BootID(ctx, s); bootErr != nil && !state.RequestedAt.IsZero() && operation.HasReachedStep(op, recreateVolumesStep) { // it is restarting
		return "", nil, nil
	}
	return compareDisksStep, clearDowntime(encryptStateKey), nil
}

// groupDiskChanges groups the volumes that get the same change.
func groupDiskChanges(changes []diff.EncryptionChange) (groups [][]diff.EncryptionChange) {
	for _, c := range changes {
		i := slices.IndexFunc(groups, func(group []diff.EncryptionChange) bool {
			return group[0].RecreateReason == c.RecreateReason && group[0].NewKeys == c.NewKeys && group[0].KeyChanges == c.KeyChanges
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], c)
	}
	return groups
}

// describeDiskChange describes the change of one group of volumes in a sentence.
func describeDiskChange(group ...diff.EncryptionChange) string {
	names, c, subject, is, gets := []string{}, group[0], "volume", "is", "gets"
	for _, d := range group {
		names = append(names, d.Volume)
	}
	if len(group) > 1 {
		subject, is, gets = "volumes", "are", "get"
	}
	subject += " " + strings.Join(names, " and ")
	switch {
	case c.RecreateReason != "" && c.NewKeys == "":
		return fmt.Sprintf("%s %s deleted, and recreated without encryption", subject, is)
	case c.RecreateReason != "":
		return fmt.Sprintf("%s %s deleted, and recreated with the keys %s", subject, is, c.NewKeys)
	}
	return fmt.Sprintf("%s %s the keys %s, with at least %s", subject, gets, c.NewKeys, fleet.FormatCount(c.KeyChanges, "reboot"))
}
