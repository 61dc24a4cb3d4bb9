package api

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

func (a *api) listOperations(ctx context.Context, in *client.OperationFilter) (*body[client.List[client.Operation]], error) {
	f := store.OperationFilter{States: states(in.States), Kind: in.Kind, Limit: in.Limit, Before: in.Before}
	var err error
	if f.ServerID, err = a.serverID(ctx, in.Server); err != nil {
		return nil, err
	}
	if f.ClusterID, err = a.clusterID(ctx, in.Cluster); err != nil {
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
	if len(all) == 0 && in.Kind != "" && !slices.Contains(verb.Kinds(), in.Kind) { // of a later release, there may be some
		return nil, fleet.Errorf(fleet.Invalid, "there is no operation of kind %q", in.Kind).WithHint("choose one of %s", strings.Join(verb.Kinds(), ", "))
	}
	n, err := a.namesOf(ctx, all...)
	return answer(items(all, func(o fleet.Operation) client.Operation { return operationOf(o, n) }), err)
}

func states(words []string) (out []fleet.OperationState) {
	for _, w := range words {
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
	return a.started(ctx, o, err)
}

func (a *api) operationLog(ctx context.Context, in *struct {
	ByID
	After int64 `query:"after" minimum:"0" doc:"number of the last line that is known"`
},
) (*body[client.List[client.LogLine]], error) {
	if _, err := a.store.Operation(ctx, in.ID); err != nil {
		return nil, err
	}
	all, err := a.store.OperationLog(ctx, in.ID, in.After, 0)
	return answer(items(all, logLine), err)
}

func (a *api) cancelOperation(ctx context.Context, in *ByID) (*body[client.Operation], error) {
	return a.after(ctx, in.ID, a.Operations.Cancel(ctx, access.Actor(ctx), in.ID))
}

func (a *api) retryOperation(ctx context.Context, in *struct {
	ByID
	Body *client.RetryChange
},
) (*body[client.Operation], error) {
	var change operation.RetryChange
	if in.Body != nil {
		change = operation.RetryChange(*in.Body)
	}
	return a.after(ctx, in.ID, a.Operations.RetryWith(ctx, access.Actor(ctx), in.ID, change))
}

func (a *api) skipStep(ctx context.Context, in *struct {
	ByID
	Body client.StepSkip
},
) (*body[client.Operation], error) {
	return a.after(ctx, in.ID, a.Operations.SkipStep(ctx, access.Actor(ctx), in.ID, in.Body.Step))
}

func (a *api) approveOperation(ctx context.Context, in *struct {
	ByID
	Body client.Answer
},
) (*body[client.Operation], error) {
	return a.after(ctx, in.ID, a.Operations.Approve(ctx, access.Actor(ctx), in.ID, in.Body.Answer))
}

// alikeOperations lists what one request can help together.
func (a *api) alikeOperations(ctx context.Context, in *ByID) (*body[client.List[client.Operation]], error) {
	stop, err := a.Operations.Alike(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	n, err := a.namesOf(ctx, stop.Operations...)
	return answer(items(stop.Operations, func(o fleet.Operation) client.Operation { return listed(o, n) }), err)
}

func (a *api) retryOperations(ctx context.Context, in *struct{ Body client.SeveralRetries }) (*body[client.List[client.Outcome]], error) {
	all, err := a.Operations.RetryAll(ctx, access.Actor(ctx), in.Body.Operations, operation.RetryChange(in.Body.RetryChange))
	return a.outcomes(ctx, all, err)
}

func (a *api) approveOperations(ctx context.Context, in *struct{ Body client.SharedAnswer }) (*body[client.List[client.Outcome]], error) {
	all, err := a.Operations.ApproveAll(ctx, access.Actor(ctx), in.Body.Operations, in.Body.Answer)
	return a.outcomes(ctx, all, err)
}

// outcomes answers with several operations after something was asked of each.
func (a *api) outcomes(ctx context.Context, all []operation.Outcome, err error) (*body[client.List[client.Outcome]], error) {
	if err != nil {
		return nil, err
	}
	ops := make([]fleet.Operation, len(all))
	for i, o := range all {
		if ops[i], err = a.store.Operation(ctx, o.ID); err != nil {
			return nil, err
		}
	}
	n, err := a.namesOf(ctx, ops...)
	if err != nil {
		return nil, err
	}
	out := client.List[client.Outcome]{Items: make([]client.Outcome, len(all))}
	for i, o := range all {
		if out.Items[i].Operation = listed(ops[i], n); o.Err != nil {
			out.Items[i].Error = &shape(o.Err).Body
		}
	}
	return &body[client.List[client.Outcome]]{out}, nil
}

// listed is an operation as lists have it.
func listed(o fleet.Operation, n names) client.Operation {
	o.Steps = nil
	return operationOf(o, n)
}

// after answers with an operation after something was asked of it.
func (a *api) after(ctx context.Context, id string, err error) (*body[client.Operation], error) {
	if err != nil {
		return nil, err
	}
	return a.showOperation(ctx, &ByID{id})
}

func operationOf(o fleet.Operation, n names) client.Operation {
	out := client.Operation{
		ID: o.ID, Kind: o.Kind, Server: n.some(o.ServerID), Cluster: n.some(o.ClusterID), Parent: o.ParentID, Actor: o.Actor,
		State: string(o.State), Step: o.Step, WaitingFor: o.WaitingFor, Question: o.Question.Text, Asked: questionOf(o.Question), Error: o.Error, Hint: o.Hint, Cause: causeOf(o.Cause),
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
			Name: s.Name, State: string(s.State), Attempts: s.Attempts,
			StartedAt: s.StartedAt, FinishedAt: s.FinishedAt, Error: s.Error,
		})
	}
	return out
}

func questionOf(q fleet.Question) *client.Question {
	if q.Text == "" {
		return nil
	}
	out := &client.Question{Title: q.Title, Answers: q.Answers, All: q.All, Shared: q.Shared()}
	for _, d := range q.Disks {
		out.Disks = append(out.Disks, client.AskedDisk{Name: d.Name, Disk: diskOf(d.Disk), Lost: d.Lost, Becomes: d.Becomes})
	}
	return out
}

func causeOf(c fleet.Cause) *client.Cause {
	if c.Empty() {
		return nil
	}
	out := &client.Cause{Code: string(c.Code), Title: c.Code.String(), Servers: c.Servers, Address: c.Address}
	for _, d := range c.Disks {
		out.Disks = append(out.Disks, diskOf(d))
	}
	for _, w := range c.Ways {
		out.Ways = append(out.Ways, client.Way{Do: w.Do, About: w.About, Command: w.Command})
	}
	return out
}

// wholeOperation converts one that was read with its steps.
func (a *api) wholeOperation(ctx context.Context, o fleet.Operation, n names) (out client.Operation, err error) {
	out = operationOf(o, n)
	out.Skippable = a.Operations.Skippable(o)
	out.Nodes, err = a.rolled(ctx, o)
	return out, err
}

func logLine(l fleet.LogLine) client.LogLine {
	return client.LogLine{Seq: l.Seq, At: l.At, Step: l.Step, Level: l.Level, Text: l.Text}
}
