package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos encrypts a volume when it makes it, and never later. So the disks of a node that runs follow its settings in one of two ways: keys are
// changed one after the other, each with a reboot; or the volume is deleted, and made anew.
//
//	compare ──▶ its pods move ──▶ other keys, reboot (again and again) ──▶ EPHEMERAL deleted, reboot             ──▶ it is back ──▶ look
//	                                                                       STATE deleted, reboot, config once more
func (o *Operations) encryptWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Encrypt, Precheck: o.mayEncrypt, Confirmation: o.askEncrypt, RetryPoint: o.encryptAgain, OnFail: o.stayAway, OnCancel: o.stayAway,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.EncryptOptions
			err := run.Input(&options)
			steps := o.around(options.MovesPods(),
				workflow.Step{Name: "change the keys", Do: o.changeKeys},
				workflow.Step{Name: makeAnew, Do: o.makeAnew},
				workflow.Step{Name: "hand over the config", Do: o.configureAgain},
			)
			for i := range steps {
				steps[i].Do = ifDisksDiffer(steps[i].Do)
			}
			return append(append([]workflow.Step{{Name: compareDisks, Do: o.compareDisks}}, steps...), workflow.Step{Name: "look how its disks open", Do: o.lookAtDisks}), err
		},
	}
}

const (
	compareDisks = "compare the disks"
	makeAnew     = "make the volumes anew"
	disksKey     = "disks"
)

// disks is what is remembered of a node whose disks change. It holds no secrets.
type disks struct {
	Differ  bool     `json:"differ,omitempty"`
	Anew    []string `json:"anew,omitempty"`    // volumes that are deleted
	Keys    int      `json:"keys,omitempty"`    // how often it is to get other keys
	Given   int      `json:"given,omitempty"`   // how often it got some
	Settled bool     `json:"settled,omitempty"` // the keys on its disks are those of its config
	Later   bool     `json:"later,omitempty"`   // it takes another boot until they are on STATE
	// Pushed is when a machine in maintenance mode got the config: it needs some seconds to leave that.
	Pushed time.Time `json:"pushed,omitzero"`
}

func disksOf(run *workflow.Run) (d disks, err error) {
	_, err = run.Get(disksKey, &d)
	return d, err
}

// ifDisksDiffer is a step that only a node goes whose disks are not as its settings say.
func ifDisksDiffer(do func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		if d, err := disksOf(run); err != nil || !d.Differ {
			return err
		}
		return do(ctx, run)
	}
}

func (o *Operations) compareDisks(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	l, err := o.lookInto(ctx, in)
	if err == nil {
		err = o.mayBecome(ctx, in, l)
	}
	if err != nil {
		return o.notNow(in, err)
	}
	if len(l.changes) == 0 {
		run.Log(ctx, "the disks of %s are as its settings say", in.Server.Name)
		return nil
	}
	d := disks{Differ: true, Anew: l.anew(), Keys: l.keys(), Settled: l.settled()}
	run.Log(ctx, "%s", l.says())
	return run.Set(ctx, disksKey, d)
}

// mayEncrypt refuses what a node would not come back from.
func (o *Operations) mayEncrypt(ctx context.Context, in operation.Request) error {
	if !in.Server.IsNode() {
		return noNode(in, fleet.Advicef("an install encrypts its disks as the settings say: %s", fleet.Command("server install", in.Server.Name)))
	}
	l, err := o.lookInto(ctx, in)
	switch kind := fleet.KindOf(err); {
	case kind == fleet.Unavailable || kind == fleet.Forbidden:
		return silentNode(in, err)
	case err != nil:
		return err
	case len(l.changes) == 0:
		return nil
	}
	if err := o.mayBecome(ctx, in, l); err != nil {
		return err
	}
	if hasEtcd(l.anew(), l.volumes) { // a quorum that is lost with its data does not come back
		if err := o.mayLeaveEtcd(ctx, in); err != nil {
			return err
		}
	}
	if in.Options.(verb.EncryptOptions).LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// askEncrypt names what is deleted, and how often the node reboots.
func (o *Operations) askEncrypt(ctx context.Context, in operation.Request) (fleet.Question, error) {
	l, err := o.lookInto(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	if len(l.changes) == 0 {
		return fleet.Question{Title: fmt.Sprintf("The disks of %s are as its settings say", in.Server.Name)}, nil
	}
	q := fleet.Question{Title: fmt.Sprintf("Change how the disks of %s are encrypted?", in.Server.Name), Answers: []string{in.Server.Name}}
	parting, err := o.parting(ctx, in)
	q.Text = strings.Join([]string{q.Title, l.says(), parting}, " ")
	if slices.Contains(l.anew(), ephemeral) {
		q.Text += " What pods keep on its disk is lost."
	}
	return q, err
}

// lookAtDisks makes sure that the disks are what they were to become.
func (o *Operations) lookAtDisks(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	d, err := disksOf(run)
	if err != nil || !d.Differ {
		return err
	}
	l, err := o.lookInto(ctx, in)
	if err != nil {
		return o.notNow(in, err)
	}
	for _, c := range grouped(l.changes) {
		return fleet.Errorf(fleet.Refused, "the disks of %s are not as its settings say: %s", in.Server.Name, changeOf(c...)).
			WithHint("if the settings have changed meanwhile: %s", operation.RetryCommand(run))
	}
	if why := l.failed(); why != "" {
		return fleet.Errorf(fleet.Refused, "%s opens its disks, but has not all keys that its settings name: %s", in.Server.Name, why).
			WithHint("find out why, and reboot it: Talos tries again at each boot. %s", fleet.Command("server reboot", in.Server.Name))
	}
	for _, v := range l.volumes {
		if slot := v.Slot; slot != nil {
			run.Log(ctx, "volume %s opens with the key in slot %d", v.Name, *slot)
		}
	}
	made, err := o.Renderer.MachineConfig(ctx, in.Server)
	if err == nil {
		err = o.RecordConfigDrift(ctx, in.Server, made)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		return nil // it is asked again soon
	}
	return err
}

// encryptAgain compares the disks anew. A node that has no machine config gets it first.
func (o *Operations) encryptAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	if !operation.HasReachedStep(op, compareDisks) { // nobody has agreed to it
		return "", nil, nil
	}
	a, err := o.awayIn(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, silent := o.BootID(ctx, s); silent != nil && !a.RequestedAt.IsZero() && operation.HasReachedStep(op, makeAnew) { // on its way
		return "", nil, nil
	}
	return compareDisks, operation.ClearValues(awayKey, decisionKey, disksKey), nil
}

// grouped has together volumes to which the same happens.
func grouped(changes []diff.EncryptionChange) (groups [][]diff.EncryptionChange) {
	for _, c := range changes {
		i := slices.IndexFunc(groups, func(g []diff.EncryptionChange) bool {
			return g[0].RecreateReason == c.RecreateReason && g[0].NewKeys == c.NewKeys && g[0].KeyChanges == c.KeyChanges
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], c)
	}
	return groups
}

// changeOf says in a sentence what happens to volumes that are alike.
func changeOf(all ...diff.EncryptionChange) string {
	names, c, who, is, gets := []string{}, all[0], "volume", "is", "gets"
	for _, d := range all {
		names = append(names, d.Volume)
	}
	if len(all) > 1 {
		who, is, gets = "volumes", "are", "get"
	}
	who += " " + strings.Join(names, " and ")
	switch {
	case c.RecreateReason != "" && c.NewKeys == "":
		return fmt.Sprintf("%s %s deleted, and made anew without encryption", who, is)
	case c.RecreateReason != "":
		return fmt.Sprintf("%s %s deleted, and made anew with the keys %s", who, is, c.NewKeys)
	}
	return fmt.Sprintf("%s %s the keys %s, with at least %s", who, gets, c.NewKeys, reboots(c.KeyChanges))
}
