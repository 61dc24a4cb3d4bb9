package fleetfile

import (
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxProblemsShown limits the lines of Problems.Error.
const maxProblemsShown = 20

// Problem is a mistake in a file.
type Problem struct {
	At  Position // zero if the mistake has no position
	Err error    // a *fleet.Error; its text lacks the position
}

func (p Problem) String() string {
	if p.At.File == "" {
		return p.Err.Error()
	}
	return fmt.Sprintf("%s: %v", p.At, p.Err)
}

// FileProblem returns p as the API sends it.
func (p Problem) FileProblem() client.FileProblem {
	return client.FileProblem{Kind: string(fleet.KindOf(p.Err)), File: p.At.File, Line: p.At.Line, Message: p.Err.Error(), Hint: fleet.HintOf(p.Err)}
}

// Problems is an error with one line for each mistake. It has the kind and the hint of the first.
type Problems []Problem

func (ps Problems) Error() string {
	lines := lists.Map(ps[:min(len(ps), maxProblemsShown)], Problem.String)
	if len(ps) > maxProblemsShown {
		lines = append(lines, fmt.Sprintf("and %d more", len(ps)-maxProblemsShown))
	}
	return strings.Join(lines, "\n")
}

func (ps Problems) Unwrap() error {
	if len(ps) == 0 {
		return nil
	}
	return ps[0].Err
}

// FieldError is an error about one field of a document.
type FieldError struct {
	Path string
	Err  error
}

func (e FieldError) Error() string { return e.Err.Error() }

func (e FieldError) Unwrap() error { return e.Err }

// AtField attributes err, which may be nil, to a field.
func AtField(path string, err error) error {
	if err == nil {
		return nil
	}
	return FieldError{path, err}
}
