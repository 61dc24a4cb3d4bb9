package operation

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Definition is the implementation of an operation that package verb describes.
type Definition struct {
	verb.Verb
	// Steps, SkippableSteps, OnFail, OnCancel and NeedsNoCleanup are passed to the engine; see workflow.Kind.
	Steps            func(run *workflow.Run) ([]workflow.Step, error)
	SkippableSteps   map[string]workflow.SkipRule
	OnFail, OnCancel func(ctx context.Context, run *workflow.Run) error
	NeedsNoCleanup   func(fleet.Operation) bool
	// Precheck, if set, validates a request before anything is stored, and again before a stopped operation continues.
	Precheck func(ctx context.Context, in Request) error
	// CheckRights, if set, checks the rights that the verb does not describe, before a person starts or continues the operation.
	CheckRights func(ctx context.Context, op fleet.Operation, input []byte) error
	// Confirmation, if set, returns the question to ask before the first step, unless the request already confirms it. An empty
	// question is not asked.
	Confirmation func(ctx context.Context, in Request) (fleet.Question, error)
	// TextChanges, if set, returns the settings texts that the operation would change, for a dry run.
	TextChanges func(ctx context.Context, in Request) ([]client.TextChange, error)
	// RetryPoint returns the step at which to resume a stopped operation ("" for where it stopped) and the values to set. If
	// nil, RetryStep is used.
	RetryPoint RetryFunc
	// WritesImage is set if the operation accepts RetryOptions.
	WritesImage bool
}

func (r *Runner) Register(defs ...Definition) { r.definitions = append(r.definitions, defs...) }

func (r *Runner) Definitions() []Definition {
	return r.definitions
}

// definitionOf returns the definition of a kind of operation. It has no steps if only a later release knows the kind.
func (r *Runner) definitionOf(kind string) Definition {
	all := r.Definitions()
	if i := slices.IndexFunc(all, func(def Definition) bool { return def.Kind == kind }); i >= 0 {
		return all[i]
	}
	return Definition{Verb: verb.ByKind(kind)}
}

// Kinds lists the operations for the engine.
func (r *Runner) Kinds() []workflow.Kind {
	var all []workflow.Kind
	for _, def := range r.Definitions() {
		all = append(all, workflow.Kind{Name: def.Kind, Steps: r.stepsOf(def), SkippableSteps: def.SkippableSteps, OnFail: def.OnFail, OnCancel: def.OnCancel, NeedsNoCleanup: def.NeedsNoCleanup})
	}
	return all
}

// rolloutStepTimeout lets a step query all nodes, and retry the slow ones.
const rolloutStepTimeout = time.Minute

// stepsOf returns the operation's steps, preceded by its approval and its confirmation if it has them.
func (r *Runner) stepsOf(def Definition) func(*workflow.Run) ([]workflow.Step, error) {
	return func(run *workflow.Run) ([]workflow.Step, error) {
		steps, err := def.Steps(run)
		if def.Confirmation != nil {
			steps = append([]workflow.Step{r.confirmationStep(def.Confirmation)}, steps...)
		}
		steps = slices.Clone(r.withApprovalStep(run, r.waitingForConfigsLock(steps)))
		if def.IsRollout() {
			for i := range steps {
				steps[i].Timeout = max(steps[i].Timeout, rolloutStepTimeout)
			}
		}
		return steps, err
	}
}

// FixedSteps returns a Steps function for steps that do not depend on the request.
func FixedSteps(steps ...workflow.Step) func(*workflow.Run) ([]workflow.Step, error) {
	return func(*workflow.Run) ([]workflow.Step, error) { return steps, nil }
}

// RetryFunc is the type of Definition.RetryPoint.
type RetryFunc func(context.Context, fleet.Operation, fleet.Server) (step string, values []workflow.Edit, err error)
