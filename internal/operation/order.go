package operation

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Order is an operation as somebody orders it, or asks what it would do.
type Order struct {
	Kind    string        // of the operation
	Server  fleet.Server  // that it is done to; none if it is done to a cluster
	Cluster fleet.Cluster // that it is done to, or that the server belongs to; none if it belongs to none
	Options any           // as the description has them

	etcd *etcdCache // nil: etcd is asked each time
}

func (in Order) name() string {
	if in.Server.ID != "" {
		return in.Server.Name
	}
	return in.Cluster.Name
}

// Forecast is what an operation would do that is not begun.
type Forecast struct {
	verb.Verb
	Name     string         // of the server or cluster
	Question fleet.Question // that it asks before it begins; without a text, its title is what is so already
	Texts    []TextChange   // of the settings that it changes
	Problem  error          // why it is refused; nil: it is not
}

// TextChange is a text of the settings as it is, and as an operation would write it. It holds no secrets.
type TextChange struct {
	Name    string // "config base, patch all"
	Was, Is string // "" where there is none
}

// Start begins an operation on a server or a cluster. options is the JSON of what its description says it can be told.
func (o *Runner) Start(ctx context.Context, actor, kind, ref string, options []byte) (fleet.Operation, error) {
	w, in, err := o.order(ctx, kind, ref, options)
	if err != nil {
		return fleet.Operation{}, err
	}
	if w.May != nil {
		if err := w.May(ctx, in); err != nil {
			return fleet.Operation{}, err
		}
	}

	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: kind, ServerID: in.Server.ID, ClusterID: in.Cluster.ID, Actor: actor, Input: in.Options})
	if err != nil {
		return op, err
	}
	subject := in.Server.ID
	if w.On() == verb.Cluster {
		subject = in.Cluster.ID
	}
	return op, o.Audit(ctx, actor, kind, string(w.On()), subject, w.Noun+" of "+in.name())
}

// Foresee says what Start would do now.
func (o *Runner) Foresee(ctx context.Context, kind, ref string, options []byte) (Forecast, error) {
	w, in, err := o.order(ctx, kind, ref, options)
	if err != nil {
		return Forecast{}, err
	}
	f := Forecast{Verb: w.Verb, Name: in.name()}
	if w.May != nil {
		f.Problem = w.May(ctx, in)
	}
	if f.Problem == nil && w.Ask != nil {
		f.Question, f.Problem = w.Ask(ctx, in)
	}
	if f.Problem == nil && w.Writes != nil {
		f.Texts, f.Problem = w.Writes(ctx, in)
	}
	return f, ctx.Err()
}

// order reads what an operation is to be done to, and how.
func (o *Runner) order(ctx context.Context, kind, ref string, options []byte) (w Work, in Order, err error) {
	w, in.Kind, in.etcd = o.workOf(kind), kind, &etcdCache{}
	if w.Steps == nil || w.ByHand {
		return w, in, fleet.Errorf(fleet.NotFound, "there is no operation %s to order in this way", kind)
	}
	if in.Options, err = w.Read(options); err != nil {
		return w, in, err
	}
	if w.On() == verb.Cluster {
		in.Cluster, err = o.Store.Cluster(ctx, ref)
		return w, in, err
	}
	if in.Server, err = o.Store.Server(ctx, ref); err == nil && in.Server.Assignment.Assigned() {
		in.Cluster, err = o.Store.Cluster(ctx, in.Server.Assignment.ClusterID)
	}
	return w, in, err
}

// Ordered is how an operation that runs was ordered, with the records as they are now.
func (o *Runner) Ordered(ctx context.Context, run *workflow.Run) (Order, error) {
	var options json.RawMessage
	if err := run.Input(&options); err != nil {
		return Order{}, err
	}
	op := run.Operation()
	ref := op.ServerID
	if ref == "" {
		ref = op.ClusterID
	}
	_, in, err := o.order(ctx, op.Kind, ref, options)
	return in, err
}

// askFirst is the first step of an operation that takes something away: a person agrees to that, unless they did when they
// ordered it.
func (o *Runner) askFirst(ask func(context.Context, Order) (fleet.Question, error)) workflow.Step {
	return workflow.Step{Name: "ask before it begins", Do: func(ctx context.Context, run *workflow.Run) error {
		in, err := o.Ordered(ctx, run)
		if err != nil {
			return err
		}
		q, err := ask(ctx, in)
		if err != nil || q.Text == "" {
			return err
		}
		if verb.IsSure(in.Options) {
			run.Log(ctx, "agreed to beforehand: %s", q.Text)
			return nil
		}
		if answer, ok := run.Answer(); ok && q.CheckAnswer(answer) == nil {
			return nil
		}
		q.Text += " To go on, answer " + q.ExampleAnswer()
		return workflow.Ask(q)
	}}
}
