package progress

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// AwaitsApproval reports whether o asks for approval. It also works for the operations of a list.
func AwaitsApproval(o client.Operation) bool {
	return o.State == client.Asking && o.Step == verb.ApprovalStep
}

// ApprovalHint returns the two ways to go on with an operation that waits for a second person.
func ApprovalHint(id string) string {
	return fmt.Sprintf("another user must run: talos-manager operation approve %s\nif no approver is available: talos-manager operation approve %[1]s --break-glass --reason REASON", id)
}

// announceApproval tells the user at a terminal that o waits for a second person. It does not prompt, because the user who waits is
// usually the requester.
func (a *Asker) announceApproval(o client.Operation) {
	a.announcedApprovals = append(a.announcedApprovals, o.ID+o.Question)
	text, _, _ := strings.Cut(o.Question, " To approve, answer ")
	a.Notef("\n%s\n%s\nAwaiting approval. If you stop this command, the operation keeps waiting.\n", term.StripControlChars(term.WrapText(text, term.MaxTextWidth)), ApprovalHint(o.ID))
}

func (a *Asker) isAnnounced(o client.Operation) bool {
	return slices.Contains(a.announcedApprovals, o.ID+o.Question)
}
