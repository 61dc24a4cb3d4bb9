package node

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	replaceStateKey workflow.Key[replaceState] = "succession"
)

// replaceState stores what was decided when both servers were inspected. The old server's assignment is gone before the new one needs it.
type replaceState struct {
	NewServerID       string             `json:"server"`
	Replacement       manage.Replacement `json:"heir"`
	Labels            map[string]string  `json:"labels,omitempty"`
	Taints            []fleet.Taint      `json:"taints,omitempty"`
	ForwardedQuestion string             `json:"asked,omitempty"`    // operation ID and title of the question last passed on
	InstallHeld       bool               `json:"held,omitempty"`     // the install began before the old server left
	Delivery          fleet.Delivery     `json:"delivery,omitempty"` // of the new server's machine config
	// OldEndpoint is the cluster's endpoint if it points to the old server. NewEndpoint replaces it.
	OldEndpoint       string `json:"endpoint,omitempty"`
	EndpointIsPrivate bool   `json:"private,omitempty"`
	NewEndpoint       string `json:"to,omitempty"`
}

func (o *Operations) newServerJoinSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "assign the new server", Do: o.assignSuccessor},
		{Name: operation.ReleaseStep, Do: o.installSuccessor},
		{Name: "label the new node", Do: o.labelSuccessor},
	}
}

// planReplacement records what the new server inherits, while the old one still has it.
func (o *Operations) planReplacement(ctx context.Context, run *workflow.Run, req replaceRequest) error {
	if err := o.checkReplace(ctx, req); err != nil {
		return err
	}
	if req.Options.Lost {
		if err := o.waitUntilKnownDead(ctx, req.Request); err != nil {
			return err
		}
	}

	replacement, s, err := o.planSuccessor(ctx, req)
	if err != nil {
		return err
	}
	state := replaceState{NewServerID: s.ID, Replacement: replacement, Delivery: fleet.DefaultDelivery(o.URL, s)}
	state.recordEndpoint(req.Request)
	if err := o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		n, err := k.Node(ctx, req.Server.Hostname())
		if fleet.KindOf(err) == fleet.NotFound {
			return nil
		}
		state.Labels, state.Taints = n.UserLabelsAndTaints()
		return err
	}); err != nil {
		return err
	}
	for _, text := range replacement.Warnings {
		run.Warn(ctx, "%s", text)
	}
	return replaceStateKey.Set(ctx, run, state)
}

// loadSuccessor returns the stored state and the new server, which is zero if the old one only leaves.
func (o *Operations) loadSuccessor(ctx context.Context, run *workflow.Run) (state replaceState, s fleet.Server, err error) {
	if state, err = replaceStateKey.Get(run); err != nil || state.NewServerID == "" {
		return state, s, err
	}
	s, err = o.Store.Server(ctx, state.NewServerID)
	return state, s, err
}

func (o *Operations) assignSuccessor(ctx context.Context, run *workflow.Run) error {
	state, s, err := o.loadSuccessor(ctx, run)
	if err != nil {
		return err
	}
	if state.InstallHeld { // the install has chosen the disk since
		state.Replacement.Assignment.InstallDisk = s.Assignment.InstallDisk
		state.Replacement.Assignment.PrivateIP = cmp.Or(state.Replacement.Assignment.PrivateIP, s.Assignment.PrivateIP)
		state.Replacement.Assignment.Hostname = cmp.Or(state.Replacement.Assignment.Hostname, s.Name)
	}
	if err := manage.AssignReplacement(ctx, o.layers, run.Operation().Actor, s.ID, state.Replacement); err != nil {
		return err
	}
	s.Assignment = state.Replacement.Assignment
	if state.InstallHeld && !s.IsNode() { // the assignment has overwritten the network settings that the install saved
		if _, err := o.PrivateNetwork().Join(ctx, run.Operation().Actor, &s); err != nil {
			return err
		}
	}
	run.Log(ctx, "%s is assigned as a %s, node name %s", s.Name, s.Assignment.Role, s.Hostname())
	return nil
}

// installSuccessor installs the new server in a child operation, which asks about its disks as usual.
func (o *Operations) installSuccessor(ctx context.Context, run *workflow.Run) error {
	state, s, err := o.loadSuccessor(ctx, run)
	if err != nil {
		return err
	}
	if err := o.checkSuccessorAssigned(ctx, run, s); err != nil {
		return err
	}
	if s.State == fleet.Ready { // it was installed separately after our install stopped
		run.Log(ctx, "%s has joined and is Ready", s.Name)
		return nil
	}
	op, err := o.ensureInstallChild(ctx, run, state, s)
	if err != nil || op.State == fleet.Succeeded {
		return err
	}
	if op.Step == operation.HoldStep {
		if err := o.Engine.Wake(ctx, op.ID); err != nil {
			return err
		}
	}
	return o.forwardInstallQuestion(ctx, run, state, s, op, o.Wait(s.Name+" to be installed", operation.WakeFallbackInterval))
}

// ensureInstallChild starts the new server's install, or finds the existing one.
func (o *Operations) ensureInstallChild(ctx context.Context, run *workflow.Run, state replaceState, s fleet.Server) (fleet.Operation, error) {
	input := operation.HeldInstall{Held: state.InstallHeld, Delivery: state.Delivery}
	install := workflow.Request{Kind: verb.Install.Kind, Key: "install", ServerID: s.ID, ClusterID: run.Operation().ClusterID, Input: input}
	return operation.EnsureChild(ctx, o.Runner, run, install, s.Name)
}

// forwardInstallQuestion logs the install's open question once and waits for the answer. If there is no question, it returns pause.
func (o *Operations) forwardInstallQuestion(ctx context.Context, run *workflow.Run, state replaceState, s fleet.Server, install fleet.Operation, pause error) error {
	if install.State != fleet.Asking {
		return pause
	}
	if state.ForwardedQuestion != install.ID+install.Question.Title {
		state.ForwardedQuestion = install.ID + install.Question.Title
		run.Warn(ctx, "the install of %s needs input: %s To answer: %s", s.Name, install.Question.Text, fleet.Command("operation approve", install.ID))
		if err := replaceStateKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
	return o.Wait("your input on "+s.Name, operation.ChildPollInterval)
}

// checkSuccessorAssigned refuses a new server that is no longer assigned to the cluster.
func (o *Operations) checkSuccessorAssigned(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.ClusterID == run.Operation().ClusterID {
		return nil
	}
	c, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	return fleet.Errorf(fleet.Refused, "the replacement server %s is no longer in cluster %s", s.Name, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment, Servers: []string{s.Name}}).
		WithHint("to use it as the replacement: %s, then %s, then %s", fleet.Command("server assign", s.Ref(), "--cluster", c.Name), fleet.Command("server install", s.Ref()), operation.RetryCommand(run))
}

// waitUntilSuccessorCanTakeOver keeps the old node of a replacement up until the new one is Ready or prepared to join. It
// returns nil for other operations. It checks on every call, because days may have passed since the last step.
func (o *Operations) waitUntilSuccessorCanTakeOver(ctx context.Context, run *workflow.Run, req operation.Request) error {
	options, ok := req.Options.(verb.ReplaceOptions)
	if !ok {
		return nil
	}
	if options.RemovesOldFirst() {
		return o.waitForSuccessorPrepared(ctx, run)
	}
	_, s, err := o.loadSuccessor(ctx, run)
	if err != nil {
		return err
	}
	if err := o.checkSuccessorAssigned(ctx, run, s); err != nil {
		return err
	}
	return o.WaitForReadyQuietly(ctx, run, s, o.NotReadyReason)
}

// labelSuccessor copies the labels and taints that users gave the old node. It keeps the labels and taints from the new node's
// machine config.
func (o *Operations) labelSuccessor(ctx context.Context, run *workflow.Run) error {
	state, s, err := o.loadSuccessor(ctx, run)
	if err != nil || len(state.Labels)+len(state.Taints) == 0 {
		return run.NotNeeded(err)
	}
	return o.withKubernetes(ctx, run.Operation().ClusterID, func(k *kube.Cluster) error {
		n, err := k.Node(ctx, s.Hostname())
		if err != nil {
			return err
		}
		labels, taints := n.MissingLabelsAndTaints(state.Labels, state.Taints)
		if err := k.SetLabels(ctx, n.Name, labels); err != nil {
			return err
		}
		if len(labels)+len(taints) > 0 {
			run.Log(ctx, "node %s inherited %d labels and %d taints from the old node", n.Name, len(labels), len(taints))
		}
		return k.SetTaints(ctx, n.Name, taints)
	})
}
