package machineconfig

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// metal is the validation mode of a machine with disks: neither a container nor without install.
type metal struct{}

func (metal) String() string        { return "metal" }
func (metal) RequiresInstall() bool { return true }
func (metal) InContainer() bool     { return false }

// problem is what a node has against a config, and what to write instead where that is known.
type problem struct{ text, instead string }

// problemsOf is what a node of a Talos version would refuse, or die of: strict validation for metal, and what the library
// does not see. What is only deprecated is none: the library knows no version, and calls fields deprecated which older
// nodes have no other for.
func problemsOf(c config.Provider, talos string) []problem {
	problems, _ := validate(c, talos)
	return problems
}

// validate returns the problems of a config, and the library's warnings about deprecated fields.
func validate(c config.Provider, talos string) (problems []problem, warnings []string) {
	if !c.CompleteForBoot() {
		return []problem{{text: "the config is incomplete: a patch deleted what a node needs to boot"}}, nil
	}
	// Local: the library would compare Kubernetes with the newest Talos, nodeProblems does it with the right one.
	warnings, err := c.ValidateAsClient(metal{}, validation.WithStrict(), validation.WithLocal())
	if err != nil {
		for _, p := range flatten(err, "") {
			text, warning := strings.CutPrefix(p, "warning: ")
			found := problem{text: p}
			switch {
			case warning && strings.Contains(text, "deprecated"):
				warnings = append(warnings, text)
			case !slices.Contains(problems, found):
				problems = append(problems, found)
			}
		}
	}
	return append(problems, nodeProblems(c, talos)...), warnings
}

// flatten makes a list of the library's nested lists of errors.
func flatten(err error, prefix string) []string {
	list, ok := err.(interface{ WrappedErrors() []error })
	if !ok {
		for inner := err; inner != nil; {
			u, wraps := inner.(interface{ Unwrap() error })
			if !wraps {
				break
			}
			inner = u.Unwrap()
			if _, ok := inner.(interface{ WrappedErrors() []error }); ok {
				before := strings.TrimPrefix(strings.TrimSuffix(err.Error(), inner.Error()), "v1alpha1.Config: ")
				return flatten(inner, prefix+before)
			}
		}
		return []string{prefix + strings.TrimPrefix(tidy(err.Error()), "v1alpha1.Config: ")}
	}
	var out []string
	for _, e := range list.WrappedErrors() {
		out = append(out, flatten(e, prefix)...)
	}
	return out
}

// tidy makes one line of a message.
func tidy(text string) string { return strings.Join(strings.Fields(withoutValues(text)), " ") }

// undecodable are the problems for which a node cannot read a config at all.
var undecodable = []schema.Problem{schema.UnknownKind, schema.UnknownField, schema.TooNew, schema.Gone, schema.WrongType, schema.WrongValue}

// refuse makes an error of the first finding that a node cannot read: the library takes every document, field and value of the newest Talos.
// Where the library refused a patch, cause, a finding may know better why. It returns cause if there is no such finding.
func refuse(found []schema.Finding, cause error) error {
	for _, f := range found {
		if f.Severity == schema.Error && (slices.Contains(undecodable, f.Problem) || cause != nil) {
			return errorOf(f, cause)
		}
	}
	return cause
}

// errorOf is a finding as an error about its place.
func errorOf(f schema.Finding, cause error) *fleet.Error {
	path := f.Path
	if f.Kind != "" && f.Kind != schema.V1Alpha1 {
		path = strings.TrimSuffix(f.Kind+" "+f.Path, " ")
	}
	if strings.Contains(f.Message, path) {
		path = "" // it is said already
	}
	return fleet.ErrorAt(fleet.PatchLocation{Line: f.Line, Column: f.Column, Path: path, Reason: f.Message}).WithHint("%s", cmp.Or(f.Instead, fleet.HintOf(cause), insteadOf[f.Problem], noAdvice))
}

// insteadOf is for findings that do not know better.
var insteadOf = map[schema.Problem]string{
	schema.Gone:         "leave it out for this version",
	schema.DuplicateKey: "keep one of the two",
}

// lintAdvice is what the schema says to write instead of what is on a line of a patch.
func (k *making) lintAdvice(text string, line int) string {
	for _, f := range schema.Lint([]byte(text), k.in.TalosVersion) {
		if f.Line == line && f.Instead != "" {
			return f.Instead
		}
	}
	return ""
}

// withoutSecrets takes every secret of the cluster out of an error: a patch may hold one where it does not belong.
func (k *making) withoutSecrets(e *fleet.Error) *fleet.Error {
	bundle, err := loadBundle(k.in.Secrets)
	if err != nil {
		return e
	}
	secrets := secretsIn(bundle)
	hidden := fleet.RedactError(e, func(text string) string { return without(text, secrets) })
	return &hidden
}

// without takes secrets out of a text, and what they begin with: messages cut long values short.
func without(text string, secrets []string) string {
	const recognised = 8
	for _, s := range secrets {
		for from := 0; ; {
			i := strings.Index(text[from:], s[:recognised])
			if i < 0 {
				break
			}
			i += from
			n := recognised
			for n < len(s) && i+n < len(text) && text[i+n] == s[n] {
				n++
			}
			text = text[:i] + redacted + text[i+n:]
			from = i + len(redacted)
		}
	}
	return text
}

const redacted = "[secret]" // as everywhere: diff.Secret

// Redact gives the config with every secret replaced, for people and logs.
func Redact(text []byte) ([]byte, error) {
	p, err := loadConfig(text)
	if err != nil {
		return nil, err
	}
	return encodeConfig(p.RedactSecrets(redacted))
}
