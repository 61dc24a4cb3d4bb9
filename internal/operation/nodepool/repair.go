package nodepool

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// replacement is the input of a verb.ReplaceWorker.
type replacement struct {
	GroupID  string `json:"group"`
	ServerID string `json:"server"`
}

const (
	// resetGrace is how long a node has to come back after its reset.
	resetGrace  = 5 * time.Minute
	replacePoll = 15 * time.Second

	keepAnswer = "keep"
)

const (
	leftAloneKey   workflow.Key[bool] = "left alone"
	switchedOffKey workflow.Key[bool] = "switched off"
)

// replaceWorkerDefinition lists the steps that replace a dead member. Nothing is lost before the last one.
func (ps *Pools) replaceWorkerDefinition() operation.Definition {
	return operation.Definition{
		Verb:     verb.ReplaceWorker,
		OnCancel: func(ctx context.Context, run *workflow.Run) error { return run.CancelChildren(ctx) },
		Steps: operation.FixedSteps(
			ps.replaceStep("reset the dead server", ps.resetDeadServer),
			ps.replaceStep("wait for its node", ps.waitAfterReset),
			ps.replaceStep("switch it off", ps.switchDeadServerOff),
			ps.replaceStep("take it out of its group", ps.releaseDeadServer),
			ps.replaceStep("wait for the new worker", ps.waitForSuccessor),
			ps.replaceStep("ask before data is lost", ps.askAboutDeadServer),
			ps.replaceStep("destroy the dead server", ps.destroyDeadServer),
		),
	}
}

// deadServer is the subject of a replacement.
type deadServer struct {
	fleet.Server
	groupID string
}

// replaceStep returns a step that does nothing once an earlier one has left the server alone.
func (ps *Pools) replaceStep(name string, do func(context.Context, *workflow.Run, deadServer) error) workflow.Step {
	return workflow.Step{Name: name, Do: func(ctx context.Context, run *workflow.Run) error {
		if _, ended, err := leftAloneKey.Lookup(run); ended || err != nil {
			return err
		}
		var in replacement
		if err := run.Input(&in); err != nil {
			return err
		}
		if g, err := ps.Store.WorkerGroup(ctx, in.GroupID); err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		} else if g.Hold.Paused {
			return pausedError(g)
		}
		if children, err := run.Children(ctx); err != nil {
			return err
		} else if len(children) > 0 { // it deletes the server's record
			return ps.waitForDestroy(ctx, run, children[0])
		}

		s, err := ps.Store.Server(ctx, in.ServerID)
		if fleet.KindOf(err) == fleet.NotFound || err == nil && s.Assignment.ClusterID != run.Operation().ClusterID {
			return leaveAlone(ctx, run, "the dead server has already left the cluster")
		}
		if err != nil {
			return err
		}
		return do(ctx, run, deadServer{s, in.GroupID})
	}}
}

// leaveAlone ends a replacement early, without an error.
func leaveAlone(ctx context.Context, run *workflow.Run, why string) error {
	run.Log(ctx, "%s", why)
	run.SetOutcome(fleet.Capitalize(why))
	return leftAloneKey.Set(ctx, run, true)
}

// reasonToSpare looks again, and returns why the server must not be replaced after all, or "".
func (ps *Pools) reasonToSpare(ctx context.Context, s deadServer) (string, error) {
	f, err := ps.load(ctx, s.groupID)
	if fleet.KindOf(err) == fleet.NotFound {
		return "the node pool of " + s.Name + " was deleted", nil
	}
	if err != nil {
		return "", err
	}
	if err := ps.observe(ctx, &f); err != nil {
		return "", err
	}
	switch m, isMember := f.member(s.ID); {
	case !isMember || m.State == client.MemberLeaving || f.group.ReplaceAfter == 0:
		return "auto-repair no longer applies to " + s.Name, nil
	case m.State == client.MemberReady || f.seesCluster && !m.isSilent:
		return s.Name + " is reachable again and is not replaced", nil
	default:
		return replaceHold(f, m).Reason, nil
	}
}

func (ps *Pools) resetDeadServer(ctx context.Context, run *workflow.Run, s deadServer) error {
	if why, err := ps.reasonToSpare(ctx, s); err != nil {
		return err
	} else if why != "" {
		return leaveAlone(ctx, run, why)
	}
	if err := ps.sendReset(ctx, run, s.Server, provider.HardReset); err != nil {
		return err
	}
	run.Log(ctx, "%s is unreachable from Kubernetes and the manager, and all other nodes are healthy: resetting it once", s.Name)
	return nil
}

func (ps *Pools) sendReset(ctx context.Context, run *workflow.Run, s fleet.Server, kind provider.Reset) error {
	if err := ps.Revisions.CheckNotStale(ctx, run, s.AccountID); err != nil {
		return err
	}
	driver, err := ps.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return err
	}
	return ps.WaitIfBusy(ps.Nodes.ResetServer(ctx, s, driver, kind), "Hetzner to accept a request for "+s.Name)
}

func (ps *Pools) waitAfterReset(ctx context.Context, run *workflow.Run, s deadServer) error {
	if reason, err := ps.Nodes.NotReadyReason(ctx, s.Server); err == nil && reason == "" {
		return leaveAlone(ctx, run, s.Name+" is Ready again after its reset")
	}
	if ps.Now().Sub(run.StepStarted()) < ps.Paced(resetGrace) {
		return ps.Wait(s.Name+" to come back", replacePoll)
	}
	return nil
}

// switchDeadServerOff makes sure that no volume has two writers.
func (ps *Pools) switchDeadServerOff(ctx context.Context, run *workflow.Run, s deadServer) error {
	_, decided, err := switchedOffKey.Lookup(run)
	if err != nil {
		return err
	}
	if !decided {
		if why, err := ps.reasonToSpare(ctx, s); err != nil {
			return err
		} else if why != "" {
			return leaveAlone(ctx, run, why)
		}
		run.Log(ctx, "the reset did not help: powering off %s", s.Name)
		if err := switchedOffKey.Set(ctx, run, true); err != nil {
			return err
		}
	}

	if power, err := ps.Power(ctx, s.Server); err != nil {
		return err
	} else if power == fleet.PowerOff {
		ps.releaseVolumes(ctx, run, s.Server)
		return nil
	}
	if ps.Prober.Talos(ctx, s.Server).Err == nil { // the decision may be from before a restart of the manager
		return leaveAlone(ctx, run, describeAlive(s.Name))
	}
	return cmp.Or[error](ps.sendReset(ctx, run, s.Server, provider.PowerOff), ps.WaitAtMost(s.Name+" to power off", replacePoll, operation.BusyTimeout))
}

// releaseVolumes lets the pods of a server that is off start elsewhere. A failure only delays them until it is destroyed.
func (ps *Pools) releaseVolumes(ctx context.Context, run *workflow.Run, s fleet.Server) {
	k, err := ps.Nodes.Kubernetes(ctx, s.Assignment.ClusterID)
	if err == nil {
		defer k.Close()
		_, err = k.SetOutOfService(ctx, s.Hostname())
	}
	if err != nil {
		run.Log(ctx, "the volumes of %s stay attached for now: %s", s.Name, err)
	}
}

// releaseDeadServer makes the pool one short, so that it orders a server as it does for any other.
func (ps *Pools) releaseDeadServer(ctx context.Context, run *workflow.Run, s deadServer) error {
	f, err := ps.load(ctx, s.groupID)
	m, isMember := f.member(s.ID)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && !isMember {
		return nil
	}
	if err != nil {
		return err
	}

	err = ps.edit(ctx, f.group, func(e *store.Edit, g *fleet.WorkerGroup) error {
		g.Revision++
		if err := releaseMember(ctx, e, g, m.Member, true); err != nil {
			return err
		}
		return e.Audit(ctx, poolActor, "group.replace", "server", s.ID, "node pool "+g.Name+" replaces "+s.Name)
	})
	if err != nil {
		return ps.WaitIfBusy(err, "another change to the node pool")
	}
	run.Log(ctx, "%s has left node pool %s, which orders a replacement", s.Name, f.group.Name)
	return ps.Reconcile(s.groupID)
}

func (ps *Pools) waitForSuccessor(ctx context.Context, run *workflow.Run, s deadServer) error {
	f, err := ps.load(ctx, s.groupID)
	if fleet.KindOf(err) == fleet.NotFound {
		return leaveAlone(ctx, run, "the node pool was deleted: "+s.Name+" stays powered off and is billed until it is destroyed")
	}
	if err != nil {
		return err
	}
	if ready := len(f.inState(client.MemberReady)); ready < f.group.Count {
		return ps.Wait(fmt.Sprintf("node pool %s to have %d Ready workers", f.group.Name, f.group.Count), replacePoll)
	}
	run.Log(ctx, "node pool %s has %d Ready workers again", f.group.Name, f.group.Count)
	return nil
}

// askAboutDeadServer asks if volumes of pods would be lost. In a cluster with approvals it always asks: the manager is the first
// to want the deletion, and whoever answers is the second.
func (ps *Pools) askAboutDeadServer(ctx context.Context, run *workflow.Run, s deadServer) error {
	switch answer, _ := run.Answer(); answer {
	case s.Name:
		return nil
	case keepAnswer:
		return leaveAlone(ctx, run, s.Name+" is kept: it stays powered off and is billed until it is destroyed")
	}
	needsApproval, err := ps.Store.RequiresApproval(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	impact, err := ps.assessRemoval(ctx, s.Server)
	if err != nil {
		return ps.Wait("Kubernetes to list its volumes", replacePoll)
	}

	q := fleet.Question{Title: "Destroy the dead server " + s.Name + "?", Answers: []string{keepAnswer, s.Name}}
	switch claims := impact.DescribeClaims(); {
	case len(claims) > 0:
		q.Detail = "A new worker has replaced it." + operation.JoinSentences(claims)
	case needsApproval:
		q.Detail = "A new worker has replaced it. This cluster requires confirmation before anything is deleted."
	default:
		return nil
	}
	q.Choices = []fleet.QuestionChoice{
		{Answer: keepAnswer, Label: "Keep", Meaning: "It stays powered off, keeps its disk, and is billed until you destroy it."},
		{Answer: s.Name, Label: "Destroy", Meaning: "It leaves the cluster. If the manager created it, it is deleted with its disk."},
	}
	q.Text = fmt.Sprintf("%s %s To destroy it, answer %s. To keep it powered off, answer %s", q.Title, q.Detail, s.Name, keepAnswer)
	return workflow.Ask(q)
}

func (ps *Pools) destroyDeadServer(ctx context.Context, run *workflow.Run, s deadServer) error {
	if power, err := ps.Power(ctx, s.Server); err != nil {
		return err
	} else if power != fleet.PowerOff {
		return leaveAlone(ctx, run, "someone powered "+s.Name+" back on: it is kept, outside the node pool")
	}
	id, err := run.StartChild(ctx, workflow.Request{
		Kind: verb.DestructionVerb().Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Key: s.ID, Actor: poolActor,
		Input: verb.DestroyOptions{Confirmation: verb.Confirmation{Yes: true}, Lost: true},
	})
	if err != nil {
		return ps.WaitIfBusy(err, "the other operation on "+s.Name)
	}
	run.Log(ctx, "destroying %s in operation %s", s.Name, id)
	return ps.Wait("the dead server to be destroyed", replacePoll)
}

func (ps *Pools) waitForDestroy(ctx context.Context, run *workflow.Run, child fleet.Operation) error {
	switch {
	case child.State == fleet.Succeeded:
		return nil
	case child.State.IsFinal() && child.FinishedAt.After(run.StepStarted()):
		return workflow.Permanent(fleet.Errorf(fleet.Refused, "the dead server was not destroyed: %s", operation.DescribeOutcome(child)).
			WithHint("it is still billed. To retry: %s", operation.RetryCommand(run)))
	case child.State.IsFinal(): // a user has retried this operation
		if err := ps.Resume(ctx, child.ID); err != nil {
			return err
		}
	}
	return ps.Wait("the dead server to be destroyed", replacePoll)
}
