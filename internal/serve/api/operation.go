package api

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) listOperations(ctx context.Context, in *client.OperationFilter) (*body[client.List[client.Operation]], error) {
	f := store.OperationFilter{States: parseOperationStates(in.States), Kind: in.Kind, Limit: in.Limit, Before: in.Before}
	var err error
	if f.ClusterID, err = a.clusterID(ctx, in.Cluster); err != nil {
		return nil, err
	}
	server, err := a.store.ServerIn(ctx, f.ClusterID, in.Server)
	if f.ServerID = server.ID; fleet.KindOf(err) == fleet.NotFound { // it may have left the cluster
		f.ServerID, err = a.serverID(ctx, in.Server)
	}
	if err != nil {
		return nil, err
	}
	if in.Before != "" {
		if _, err := a.store.Operation(ctx, in.Before); err != nil {
			return nil, err
		}
	}
	all, err := a.store.Operations(ctx, f)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 && in.Kind != "" && !slices.Contains(verb.Kinds(), in.Kind) { // a later release may have stored other kinds
		return nil, fleet.Errorf(fleet.Invalid, "unknown operation kind %q", in.Kind).WithHint("choose one of %s", strings.Join(verb.Kinds(), ", "))
	}
	n, err := a.loadOperationNames(ctx, all...)
	return respond(toList(all, func(o fleet.Operation) client.Operation { return toOperation(o, n) }), err)
}

func parseOperationStates(values []string) (out []fleet.OperationState) {
	for _, w := range values {
		if w == "active" {
			out = append(out, fleet.Pending, fleet.Running, fleet.Waiting, fleet.Asking)
			continue
		}
		out = append(out, fleet.OperationState(w))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (a *api) showOperation(ctx context.Context, in *ByID) (*body[client.Operation], error) {
	o, err := a.store.Operation(ctx, in.ID)
	return a.operationResponse(ctx, o, err)
}

func (a *api) showOperationLog(ctx context.Context, in *struct {
	ByID
	After int64 `query:"after" minimum:"0" doc:"return only lines after this sequence number"`
},
) (*body[client.List[client.LogLine]], error) {
	if _, err := a.store.Operation(ctx, in.ID); err != nil {
		return nil, err
	}
	all, err := a.store.OperationLog(ctx, in.ID, in.After, 0)
	return respond(toList(all, toLogLine), err)
}

func (a *api) cancelOperation(ctx context.Context, in *ByID) (*body[client.Operation], error) {
	return a.operationAfterAction(ctx, in.ID, a.Operations.Cancel(ctx, access.Actor(ctx), in.ID))
}

func (a *api) retryOperation(ctx context.Context, in *struct {
	ByID
	Body *client.RetryChange
},
) (*body[client.Operation], error) {
	var change operation.RetryOptions
	if in.Body != nil {
		change = operation.RetryOptions(*in.Body)
	}
	return a.operationAfterAction(ctx, in.ID, a.Operations.RetryWith(ctx, access.Actor(ctx), in.ID, change))
}

func (a *api) skipStep(ctx context.Context, in *struct {
	ByID
	Body client.StepSkip
},
) (*body[client.Operation], error) {
	return a.operationAfterAction(ctx, in.ID, a.Operations.SkipStep(ctx, access.Actor(ctx), in.ID, in.Body.Step))
}

func (a *api) approveOperation(ctx context.Context, in *struct {
	ByID
	Body client.Answer
},
) (*body[client.Operation], error) {
	return a.operationAfterAction(ctx, in.ID, a.Operations.Approve(ctx, access.Actor(ctx), in.ID, in.Body.Answer))
}

// listSimilarOperations lists the operations that one request can retry or answer together with this one.
func (a *api) listSimilarOperations(ctx context.Context, in *ByID) (*body[client.List[client.Operation]], error) {
	group, err := a.Operations.StopGroupOf(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	n, err := a.loadOperationNames(ctx, group.Operations...)
	return respond(toList(group.Operations, func(o fleet.Operation) client.Operation { return toOperationSummary(o, n) }), err)
}

func (a *api) retryOperations(ctx context.Context, in *struct{ Body client.SeveralRetries }) (*body[client.List[client.Outcome]], error) {
	all, err := a.Operations.RetryAll(ctx, access.Actor(ctx), in.Body.Operations, operation.RetryOptions(in.Body.RetryChange))
	return a.outcomesResponse(ctx, all, err)
}

func (a *api) approveOperations(ctx context.Context, in *struct{ Body client.SharedAnswer }) (*body[client.List[client.Outcome]], error) {
	all, err := a.Operations.ApproveAll(ctx, access.Actor(ctx), in.Body.Operations, in.Body.Answer)
	return a.outcomesResponse(ctx, all, err)
}

// outcomesResponse responds with the result of a bulk action for each operation.
func (a *api) outcomesResponse(ctx context.Context, all []operation.BulkResult, err error) (*body[client.List[client.Outcome]], error) {
	if err != nil {
		return nil, err
	}
	ops := make([]fleet.Operation, len(all))
	for i, o := range all {
		if ops[i], err = a.store.Operation(ctx, o.ID); err != nil {
			return nil, err
		}
	}
	n, err := a.loadOperationNames(ctx, ops...)
	if err != nil {
		return nil, err
	}
	out := client.List[client.Outcome]{Items: make([]client.Outcome, len(all))}
	for i, o := range all {
		if out.Items[i].Operation = toOperationSummary(ops[i], n); o.Err != nil {
			out.Items[i].Error = &newErrorResponse(o.Err).Body
		}
	}
	return &body[client.List[client.Outcome]]{out}, nil
}

// toOperationSummary converts an operation without its steps, for lists.
func toOperationSummary(o fleet.Operation, n names) client.Operation {
	o.Steps = nil
	return toOperation(o, n)
}

// operationAfterAction returns err if the action failed, and otherwise responds with the current operation.
func (a *api) operationAfterAction(ctx context.Context, id string, err error) (*body[client.Operation], error) {
	if err != nil {
		return nil, err
	}
	return a.showOperation(ctx, &ByID{id})
}

func toOperation(o fleet.Operation, n names) client.Operation {
	out := client.Operation{
		ID: o.ID, Kind: o.Kind, Server: n.optionalRef(o.ServerID), Cluster: n.optionalRef(o.ClusterID), Parent: o.ParentID, Actor: o.Actor,
		State: string(o.State), Step: o.Step, WaitingFor: o.WaitingFor, Question: o.Question.Text, Asked: toQuestion(o.Question), Error: o.Error, Hint: o.Hint, Cause: toCause(o.Cause),
		CreatedAt: o.CreatedAt, UpdatedAt: o.UpdatedAt, FinishedAt: o.FinishedAt,
	}
	if o.State == fleet.Waiting {
		out.WaitUntil = o.WaitUntil
	}
	if o.State == fleet.Succeeded {
		out.Outcome = o.Outcome
	}
	if o.Done > 0 || o.Total > 0 {
		out.Progress = &client.Progress{Done: o.Done, Total: o.Total, Unit: o.Unit}
	}
	for _, s := range o.Steps {
		out.Steps = append(out.Steps, client.Step{
			Name: s.Name, State: string(s.State), Attempts: s.Attempts, Skipped: s.WasSkipped(),
			StartedAt: s.StartedAt, FinishedAt: s.FinishedAt, Error: s.Error,
		})
	}
	return out
}

func toQuestion(q fleet.Question) *client.Question {
	if q.Text == "" {
		return nil
	}
	out := &client.Question{Title: q.Title, Answers: q.Answers, All: q.RequireAll, Shared: q.BulkAnswer()}
	for _, d := range q.Disks {
		out.Disks = append(out.Disks, client.AskedDisk{Name: d.Name, Disk: toDisk(d.Disk), Lost: d.LosesData, Becomes: d.Effects})
	}
	return out
}

func toCause(c fleet.Cause) *client.Cause {
	if c.Empty() {
		return nil
	}
	out := &client.Cause{Code: string(c.Code), Title: c.Code.String(), Servers: c.Servers, Address: c.Address}
	for _, d := range c.Disks {
		out.Disks = append(out.Disks, toDisk(d))
	}
	for _, w := range c.Remedies {
		out.Ways = append(out.Ways, client.Way{Do: w.Action, About: w.Target, Command: w.Command})
	}
	return out
}

// toOperationDetails converts an operation that was loaded with its steps.
func (a *api) toOperationDetails(ctx context.Context, o fleet.Operation, n names) (out client.Operation, err error) {
	out = toOperation(o, n)
	out.Skippable = a.Operations.SkipConsequence(o)
	if out.Approval, err = a.pendingApproval(ctx, o); err != nil {
		return out, err
	}
	if out.Nodes, err = a.rolloutNodes(ctx, o); err != nil || !verb.ByKind(o.Kind).IsRollout() {
		return out, err
	}
	control, err := a.rollouts.ControlOf(ctx, o.ID)
	out.Resumable = control.IsResumable(o)
	return out, err
}

func toLogLine(l fleet.LogLine) client.LogLine {
	return client.LogLine{Seq: l.Seq, At: l.At, Step: l.Step, Level: l.Level, Text: l.Text}
}
