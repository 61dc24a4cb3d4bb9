package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Work is what an operation does: the code to the description that package verb has of it.
type Work struct {
	verb.Verb
	// Steps, Skips, OnFail, OnCancel and Free are the engine's: see workflow.Kind.
	Steps            func(run *workflow.Run) ([]workflow.Step, error)
	Skips            map[string]workflow.Skipping
	OnFail, OnCancel func(ctx context.Context, run *workflow.Run) error
	Free             func(fleet.Operation) bool
	// May refuses what is wrong before anything is written down, and what a stopped one may not go on with. nil: nothing is.
	May func(ctx context.Context, in Order) error
	// Ask is what is asked before the first step, unless the order says yes; an empty question: nothing. nil: it never asks.
	Ask func(ctx context.Context, in Order) (fleet.Question, error)
	// Writes are the texts of the settings that it would change, for who looks before. nil: none.
	Writes func(ctx context.Context, in Order) ([]TextChange, error)
	// Retry decides where a stopped one is taken up ("" where it stood), and with which values. nil: see ResumesAt.
	Retry func(ctx context.Context, op fleet.Operation, s fleet.Server) (step string, values map[string]any, err error)
	// WritesImage says that it takes a RetryChange.
	WritesImage bool
}

// Add makes the operations of a room below this package known.
func (o *Runner) Add(works ...Work) { o.added = append(o.added, works...) }

// Works is the list of all operations, as package verb has one of their descriptions.
func (o *Runner) Works() []Work {
	return o.added
}

// workOf finds what a kind of operation does; nothing for one that a later release has begun.
func (o *Runner) workOf(kind string) Work {
	all := o.Works()
	if i := slices.IndexFunc(all, func(w Work) bool { return w.Kind == kind }); i >= 0 {
		return all[i]
	}
	return Work{Verb: verb.Of(kind)}
}

// Kinds lists the operations for the engine.
func (o *Runner) Kinds() []workflow.Kind {
	var all []workflow.Kind
	for _, w := range o.Works() {
		all = append(all, workflow.Kind{Name: w.Kind, Steps: o.stepsOf(w), Skips: w.Skips, OnFail: w.OnFail, OnCancel: w.OnCancel, Free: w.Free})
	}
	return all
}

// stepsOf are the steps of an operation, the question before them included.
func (o *Runner) stepsOf(w Work) func(*workflow.Run) ([]workflow.Step, error) {
	if w.Ask == nil {
		return w.Steps
	}
	return func(run *workflow.Run) ([]workflow.Step, error) {
		steps, err := w.Steps(run)
		return append([]workflow.Step{o.askFirst(w.Ask)}, steps...), err
	}
}

// Always are steps that do not depend on how the operation was ordered.
func Always(steps ...workflow.Step) func(*workflow.Run) ([]workflow.Step, error) {
	return func(*workflow.Run) ([]workflow.Step, error) { return steps, nil }
}
