package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos keeps the version before on its disk. A node goes back to it, or gives up one that is installed and was never booted: for the boot loader
// that is the same.
func (o *Operations) rollbackWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Rollback, Precheck: o.mayRollBack, Confirmation: o.askRollBack, RetryPoint: o.rollBackAgain, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RollbackOptions
			err := run.Input(&options)
			steps := o.around(options.MovesPods(), workflow.Step{Name: "boot the Talos before", Do: o.rollBack})
			return slices.Insert(steps, stepAt(steps, "wait for Talos")+1, workflow.Step{Name: "check the Talos before", Do: o.checkRollback}), err
		},
	}
}

const rollbackKey = "rollback"

// wayBack is from which Talos to which a node goes. To is "" where nobody knows it.
type wayBack struct {
	From string `json:"from"`
	To   string `json:"to,omitempty"`
	// GivesUp: the other Talos on the disk was never booted. The node goes on with the one that it runs.
	GivesUp bool `json:"givesUp,omitempty"`
}

// before finds the Talos that is on the disk of a node beside the one that it runs, "" if nobody knows it. Which of the two on record runs may have
// changed since: a node goes back by itself, too.
func (o *Operations) before(ctx context.Context, s fleet.Server, runs string) (string, error) {
	text, err := o.Store.Setting(ctx, beforeKey(s))
	if err != nil || text == "" {
		return "", err
	}
	var w wayBack
	err = json.Unmarshal([]byte(text), &w)
	switch runs {
	case w.From:
		return w.To, err
	case w.To:
		return w.From, err
	}
	return "", err
}

// noteBefore notes which two Talos are on the disk of a node: an upgrade may bring the same version once more, with other extensions.
func (o *Operations) noteBefore(ctx context.Context, s fleet.Server, w wayBack) error {
	text, err := json.Marshal(w)
	if err != nil {
		return err
	}
	return o.Store.SetSetting(ctx, beforeKey(s), string(text))
}

func beforeKey(s fleet.Server) string { return "talos-before." + s.ID }

// foreseeRollback finds where a node goes back to, and refuses where it could not run.
func (o *Operations) foreseeRollback(ctx context.Context, in operation.Request) (w wayBack, err error) {
	s := in.Server
	if err := mayEmpty(ctx, in); err != nil {
		return w, err
	}
	b, err := o.BootInfo(ctx, s)
	if err != nil {
		return w, silentTalos(s, err)
	}
	i, err := o.installerOn(ctx, s)
	if err != nil {
		return w, err
	}
	if err := i.leavesWhole(s, b); err != nil {
		return w, err
	}
	if i.Boot == b.Boot && !i.Untouched { // installed, not booted
		return wayBack{From: b.Tag, To: b.Tag, GivesUp: true}, nil
	}

	w.From = b.Tag
	if w.To, err = o.before(ctx, s, b.Tag); err != nil {
		return w, err
	}
	if err := o.readsConfig(ctx, s, w); err != nil {
		return w, err
	}
	return w, o.readsEtcd(ctx, in, w)
}

// leavesWhole refuses a rollback where nobody knows what an installer has written. If it has not come to the boot loader, that switches away from the
// Talos that runs, and to one which may be half written.
func (i *installer) leavesWhole(s fleet.Server, b talos.Booted) error {
	switch {
	case i.Boot == "" || i.Untouched || i.over() && i.Problem == "":
		return nil
	case i.Boot == b.Boot:
		return fleet.Errorf(fleet.Refused, "the installer of Talos %s has not ended well on %s, as far as anybody knows: a rollback may boot what it has half written", i.Version, s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("if no upgrade is on its way there, reboot it: %s", fleet.Command("server reboot", s.Name))
	case i.Begun.After(s.Installed.At):
		return fleet.Errorf(fleet.Refused, "the last installer on %s did not end well, as far as anybody knows: the Talos beside the one that runs may be half written", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", laterTalos(s))
	}
	return nil
}

// readsConfig refuses to have a node boot a Talos that does not take the machine config on its disk. An older one that finds a setting there which it
// does not know has no config at all, and nobody reaches it any more.
func (o *Operations) readsConfig(ctx context.Context, s fleet.Server, w wayBack) error {
	if w.To == "" {
		return nil
	}
	_, boots, err := o.MachineConfigs(ctx, s)
	if err != nil {
		return silentTalos(s, err)
	}
	why := machineconfig.IncompatibilityReason(boots, w.From, w.To)
	if why == "" {
		return nil
	}
	if err := runsKubernetes(w.To, boots); err != nil {
		return fleet.Errorf(fleet.Refused, "%s cannot go back to Talos %s, and Kubernetes never goes back: %w", s.Name, w.To, err).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", laterTalos(s))
	}
	return fleet.Errorf(fleet.Refused, "%s cannot go back to Talos %s, which does not take its machine config: %s", s.Name, w.To, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("see which patch sets that, and take it out: %s. Then give the node its config: %s",
			fleet.Command("machine-config explain", s.Name), fleet.Command("server apply", s.Name))
}

// runsKubernetes says why a Talos refuses the Kubernetes that a machine config names, nil if it does not. No change of a patch helps then.
func runsKubernetes(talos string, config []byte) error {
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, part := range fleet.KubernetesComponents() {
		version := machineconfig.ImageVersion(images[part])
		if version == "" {
			continue
		}
		if err := machineconfig.CheckVersions(talos, version); err != nil {
			return err
		}
	}
	return nil
}

// laterTalos is what helps where no Talos before does.
func laterTalos(s fleet.Server) fleet.Advice {
	return fleet.Advicef("if %s has a fault, a later release may be without: %s", s.TalosVersion, fleet.Command("server upgrade", s.Name))
}

// fallsOn refuses a machine config for a node that goes back to the Talos before by itself if something fails, as it does until it was Ready once, where
// that Talos does not take it.
func (o *Operations) fallsOn(ctx context.Context, in operation.Request, runs string, config []byte) error {
	s := in.Server
	to, err := o.before(ctx, s, runs)
	if err != nil || to == "" {
		return err
	}
	why := machineconfig.IncompatibilityReason(config, runs, to)
	if why == "" {
		return nil
	}
	if b, err := o.BootInfo(ctx, s); err != nil || !b.OnTrial {
		return err
	}
	way := fleet.Advicef("have the node be well first: %s", fleet.Command("cluster health", in.Cluster.Name))
	if runsKubernetes(to, config) == nil {
		way = fleet.Advicef("%s. Or take that out, and give it the rest: %s", way, fleet.Command("machine-config explain", s.Name))
	}
	return fleet.Errorf(fleet.Refused, "%s goes back to Talos %s if something fails before it is Ready, and that does not take this machine config: %s", s.Name, to, why).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", way)
}

// readsEtcd refuses to have a control plane go back to a Talos whose etcd cannot read what is on its disk. Once all members run another minor of
// etcd, they write in its form.
func (o *Operations) readsEtcd(ctx context.Context, in operation.Request, w wayBack) error {
	if !operation.HasVote(in) {
		return nil
	}
	s := in.Server
	if w.To == "" {
		return fleet.Errorf(fleet.Refused, "nobody knows which Talos %s ran before %s, and whether its etcd reads the data of today", s.Name, w.From).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("if you know: %s", fleet.ExternalCommand("talosctl -n %s rollback", s.Address()))
	}
	var status talos.EtcdStatus
	_, err := o.withNode(s, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", talos.Look(ctx, func(ctx context.Context) (err error) {
			status, err = node.EtcdStatus(ctx)
			return err
		})
	})(ctx)
	if err != nil {
		return fleet.Errorf(fleet.Refused, "etcd of %s does not say in which form its data is: %s", s.Name, talos.ErrorText(err)).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at it: %s", fleet.Command("etcd status", in.Cluster.Name))
	}
	reads := machineconfig.EtcdMinorFor(w.To)
	if !machineconfig.IsOlder(reads+".0", status.Storage) {
		return nil
	}
	minor, _, _ := strings.Cut(strings.TrimPrefix(status.Storage, "3."), ".")
	return fleet.Errorf(fleet.Refused, "%s cannot go back to Talos %s: its etcd %s does not read the data, which is in the form of 3.%s", s.Name, w.To, reads, minor).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("have etcd go back to that form first: %s", fleet.ExternalCommand("talosctl -n %s etcd downgrade enable %s", s.Address(), reads))
}

func (o *Operations) mayRollBack(ctx context.Context, in operation.Request) error {
	if _, err := o.foreseeRollback(ctx, in); err != nil || in.Options.(verb.RollbackOptions).LoseQuorum {
		return err
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

func (o *Operations) askRollBack(ctx context.Context, in operation.Request) (fleet.Question, error) {
	w, err := o.foreseeRollback(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	q := fleet.Question{Title: fmt.Sprintf("Take server %s from Talos %s back to %s?", in.Server.Name, w.From, w.To), Answers: []string{in.Server.Name}}
	switch {
	case w.GivesUp:
		q.Title = fmt.Sprintf("Have server %s give up the Talos that waits for its reboot, and boot %s?", in.Server.Name, w.From)
	case w.To == "":
		q.Title = fmt.Sprintf("Take server %s from Talos %s back to the one before?", in.Server.Name, w.From)
	case w.To == w.From:
		q.Title = fmt.Sprintf("Take server %s back to the Talos %s that it ran before this one?", in.Server.Name, w.To)
	}
	text, err := o.parting(ctx, in)
	q.Text = q.Title + " " + text
	if w.To == "" {
		q.Text += " Nobody here has upgraded it. If no other Talos is on its disk, its pods move for nothing, and it goes on with the one that it runs." +
			" Nobody has checked whether that other Talos takes the machine config of today: if it does not, nobody reaches the node any more."
	}
	return q, err
}

// rollBack orders the other Talos once: the next order would switch back to the first.
func (o *Operations) rollBack(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	if b, err := o.BootInfo(ctx, in.Server); !a.RequestedAt.IsZero() && (err != nil || b.Leaving) { // on its way
		return nil
	}
	if a.RequestedAt.IsZero() {
		w, err := o.foreseeRollback(ctx, in)
		if err == nil {
			err = run.Set(ctx, rollbackKey, w)
		}
		if err != nil {
			return err
		}
	}

	return o.endBoot(ctx, run, in, false, func() error {
		run.Log(ctx, "Talos was told to boot the version before")
		if err := o.RecordRestart(run, in.Server.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		_, err := o.withNode(in.Server, func(ctx context.Context, node *talos.Node) (string, error) { return "", node.Rollback(ctx) })(ctx)
		if fleet.KindOf(err) == fleet.NotFound {
			return onlyTalos(in.Server, err)
		}
		return err
	})
}

// onlyTalos says that there is nothing to go back to. Only an upgrade leaves another Talos on the disk; an install writes one.
func onlyTalos(s fleet.Server, err error) error {
	return fleet.Errorf(fleet.Refused, "%s has no other Talos on its disk than %s, which goes on: one stays there only after an upgrade (%w)", s.Name, s.TalosVersion, err).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", laterTalos(s))
}

func (o *Operations) checkRollback(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	var w wayBack
	if _, err := run.Get(rollbackKey, &w); err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}
	if w.To != "" && b.Tag != w.To {
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s, and not %s", in.Server.Name, b.Tag, w.To).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("look why: %s", operation.ServiceLogsCommand(in.Server, "machined"))
	}
	run.Log(ctx, "it runs Talos %s", b.Tag)
	if w.From != b.Tag {
		if err := o.noteBefore(ctx, in.Server, wayBack{From: b.Tag, To: w.From}); err != nil {
			return err
		}
	}
	return o.Store.SetVersions(ctx, in.Server.ID, b.Tag, in.Server.KubernetesVersion)
}

// rollBackAgain goes on behind the reboot if the node has rebooted by now. Else it begins anew.
func (o *Operations) rollBackAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	if op.Step == "check the Talos before" {
		return firstStep, operation.ClearValues(awayKey, decisionKey, rollbackKey), nil
	}
	return o.again(ctx, op, s)
}
