package schema

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Severity indicates how a node of the version reacts to a finding.
type Severity string

const (
	// Error means that the node rejects the config.
	Error Severity = "error"
	// Warning means that the node accepts the setting, but ignores it or will stop supporting it.
	Warning Severity = "warning"
)

// Problem is the category of a finding.
type Problem string

const (
	Syntax        Problem = "syntax"         // invalid YAML or JSON
	UnknownKind   Problem = "unknown-kind"   // no Talos version has such a document
	UnknownField  Problem = "unknown-field"  // no Talos version has such a field
	TooNew        Problem = "too-new"        // a later Talos version has it
	Gone          Problem = "gone"           // an earlier Talos version had it
	Deprecated    Problem = "deprecated"     // Talos still accepts it
	WrongType     Problem = "wrong-type"     // such as a list instead of a map, or text instead of a number
	WrongValue    Problem = "wrong-value"    // not an allowed value
	DuplicateKey  Problem = "duplicate-key"  // a key twice in a map
	MissingHeader Problem = "missing-header" // apiVersion or kind
	Conflict      Problem = "conflict"       // conflicts with the generated config or with another value
	BadPatch      Problem = "bad-patch"      // an invalid RFC 6902 operation or $patch
)

// Finding is one problem in a patch or config, with its position.
type Finding struct {
	Line, Column int    // 1-based; points to the key, or to the value if that is wrong
	Kind, Name   string // identify the document; Kind is V1Alpha1 for machine: and cluster:
	Path         string // machine.network.interfaces[0].addresses; map keys with dots as mirrors["docker.io"]
	Severity     Severity
	Problem      Problem
	Message      string // "KubeSpanConfig is known since Talos v1.13.0"
	Hint         string // suggested fix for this version; empty if unknown

	message, hint fleet.Message // empty if the wording is not known
}

// Messages returns Message and Hint for use in an error.
func (f Finding) Messages() (message, hint fleet.Message) {
	if f.message.String() != f.Message || f.hint.String() != f.Hint {
		return fleet.Verbatim(f.Message), fleet.Verbatim(f.Hint)
	}
	return f.message, f.hint
}

// Redact passes all but our own wording through redact to remove secrets.
func (f Finding) Redact(redact func(string) string) Finding {
	message, hint := f.Messages()
	f.message, f.hint = message.MapValues(redact), hint.MapValues(redact)
	f.Name, f.Path, f.Message, f.Hint = redact(f.Name), redact(f.Path), f.message.String(), f.hint.String()
	return f
}

// String formats the finding on one line, like a compiler message.
func (f Finding) String() string {
	s := fmt.Sprintf("%d:%d: %s: %s", f.Line, f.Column, f.Severity, f.Message)
	if f.Hint != "" {
		s += "; " + f.Hint
	}
	return s
}
