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

// metalMode is the validation mode of a server with disks: it requires an install and is not a container.
type metalMode struct{}

func (metalMode) String() string        { return "metal" }
func (metalMode) RequiresInstall() bool { return true }
func (metalMode) InContainer() bool     { return false }

// problem describes a fault in a config, with a suggested fix if one is known.
type problem struct{ text, hint fleet.Message }

// validationProblems returns the settings that a node would reject or fail with: the library's strict validation for metal, plus
// checks that the library lacks. Deprecated fields are not problems. The library ignores the Talos version, and deprecates
// fields that have no alternative on older nodes.
func validationProblems(c config.Provider, talos string) []problem {
	problems, _ := validate(c, talos)
	return problems
}

// validate returns the problems of a config, and the library's warnings about deprecated fields.
func validate(c config.Provider, talos string) (problems []problem, warnings []string) {
	if !c.CompleteForBoot() {
		return []problem{{text: "the config is incomplete: a patch deleted what a node needs to boot"}}, nil
	}
	// WithLocal stops the library from checking Kubernetes against the newest Talos; runtimeProblems uses the right version.
	warnings, err := c.ValidateAsClient(metalMode{}, validation.WithStrict(), validation.WithLocal())
	if err != nil {
		for _, p := range flattenErrors(err, "") {
			text, warning := strings.CutPrefix(p, "warning: ")
			found := problem{text: fleet.Verbatim(p)}
			switch {
			case warning && strings.Contains(text, "deprecated"):
				warnings = append(warnings, text)
			case !slices.Contains(problems, found):
				problems = append(problems, found)
			}
		}
	}
	return append(problems, runtimeProblems(c, talos)...), warnings
}

// flattenErrors returns the messages of the library's nested error lists.
func flattenErrors(err error, prefix string) []string {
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
				return flattenErrors(inner, prefix+before)
			}
		}
		return []string{prefix + strings.TrimPrefix(cleanMessage(err.Error()), "v1alpha1.Config: ")}
	}
	var out []string
	for _, e := range list.WrappedErrors() {
		out = append(out, flattenErrors(e, prefix)...)
	}
	return out
}

// cleanMessage joins a message into one line and strips quoted values.
func cleanMessage(text string) string {
	return strings.Join(strings.Fields(stripYAMLValues(text)), " ")
}

// decodeProblems are the schema problems that prevent a node from parsing a config.
var decodeProblems = []schema.Problem{schema.UnknownKind, schema.UnknownField, schema.TooNew, schema.Gone, schema.WrongType, schema.WrongValue}

// firstFatalFinding returns the first finding that prevents a node from parsing the patch, as an error. The library misses
// these, because it accepts everything that the newest Talos does. If cause, the library's error, is not nil, any error finding
// qualifies, since it may be more precise. Without such a finding, the result is cause.
func firstFatalFinding(found []schema.Finding, cause error) error {
	for _, f := range found {
		if f.Severity == schema.Error && (slices.Contains(decodeProblems, f.Problem) || cause != nil) {
			return findingToError(f, cause)
		}
	}
	return cause
}

func findingToError(f schema.Finding, cause error) *fleet.Error {
	path := f.Path
	if f.Kind != "" && f.Kind != schema.V1Alpha1 {
		path = strings.TrimSuffix(f.Kind+" "+f.Path, " ")
	}
	if strings.Contains(f.Message, path) {
		path = "" // the message already has the path
	}
	message, hint := f.Messages()
	return fleet.MessageAt(fleet.PatchLocation{Line: f.Line, Column: f.Column, Path: path}, message).
		WithHint("%s", cmp.Or(hint, fleet.HintMessageOf(cause), defaultHints[f.Problem], genericHint))
}

// defaultHints applies to findings without a hint of their own.
var defaultHints = map[schema.Problem]fleet.Message{
	schema.Gone:         "remove it for this version",
	schema.DuplicateKey: "remove one of them",
}

// schemaHint returns the schema's suggested fix for a line of a patch, or "".
func (r *rendering) schemaHint(text string, line int) fleet.Message {
	for _, f := range schema.Lint([]byte(text), r.in.TalosVersion) {
		if f.Line == line && f.Hint != "" {
			_, hint := f.Messages()
			return hint
		}
	}
	return ""
}

// redactError removes the cluster's secrets from an error. A patch may contain a secret in the wrong field.
func (r *rendering) redactError(e *fleet.Error) *fleet.Error {
	bundle, err := loadBundle(r.in.Secrets)
	if err != nil {
		return e
	}
	secrets := listSecretValues(bundle)
	hidden := fleet.RedactError(e, func(text string) string { return redactSecrets(text, secrets) })
	return &hidden
}

// redactSecrets replaces secrets in text. It also matches their prefixes, because messages truncate long values.
func redactSecrets(text string, secrets []string) string {
	const minPrefix = 8
	for _, s := range secrets {
		for from := 0; ; {
			i := strings.Index(text[from:], s[:minPrefix])
			if i < 0 {
				break
			}
			i += from
			n := minPrefix
			for n < len(s) && i+n < len(text) && text[i+n] == s[n] {
				n++
			}
			text = text[:i] + secretPlaceholder + text[i+n:]
			from = i + len(secretPlaceholder)
		}
	}
	return text
}

const secretPlaceholder = "[secret]" // same as diff.Secret

// Redact returns the config with every secret replaced, for display and logs.
func Redact(text []byte) ([]byte, error) {
	p, err := loadConfig(text)
	if err != nil {
		return nil, err
	}
	return encodeConfig(p.RedactSecrets(secretPlaceholder))
}
