package machineconfig

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/kubeschema"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// kubeFileProblems reports errors that prevent Talos or a Kubernetes component from reading an embedded configuration file.
func kubeFileProblems(c config.Provider, talos string) []problem {
	return checkKubeFiles(c, talos, false)
}

// kubeFileWarnings reports settings in embedded configuration files that are accepted but ignored.
func kubeFileWarnings(c config.Provider, talos string) []problem {
	return checkKubeFiles(c, talos, true)
}

func checkKubeFiles(c config.Provider, talos string, wantWarnings bool) (out []problem) {
	for _, f := range kubeschema.Check(c, talos) {
		if f.Warning == wantWarnings {
			out = append(out, problem{fleet.Verbatim(f.Text), fleet.Verbatim(f.Hint)})
		}
	}
	return out
}

// mentionsUnknownValue reports whether a problem quotes the placeholder that lintWithGuessedVariables substitutes for a variable.
func mentionsUnknownValue(p problem) bool {
	return strings.Contains(p.text.String(), kubeschema.Unknown)
}

// lintWithGuessedVariables lints an input in which the guessed variables have sample values. A variable's name does not reveal a
// valid value for a Kubernetes configuration file, so a finding is dropped if it disappears when the variable is marked as
// unknown.
func lintWithGuessedVariables(in *Input, guessed []string) []schema.Finding {
	found := newRenderer().lint(in)
	size := 0
	for _, p := range in.Patches {
		size += len(p.Text)
	}
	for _, name := range worthGuessing(guessed, size) {
		guess, ok := in.Variables[name]
		if !ok || len(found) == 0 {
			continue
		}
		in.Variables[name] = kubeschema.Unknown
		remaining := newRenderer().lint(in)
		if len(findingsNotIn(remaining, found)) > 0 && !slices.ContainsFunc(findingsNotIn(found, remaining), isError) {
			found = remaining
			continue
		}
		in.Variables[name] = guess
	}
	return found
}

// findingsNotIn returns the findings whose message does not occur in exclude.
func findingsNotIn(exclude, findings []schema.Finding) []schema.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f schema.Finding) bool {
		return slices.ContainsFunc(exclude, func(l schema.Finding) bool { return l.Message == f.Message })
	})
}
