package page

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// FileNote warns that the next apply of the fleet's files undoes a change. It is empty if no file had the record.
type FileNote string

// maxFileNoteNames limits the patches, variables or gates that a note names.
const maxFileNoteNames = 8

// FileParts holds what applied files had, as store.FileParts lists it.
type FileParts []fleet.FilePart

// Note returns the note for one part of a record, or for the record itself if path is "".
func (parts FileParts) Note(ownerID, path string) FileNote {
	for _, p := range parts {
		if p.OwnerID == ownerID && p.Part == path {
			return FileNote(fmt.Sprintf("Managed by %s, line %d. The next apply reverts changes made here%s.", p.File, p.Line, secretException(p)))
		}
	}
	return ""
}

// ListNote returns the note for a list of a record, such as "gates" or "workers.patches". It names the items that files had,
// because an apply keeps the others.
func (parts FileParts) ListNote(ownerID, list string) FileNote {
	var names []string
	var first fleet.FilePart
	var exception string
	for _, p := range parts {
		name, ok := strings.CutPrefix(p.Part, list+".")
		if !ok || p.OwnerID != ownerID {
			continue
		}
		if len(names) == 0 || p.Line < first.Line {
			first = p
		}
		names = append(names, name)
		exception = cmp.Or(exception, secretException(p))
	}
	if len(names) == 0 {
		return ""
	}

	pronoun := "them"
	if len(names) == 1 {
		pronoun = "it"
	}
	return FileNote(fmt.Sprintf("Managed by %s, line %d: %s. The next apply reverts changes to %s%s.",
		first.File, first.Line, fleet.JoinTruncated(names, maxFileNoteNames), pronoun, exception))
}

// secretException qualifies the note of a part that can hold a secret: an apply keeps a value that no Secrets document has.
func secretException(p fleet.FilePart) string {
	if p.Secret || p.Kind == "Account" || p.Kind == "Notifier" || p.Part == "backups" {
		return ", except to secrets that the files only reference"
	}
	return ""
}
