// Package expression evaluates a condition on a Kubernetes object, in the CEL dialect of Kubernetes' validating admission
// policies: the variable is called object, and the same functions are available.
//
// It looks nothing up; the caller supplies the object. An expression that costs too much fails instead of running on.
package expression

import (
	"context"
	"strings"
	"sync"

	"github.com/google/cel-go/cel"
	"k8s.io/apiserver/pkg/cel/environment"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxCost             = 1_000_000 // the same limit as in Kubernetes
	interruptCheckSteps = 1_000     // how often the context is checked
	maxLength           = 4_000     // characters
)

// celEnv is Kubernetes' CEL environment, with an object of any kind. It is built once, because that takes some milliseconds.
var celEnv = sync.OnceValues(func() (*cel.Env, error) {
	version := environment.DefaultCompatibilityVersion()
	set, err := environment.MustBaseEnvSet(version).Extend(environment.VersionedOptions{
		IntroducedVersion: version, EnvOptions: []cel.EnvOption{cel.Variable("object", cel.DynType)},
	})
	if err != nil {
		return nil, err
	}
	return set.StoredExpressionsEnv(), nil
})

// Expression is a compiled condition on an object.
type Expression struct {
	program cel.Program
}

// Compile parses and type-checks an expression. Its errors are fleet.Invalid and include the line and column.
func Compile(text string) (*Expression, error) {
	if len(text) > maxLength {
		return nil, fleet.Errorf(fleet.Invalid, "the expression has %d characters; the limit is %d", len(text), maxLength)
	}
	env, err := celEnv()
	if err != nil {
		return nil, err
	}
	tree, issues := env.Compile(text)
	if errs := issues.Errors(); len(errs) > 0 {
		first := errs[0]
		message, _, _ := strings.Cut(first.Message, " (in container")
		return nil, fleet.Errorf(fleet.Invalid, "invalid expression at line %d, column %d: %s", first.Location.Line(), first.Location.Column()+1, message).
			WithHint("use CEL, as in Kubernetes: object.status.readyReplicas == object.spec.replicas")
	}
	if kind := tree.OutputType(); !kind.IsExactType(cel.BoolType) && !kind.IsExactType(cel.DynType) {
		return nil, fleet.Errorf(fleet.Invalid, "the expression returns type %s, not a boolean", kind).WithHint("add a comparison, such as == 3")
	}
	program, err := env.Program(tree, cel.CostLimit(maxCost), cel.InterruptCheckFrequency(interruptCheckSteps))
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the expression cannot be used: %w", err)
	}
	return &Expression{program}, nil
}

// Eval reports whether the expression is true of object. If it cannot be evaluated, for example because a field is missing,
// problem says why.
func (e *Expression) Eval(ctx context.Context, object map[string]any) (result bool, problem string) {
	value, _, err := e.program.ContextEval(ctx, map[string]any{"object": object})
	if err != nil {
		return false, err.Error()
	}
	result, isBool := value.Value().(bool)
	if !isBool {
		return false, "it returns type " + value.Type().TypeName() + ", not a boolean"
	}
	return result, ""
}
