package machineconfig

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// hintForLine is like hintForError for one line of a patch. If the document at that line is newer than the config's form, the
// hint names the older fields.
func (r *rendering) hintForLine(problem, patch string, line int) fleet.Message {
	const sections = "this belongs under machine: or cluster:"
	hint, older := hintForError(problem, r.contract), ""
	if !strings.Contains(hint.String(), sections) {
		return hint
	}
	for _, f := range schema.Lint([]byte(patch), r.contract.String()) {
		if f.Problem == schema.TooNew && f.Line <= line+1 { // a document starts at apiVersion, but the finding points to kind
			older = f.Hint
		}
	}
	if !strings.HasPrefix(older, "use ") {
		return hint
	}
	return fleet.Verbatim(strings.Replace(hint.String(), sections, sections+" ("+older+")", 1))
}
