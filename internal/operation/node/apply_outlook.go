package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// answerTime is how long a node may take to check a machine config.
const answerTime = 15 * time.Second

// outlook is what differs between the config that a node runs and the one that the records make, and what an apply does about it.
type outlook struct {
	patches.Difference
	stored
	how      talos.Taking // "": it has it already
	reboots  bool         // it is rebooted after its pods were moved
	warnings []error      // what speaks against the config, though it is not refused
	parts    []string     // of Kubernetes that get another version
}

// stored is which configs a node has: the one that it runs, and the one that it boots with. They differ while one waits for the next
// boot, or is tried.
type stored struct {
	runs, boots bool // that is the one of the records
	settled     bool // both are the same
	needsReboot bool // to have all of the new one in effect
	refusesNow  bool // Talos takes it with a reboot only
}

func (l *outlook) nothing() bool { return l.how == "" && !l.reboots }

// outlook asks a node what it runs, and what it says to the new config. Nothing changes.
func (o *Operations) outlook(ctx context.Context, in operation.Request) (l outlook, err error) {
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return l, err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	version, err := node.Version(ctx)
	if err != nil {
		return l, err
	}
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return l, err
	}

	with, err := o.withPatch(ctx, in)
	if err != nil {
		return l, err
	}
	if l.Difference, err = o.layers.Difference(ctx, in.Server, running, version.Tag, with...); err != nil {
		return l, err
	}
	if l.runs = l.Diff.Empty(); !l.runs {
		if l.parts, err = partsBetween(running, l.Wanted); err != nil {
			return l, l.Hide(err)
		}
	}
	if l.boots, err = l.Is(persistent); err != nil {
		return l, err
	}
	if l.settled, err = patches.Same(running, persistent); err != nil {
		return l, l.Hide(err)
	}
	_, trying, err := o.ActiveTrial(ctx, in.Server.ID) // one may have begun since the configs were read
	if err != nil {
		return l, err
	}
	if l.settled && !l.runs && !trying { // else a rehearsal would end a trial
		if l.refusesNow, err = node.Rehearse(ctx, l.Wanted); err != nil {
			return l, refusedByNode(in.Server, l.Hide(err))
		}
	}
	l.refusesNow = !l.runs && (l.refusesNow || l.Verdict.Reboots)
	l.needsReboot = !l.runs && (l.refusesNow || l.Verdict.NeedsReboot())

	options := in.Options.(verb.ApplyOptions)
	if l.how, l.reboots, err = l.decide(in.Server, options.Mode); err != nil || l.nothing() {
		return l, err
	}
	if err := l.judge(ctx, node, running, version.Tag); err != nil || l.boots || l.how == talos.OnTrial {
		return l, err
	}
	return l, o.fallsOn(ctx, in, version.Tag, l.Wanted)
}

func refusedByNode(s fleet.Server, err error) error {
	if fleet.KindOf(err) == fleet.Unavailable {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%w", err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("look which patch sets that, and change it: %s", fleet.Command("machine-config explain", s.Name))
}

// decide says how a node gets the config, and whether it is rebooted then.
func (n stored) decide(s fleet.Server, mode string) (how talos.Taking, reboots bool, err error) {
	next := talos.NextBoot
	if n.boots {
		next = ""
	}
	switch {
	case !n.settled && !n.runs && (!n.boots || mode == verb.ApplyTry):
		return "", false, fleet.Errorf(fleet.Refused, "node %s has another machine config that waits for its next boot, or tries one", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("a trial ends by itself after a minute. If it does not, reboot the node, so that it runs what it has: %s", rebootOf(s))
	case n.runs && (n.boots && mode != verb.ApplyReboot || mode == verb.ApplyTry):
		return "", false, nil
	case mode == verb.ApplyStaged:
		return next, false, nil
	case n.refusesNow && (mode == verb.ApplyNoReboot || mode == verb.ApplyTry):
		return "", false, fleet.Errorf(fleet.Refused, "Talos on %s takes this config only with a reboot", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("let it reboot: %s; or leave it to the next reboot: %s", fleet.Command("server apply", s.Name), fleet.Command("server apply", s.Name, "--mode=staged"))
	case mode == verb.ApplyTry:
		return talos.OnTrial, false, nil
	case mode == verb.ApplyNoReboot || !n.needsReboot && mode != verb.ApplyReboot:
		return talos.AtOnce, false, nil
	}
	return next, true, nil
}

// rebootOf is how a server is rebooted that runs Talos, a node or not yet one.
func rebootOf(s fleet.Server) fleet.Advice {
	if s.IsNode() {
		return fleet.Advicef("%s", fleet.Command("server reboot", s.Name))
	}
	return byForce(s)
}

// later says whether something of the config waits for a reboot that this operation does not do.
func (l *outlook) later() bool {
	return !l.reboots && l.how != talos.OnTrial && (l.needsReboot || l.how == talos.NextBoot)
}

// when says what changes, and when.
func (l *outlook) when() string {
	switch {
	case l.how == talos.NextBoot && !l.reboots:
		return fmt.Sprintf("%s: not in effect before the next reboot.", changes(len(l.Verdict.Outcomes)))
	case l.runs && l.reboots:
		return "The node had this config already."
	case l.runs:
		return "The node runs this config already, and keeps it when it boots."
	case len(l.warnings) > 0: // Talos takes it, but may not do it
		return strings.Replace(l.Verdict.DescribeTiming(l.reboots), "In effect:", "Taken by Talos:", 1)
	}
	return l.Verdict.DescribeTiming(l.reboots)
}

func changes(n int) string {
	if n == 1 {
		return "1 change"
	}
	return fmt.Sprintf("%d changes", n)
}

// says is what becomes of a node that has the config already.
func (l *outlook) says(in operation.Request) string {
	switch {
	case !l.runs:
		return fmt.Sprintf("%s has the machine config of the settings, and runs it from its next reboot on: %s", in.Server.Name, rebootOf(in.Server))
	case !l.boots:
		return fmt.Sprintf("%s tries the machine config of the settings already. To keep it: %s", in.Server.Name, fleet.Command("server keep", in.Server.Name))
	}
	return in.Server.Name + " runs the machine config of the settings already"
}

// mayApply refuses what a node would not take, or not survive.
func (o *Operations) mayApply(ctx context.Context, in operation.Request) error {
	s := in.Server
	switch {
	case !s.Assignment.Assigned():
		return fleet.Errorf(fleet.Invalid, "server %s belongs to no cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", fleet.Command("server assign", s.Name, "--cluster", fleet.NamePlaceholder))
	case s.Assignment.Draft:
		return fleet.Errorf(fleet.Refused, "the assignment of server %s is a draft", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("publish it first: %s", fleet.Command("server assign", s.Name, "--cluster", in.Cluster.Name))
	}

	if err := o.maySavePatch(ctx, in); err != nil {
		return err
	}
	l, err := o.outlook(ctx, in)
	switch kind := fleet.KindOf(err); {
	case kind == fleet.Unavailable || kind == fleet.Forbidden:
		return silentNode(in, err)
	case err != nil || !l.reboots || in.Options.(verb.ApplyOptions).LoseQuorum:
		return err
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// silentNode says of a server that cannot be asked what it runs what to do.
func silentNode(in operation.Request, err error) error {
	e := fleet.Errorf(fleet.Refused, "Talos on %s does not say what it runs: %s", in.Server.Name, talos.ErrorText(err)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: in.Server.Address()})
	if in.Server.IsNode() {
		return e.WithHint("look at the nodes: %s", fleet.Command("cluster health", in.Cluster.Name))
	}
	return e.WithHint("if Talos is not installed there yet: %s", fleet.Command("server install", in.Server.Name))
}

// askApply says what changes, and what stops for it.
func (o *Operations) askApply(ctx context.Context, in operation.Request) (fleet.Question, error) {
	l, err := o.outlook(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	if l.nothing() {
		return fleet.Question{Title: l.says(in)}, nil
	}

	q := fleet.Question{Title: fmt.Sprintf("Give %s its new machine config?", in.Server.Name), Answers: []string{in.Server.Name}}
	if l.how == talos.OnTrial {
		q.Title = fmt.Sprintf("Have %s try this machine config for %s?", in.Server.Name, fleet.FormatDuration(talos.TrialTime))
	}
	q.Text = q.Title + " " + l.when()
	if l.Deadly != "" {
		q.Text += " Left as it is on the node: " + l.Deadly + "."
	}
	q.Text += warningsText(l.warnings)
	if note := l.networkNote(); note != "" {
		q.Text += " " + note
	}
	if !l.reboots {
		return q, nil
	}
	if !in.Server.IsNode() {
		q.Text += " It reboots for that. It is no node yet: no pod moves."
		return q, nil
	}
	parting, err := o.parting(ctx, in)
	q.Text += " It reboots for that. " + parting
	return q, err
}
