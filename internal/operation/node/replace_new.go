package node

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	successionKey = "succession"
	againKey      = "again" // what was begun for this operation, and has stopped, is tried again
)

// succession is what was decided when both servers were looked at: the old one's record is free before the new one needs it.
type succession struct {
	Server string             `json:"server"` // id of the new one
	Heir   manage.Replacement `json:"heir"`
	Labels map[string]string  `json:"labels,omitempty"`
	Taints []fleet.Taint      `json:"taints,omitempty"`
	Asked  string             `json:"asked,omitempty"` // operation whose question was passed on
	Held   bool               `json:"held,omitempty"`  // its install has begun before the old server left
	// Endpoint is that of the cluster, if it is an address of the old server, and Private says of which kind; To is the one that it gets.
	Endpoint string `json:"endpoint,omitempty"`
	Private  bool   `json:"private,omitempty"`
	To       string `json:"to,omitempty"`
}

// succeeding are the steps by which the new server comes.
func (o *Operations) succeeding() []workflow.Step {
	return []workflow.Step{
		{Name: "assign the new server", Do: o.assignNew},
		{Name: operation.ReleaseStep, Do: o.installNew},
		{Name: "label the new node", Do: o.labelNew},
	}
}

// lookAtBoth decides what the new server takes over, while the old one is there to tell.
func (o *Operations) lookAtBoth(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.mayReplace(ctx, in); err != nil {
		return err
	}
	if in.Options.(verb.ReplaceOptions).Lost {
		if err := o.awaitLoss(ctx, in); err != nil {
			return err
		}
	}

	heir, s, err := o.heir(ctx, in)
	if err != nil {
		return err
	}
	next := succession{Server: s.ID, Heir: heir}
	next.noteEndpoint(in)
	if err := o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		n, err := k.Node(ctx, in.Server.Hostname())
		if fleet.KindOf(err) == fleet.NotFound {
			return nil
		}
		next.Labels, next.Taints = n.UserLabelsAndTaints()
		return err
	}); err != nil {
		return err
	}
	for _, text := range heir.Warnings {
		run.Warn(ctx, "%s", text)
	}
	return run.Set(ctx, successionKey, next)
}

// newServer reads who takes the place; nobody does of a server that only leaves.
func (o *Operations) newServer(ctx context.Context, run *workflow.Run) (next succession, s fleet.Server, err error) {
	if _, err := run.Get(successionKey, &next); err != nil || next.Server == "" {
		return next, s, err
	}
	s, err = o.Store.Server(ctx, next.Server)
	return next, s, err
}

func (o *Operations) assignNew(ctx context.Context, run *workflow.Run) error {
	next, s, err := o.newServer(ctx, run)
	if err != nil {
		return err
	}
	if next.Held { // the install has chosen the disk since
		next.Heir.Assignment.InstallDisk = s.Assignment.InstallDisk
		next.Heir.Assignment.Hostname = cmp.Or(next.Heir.Assignment.Hostname, s.Name)
	}
	if err := manage.AssignReplacement(ctx, o.layers, run.Operation().Actor, s.ID, next.Heir); err != nil {
		return err
	}
	s.Assignment = next.Heir.Assignment
	run.Log(ctx, "%s is assigned as a %s, node name %s", s.Name, s.Assignment.Role, s.Hostname())
	return nil
}

// installNew has the new server installed by an operation of its own, which asks about its disks as ever.
func (o *Operations) installNew(ctx context.Context, run *workflow.Run) error {
	next, s, err := o.newServer(ctx, run)
	if err != nil {
		return err
	}
	if err := o.takesPlace(ctx, run, s); err != nil {
		return err
	}
	if s.State == fleet.Ready { // somebody has installed it after ours had stopped
		run.Log(ctx, "%s is a node, and Ready", s.Name)
		return nil
	}
	op, err := o.installPart(ctx, run, next, s)
	if err != nil || op.State == fleet.Succeeded {
		return err
	}
	if op.Step == operation.HoldStep {
		if err := o.Engine.Wake(ctx, op.ID); err != nil {
			return err
		}
	}
	return o.awaitInstall(ctx, run, next, s, op, workflow.Wait(s.Name+" to be installed", o.Paced(operation.WakeFallbackInterval)))
}

// installPart starts the install of the new server, or finds it.
func (o *Operations) installPart(ctx context.Context, run *workflow.Run, next succession, s fleet.Server) (fleet.Operation, error) {
	install := workflow.New{Kind: verb.Install.Kind, Key: "install", ServerID: s.ID, ClusterID: run.Operation().ClusterID, Input: operation.HeldInstall{Held: next.Held}}
	return o.part(ctx, run, install, s.Name)
}

// awaitInstall returns wait, unless the install asks: then its question is passed on.
func (o *Operations) awaitInstall(ctx context.Context, run *workflow.Run, next succession, s fleet.Server, op fleet.Operation, wait error) error {
	if op.State != fleet.Asking {
		return wait
	}
	if next.Asked != op.ID+op.Question.Title {
		next.Asked = op.ID + op.Question.Title
		run.Warn(ctx, "the install of %s asks: %s To answer: %s", s.Name, op.Question.Text, fleet.Command("operation approve", op.ID))
		if err := run.Set(ctx, successionKey, next); err != nil {
			return err
		}
	}
	return workflow.Wait("an answer to the question of "+s.Name, o.Paced(operation.ChildPollInterval))
}

// takesPlace refuses a new server that is not in the cluster any more.
func (o *Operations) takesPlace(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.ClusterID == run.Operation().ClusterID {
		return nil
	}
	c, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s, which was to take the place, is not in cluster %s any more", s.Name, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment, Servers: []string{s.Name}}).
		WithHint("if it is to have the place: %s, then %s, then %s", fleet.Command("server assign", s.Name, "--cluster", c.Name), fleet.Command("server install", s.Name), operation.RetryCommand(run))
}

// heirStands has the old node stay until the new one has its place, or is ready to take it, also where a person has let days go by.
func (o *Operations) heirStands(ctx context.Context, run *workflow.Run, in operation.Request) error {
	options, ok := in.Options.(verb.ReplaceOptions)
	if !ok {
		return nil
	}
	if options.OldFirst() {
		return o.awaitPrepared(ctx, run)
	}
	_, s, err := o.newServer(ctx, run)
	if err != nil {
		return err
	}
	if err := o.takesPlace(ctx, run, s); err != nil {
		return err
	}
	return o.WaitForReadyQuietly(ctx, run, s, o.NotReadyReason)
}

// part runs an operation as a part of this one, and says how it stands. One that has stopped is tried again once with each retry of this one.
func (o *Operations) part(ctx context.Context, run *workflow.Run, n workflow.New, name string) (fleet.Operation, error) {
	id, err := run.Start(ctx, n)
	if fleet.KindOf(err) == fleet.Conflict {
		return fleet.Operation{}, workflow.Wait("another operation on "+name+" to end", o.Paced(operation.ChildPollInterval))
	}
	if err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Store.Operation(ctx, id)
	if err != nil || op.State != fleet.Failed && op.State != fleet.Cancelled {
		return op, err
	}

	again := false
	if _, err := run.Get(againKey, &again); err != nil {
		return op, err
	}
	if again {
		if err := o.Retry(ctx, run.Operation().Actor, id); err != nil {
			return op, err
		}
		if err := run.Set(ctx, againKey, nil); err != nil {
			return op, err
		}
		return o.Store.Operation(ctx, id)
	}
	return op, fleet.Errorf(fleet.Refused, "the %s of %s %s", verb.Of(op.Kind).Noun, name, operation.DescribeOutcome(op)).WithCause(op.Cause).
		WithHint("see what stopped it: %s. Then go on: %s", fleet.Command("operation show", op.ID), operation.RetryCommand(run))
}

// labelNew gives the new node the labels and taints that people gave the old one. What it has from its machine config stays.
func (o *Operations) labelNew(ctx context.Context, run *workflow.Run) error {
	next, s, err := o.newServer(ctx, run)
	if err != nil || len(next.Labels)+len(next.Taints) == 0 {
		return err
	}
	return o.withKubernetes(ctx, run.Operation().ClusterID, func(k *kube.Cluster) error {
		n, err := k.Node(ctx, s.Hostname())
		if err != nil {
			return err
		}
		labels, taints := n.MissingLabelsAndTaints(next.Labels, next.Taints)
		if err := k.SetLabels(ctx, n.Name, labels); err != nil {
			return err
		}
		if len(labels)+len(taints) > 0 {
			run.Log(ctx, "node %s has %d labels and %d taints more, as the old one had", n.Name, len(labels), len(taints))
		}
		return k.SetTaints(ctx, n.Name, taints)
	})
}
