package operations

import (
	"encoding/json"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

func operationCommands(op fleet.Operation, skippable bool, similar []progress.StopRow) []page.Command {
	all := []page.Command{
		{Label: "Show it", CLI: "operation show " + op.ID, API: "GET /api/v1/operations/" + op.ID},
		{Label: "Follow its log", CLI: "operation logs " + op.ID + " --follow", API: "GET /api/v1/operations/" + op.ID + "/follow"},
	}

	if op.State == fleet.Asking {
		answer := op.Question.ExampleAnswer()
		if answer == "" {
			answer = "ANSWER"
		}
		all = append(all, page.Command{
			Label: "Answer its prompt", CLI: "operation approve " + op.ID + " --answer " + page.ShellQuote(answer),
			API: "POST /api/v1/operations/" + op.ID + `/approve {"answer": ` + quoteJSON(answer) + "}",
		})
	}

	if canCancel(op) {
		all = append(all, page.Command{Label: "Cancel it", CLI: "operation cancel " + op.ID, API: "POST /api/v1/operations/" + op.ID + "/cancel"})
	}
	if len(similar) > 1 && op.State == fleet.Failed {
		all = append(all, page.Command{Label: "Retry all that failed for the same reason", CLI: "operation retry " + op.ID + " --similar", API: `POST /api/v1/operations/retry {"operations": ["` + strings.Join(progress.OperationIDs(similar), `", "`) + `"]}`})
	}

	if op.State == fleet.Failed || op.State == fleet.Cancelled {
		all = append(all, page.Command{Label: "Retry it", CLI: "operation retry " + op.ID, API: "POST /api/v1/operations/" + op.ID + "/retry"})
	}
	if skippable {
		all = append(all, page.Command{
			Label: "Skip its step", CLI: "operation skip " + op.ID + " --step " + page.ShellQuote(op.Step),
			API: "POST /api/v1/operations/" + op.ID + `/skip {"step": ` + quoteJSON(op.Step) + "}",
		})
	}

	return all
}

func quoteJSON(text string) string {
	quoted, err := json.Marshal(text)
	if err != nil {
		return `""` // never happens for a string
	}
	return string(quoted)
}
