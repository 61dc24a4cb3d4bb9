package extension

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Problem is a defect that makes Talos reject an extension or keeps its service from starting. A warning only might do so.
type Problem struct {
	Warning bool   `json:"warning,omitempty"`
	File    string `json:"file,omitempty"`  // relative to the extension's directory
	Line    int    `json:"line,omitempty"`  // 0 if unknown
	Field   string `json:"field,omitempty"` // container.mounts[0].source
	Text    string `json:"text"`
	Hint    string `json:"hint,omitempty"` // what to write instead
}

// Error formats the problem with its file, line and field.
func (p Problem) Error() string {
	text := p.File
	if p.Line > 0 {
		text = fmt.Sprintf("%s, line %d", p.File, p.Line)
	}
	for _, part := range []string{p.Field, p.Text} {
		if text != "" && part != "" {
			text += ": "
		}
		text += part
	}
	return text
}

// Problems lists the problems of one extension in file order.
type Problems []Problem

// Err joins all problems that are not warnings, each with its hint. It returns nil if there are none.
func (ps Problems) Err() error {
	var errs []error
	for _, p := range ps {
		if !p.Warning {
			errs = append(errs, &fleet.Error{Kind: fleet.Invalid, Text: p.Error(), Hint: p.Hint})
		}
	}
	return errors.Join(errs...)
}

func (ps Problems) Warnings() Problems {
	var warnings Problems
	for _, p := range ps {
		if p.Warning {
			warnings = append(warnings, p)
		}
	}
	return warnings
}

// LintError refuses an extension. Unlike Problems.Err it is one error, for answers that have a single message and hint.
type LintError struct {
	Problems Problems // errors and warnings
	err      *fleet.Error
}

// maxProblemsInMessage keeps a folder in the wrong place, with thousands of files, from filling a terminal.
const maxProblemsInMessage = 20

// NewLintError returns a *LintError, or nil if all problems are warnings.
func NewLintError(ps Problems) error {
	errs := slices.DeleteFunc(slices.Clone(ps), func(p Problem) bool { return p.Warning })
	switch len(errs) {
	case 0:
		return nil
	case 1:
		return &LintError{ps, &fleet.Error{Kind: fleet.Invalid, Text: errs[0].Error(), Hint: errs[0].Hint}}
	}

	lines := []string{fmt.Sprintf("the extension has %d errors:", len(errs))}
	for _, p := range errs[:min(len(errs), maxProblemsInMessage)] {
		lines = append(lines, "  "+p.Error())
		if p.Hint != "" {
			lines = append(lines, "    "+p.Hint)
		}
	}
	if more := len(errs) - maxProblemsInMessage; more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more", more))
	}
	return &LintError{ps, &fleet.Error{Kind: fleet.Invalid, Text: strings.Join(lines, "\n"), Hint: "fix them and upload it again"}}
}

func (e *LintError) Error() string { return e.err.Error() }
func (e *LintError) Unwrap() error { return e.err }
