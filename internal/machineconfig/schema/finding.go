package schema

import "fmt"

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
}

// String formats the finding on one line, like a compiler message.
func (f Finding) String() string {
	s := fmt.Sprintf("%d:%d: %s: %s", f.Line, f.Column, f.Severity, f.Message)
	if f.Hint != "" {
		s += "; " + f.Hint
	}
	return s
}
