package operation

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Request is a request to start or dry-run an operation, with its records loaded.
type Request struct {
	Kind        string
	Server      fleet.Server  // the target; zero if the target is a cluster
	Cluster     fleet.Cluster // the target or the server's cluster; zero if there is none
	Options     any           // of the type in verb.Verb.Options
	Actor       string        // who ordered it; "" in a dry run
	IsPreviewed bool          // the user has confirmed a preview of it
	IsChild     bool          // another operation has started it
	// Extensions, if set, replaces the own extensions of the server's settings. It is for previews of a change to them.
	Extensions *[]fleet.Extension
	// Unsaved holds changes to the settings that the preview of an apply takes as saved.
	Unsaved []patches.LayerChange

	etcd   *etcdCache    // if nil, etcd is queried every time
	dryRun *DryRunResult // nil outside of dry runs and confirmations
}

// NodePlan describes what a roll-out would do to each node.
type NodePlan struct {
	Steps       []NodeStep // in order; nodes that need nothing are omitted
	Unreachable []string   // names of the nodes that are left out
	Notes       []string   // sentences about the whole roll-out
	Known       bool       // false if the operation does not plan by node
}

// NodeStep describes what a roll-out would do to one node.
type NodeStep struct {
	ServerID, Name string
	Summary, Pods  string // what changes, and what happens to its pods
	Warnings       []string
	GoesDown       bool
}

// UpdatePlan calls update with the plan that a dry run returns. It does nothing outside a dry run.
func (req Request) UpdatePlan(update func(*NodePlan)) {
	if req.dryRun != nil {
		update(&req.dryRun.Plan)
	}
}

// ForChild returns a request for another operation on the same cluster. Its warnings go to the same dry run.
func (req Request) ForChild(kind string, options any) Request {
	return Request{Kind: kind, Cluster: req.Cluster, Options: options, Actor: req.Actor, dryRun: req.dryRun}
}

// Warn adds sentences to the warnings that a dry run returns. It returns them as JoinSentences does, for the question's text.
func (req Request) Warn(sentences ...string) string {
	for _, sentence := range sentences {
		if req.dryRun != nil && sentence != "" {
			req.dryRun.Warnings = append(req.dryRun.Warnings, sentence)
		}
	}
	return JoinSentences(sentences)
}

// SetResources records what the operation buys and deletes, and adds the plan's warnings to those of a dry run.
func (req Request) SetResources(p client.ResourcePlan) {
	if req.Warn(p.Warnings...); req.dryRun != nil {
		req.dryRun.Resources = &p
	}
}

// NameLosses records that the question names these losses, so that confirming it accepts them.
func (req Request) NameLosses(losses []string) {
	if req.dryRun != nil {
		req.dryRun.Losses = append(req.dryRun.Losses, losses...)
	}
}

// JoinSentences returns the sentences that are not empty, each with a leading space.
func JoinSentences(sentences []string) (text string) {
	for _, sentence := range sentences {
		if sentence != "" {
			text += " " + sentence
		}
	}
	return text
}

func (req Request) targetName() string {
	if req.Server.ID != "" {
		return req.Server.Name
	}
	return req.Cluster.Name
}

// DryRunResult describes what an operation would do if started.
type DryRunResult struct {
	verb.Verb
	Name      string         // of the server or cluster
	Question  fleet.Question // asked before it starts; without a text, its title describes what is already the case
	Warnings  []string       // the sentences of Question that a person must see before confirming; a roll-out has more in its steps
	Plan      NodePlan
	Losses    []string             // that Question names; see kube.Impact.Losses
	Texts     []client.TextChange  // the settings that it changes
	Approval  string               // sentences about the approval that it would wait for, or ""
	Resources *client.ResourcePlan // nil unless it buys or deletes
	Problem   error                // why it would be refused, or nil
}

// Start starts an operation on the server or cluster ref. options is the JSON form of the verb's options.
func (r *Runner) Start(ctx context.Context, actor, kind, ref string, options []byte) (fleet.Operation, error) {
	return r.start(ctx, actor, kind, ref, options, false, r.Enqueue)
}

func (r *Runner) start(
	ctx context.Context, actor, kind, ref string, options []byte, isPreviewed bool,
	enqueue func(context.Context, workflow.Request) (fleet.Operation, error),
) (fleet.Operation, error) {
	def, req, err := r.loadNewRequest(ctx, kind, ref, options)
	if err != nil {
		return fleet.Operation{}, err
	}
	req.Actor, req.IsPreviewed = actor, isPreviewed
	if err := r.CheckMayStart(ctx, kind, req.Cluster.ID, req.Options); err != nil {
		return fleet.Operation{}, err
	}
	if def.Precheck != nil {
		if err := def.Precheck(ctx, req); err != nil {
			return fleet.Operation{}, err
		}
	}

	input, err := r.optionsToStore(ctx, req)
	if err != nil {
		return fleet.Operation{}, err
	}
	op, err := enqueue(ctx, workflow.Request{Kind: kind, ServerID: req.Server.ID, ClusterID: req.Cluster.ID, Actor: actor, Input: input})
	if err != nil {
		return op, err
	}
	return op, r.AuditRequested(ctx, op, def.Noun+" of "+req.targetName())
}

// DryRun reports what Start would do once no other operation is in its way.
func (r *Runner) DryRun(ctx context.Context, kind, ref string, options []byte) (DryRunResult, error) {
	def, req, err := r.loadNewRequest(ctx, kind, ref, options)
	if err != nil {
		return DryRunResult{}, err
	}
	return r.dryRun(ctx, def, req)
}

// Preview reports what Start would do now, if the unsaved changes were saved first.
func (r *Runner) Preview(ctx context.Context, kind, ref string, options []byte, unsaved ...patches.LayerChange) (DryRunResult, error) {
	def, req, err := r.loadNewRequest(ctx, kind, ref, options)
	if err != nil {
		return DryRunResult{}, err
	}
	req.Unsaved = unsaved
	result, err := r.dryRun(ctx, def, req)
	if err == nil && result.Problem == nil && !def.ReadOnly { // commands wait until one that only reads can start
		result.Problem = r.checkIdle(ctx, def, req)
	}
	return result, err
}

// checkIdle predicts the conflict with which the store refuses a second operation on a server, or of one kind on a cluster.
func (r *Runner) checkIdle(ctx context.Context, def Definition, req Request) error {
	f := store.OperationFilter{ServerID: req.Server.ID, Active: true, Limit: 1}
	if def.Target() == verb.Cluster {
		f.ClusterID, f.Kind, f.WholeCluster = req.Cluster.ID, def.Kind, true
	}
	active, err := r.Store.Operations(ctx, f)
	if err != nil || len(active) == 0 {
		return err
	}
	other := active[0]
	return fleet.Errorf(fleet.Conflict, "%s %s is busy with %s (operation %s, %s)", def.Target(), req.targetName(), other.Kind, other.ID, other.State).
		WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", other.ID))
}

func (r *Runner) dryRun(ctx context.Context, def Definition, req Request) (DryRunResult, error) {
	result := DryRunResult{Verb: def.Verb, Name: req.targetName()}
	req.dryRun = &result
	if def.Precheck != nil {
		result.Problem = def.Precheck(ctx, req)
	}
	if result.Problem == nil && def.Confirmation != nil {
		result.Question, result.Problem = def.Confirmation(ctx, req)
	}
	if result.Problem == nil && def.TextChanges != nil {
		result.Texts, result.Problem = def.TextChanges(ctx, req)
	}
	if result.Problem == nil && def.NeedsApproval(req.Server, req.Options) {
		input, _ := json.Marshal(req.Options) // they were decoded from JSON
		result.Approval, result.Problem = r.ForecastApproval(ctx, def.Kind, req.Cluster.ID, input)
	}
	if result.Resources != nil {
		result.Resources.Consent.Approval = result.Approval
	}
	return result, ctx.Err()
}

// loadRequest finds the operation's definition, parses its options and loads its target.
func (r *Runner) loadRequest(ctx context.Context, kind, ref string, options []byte) (def Definition, req Request, err error) {
	def, req.Kind, req.etcd = r.definitionOf(kind), kind, &etcdCache{}
	if def.Steps == nil || def.HandWritten {
		return def, req, fleet.Errorf(fleet.NotFound, "operation %s cannot be started in this way", kind)
	}
	if req.Options, err = def.ParseOptions(options); err != nil {
		return def, req, err
	}
	if def.Target() == verb.Cluster {
		req.Cluster, err = r.Store.Cluster(ctx, ref)
		return def, req, err
	}
	if req.Server, err = r.Store.Server(ctx, ref); err == nil && req.Server.Assignment.Assigned() {
		req.Cluster, err = r.Store.Cluster(ctx, req.Server.Assignment.ClusterID)
	}
	return def, req, err
}

// RequestOf returns the request of a running operation, with freshly loaded records.
func (r *Runner) RequestOf(ctx context.Context, run *workflow.Run) (Request, error) {
	var options json.RawMessage
	if err := run.Input(&options); err != nil {
		return Request{}, err
	}
	op := run.Operation()
	ref := cmp.Or(op.ServerID, op.ClusterID)
	_, req, err := r.loadRequest(ctx, op.Kind, ref, options)
	req.Actor, req.IsChild, req.IsPreviewed = op.Actor, op.ParentID != "", op.Losses != nil
	return req, err
}

// confirmationStep returns the first step of a disruptive operation. It asks a person to confirm, unless the request already did.
func (r *Runner) confirmationStep(buildQuestion func(context.Context, Request) (fleet.Question, error)) workflow.Step {
	return workflow.Step{Name: verb.ConfirmationStep, Do: func(ctx context.Context, run *workflow.Run) error {
		if _, approved, err := approvalKey.Lookup(run); approved || err != nil { // the approval was about this question
			return err
		}
		req, err := r.RequestOf(ctx, run)
		if err != nil {
			return err
		}
		q, err := buildConfirmation(ctx, run, req, buildQuestion)
		if err != nil || q.Text == "" {
			return err
		}
		if verb.IsConfirmed(req.Options) {
			return logConfirmed(ctx, run, q)
		}
		if answer, ok := run.Answer(); ok && q.CheckAnswer(answer) == nil {
			return nil
		}
		q.Text += " To continue, answer " + q.ExampleAnswer()
		return workflow.Ask(q)
	}}
}
