package operations

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// runNode is a server's part in a run.
type runNode struct {
	Name, Href        string
	OperationID       string // "" until it starts
	Status            page.Status
	Done              bool
	Started, Finished time.Time
	Log               []fleet.LogLine // its last lines
	Open              bool            // its log is unfolded
}

// newRunNode returns the node that op works on.
func newRunNode(name string, op fleet.Operation) runNode {
	return runNode{
		Name: name, Href: operationURL(op.ID), OperationID: op.ID, Status: runStatus(op), Done: op.State == fleet.Succeeded,
		Started: op.CreatedAt, Finished: op.FinishedAt,
	}
}

// text returns what the node's row says. The icon beside it has no word of its own.
func (n runNode) text() string {
	switch {
	case n.Status.Detail == "":
		return n.Status.Label
	case n.Status.Tone == page.Working:
		return fleet.Capitalize(n.Status.Detail)
	}
	return n.Status.Label + ": " + n.Status.Detail
}

// nodeList is the view model of the nodes of a run.
type nodeList struct {
	Title    string
	TimeLeft string
	Rows     []runNode
	Omitted  int         // nodes that are neither done nor waiting, and have no row
	Shares   page.Shares // set if not every node has a row
	Squares  []page.Square
}

const (
	maxNotableRows  = 10 // a large run has rows only for its troubled and active nodes
	maxNodeLogLines = 8
)

// loadNodeList picks the nodes that get a row, and reads their logs.
func (s *Site) loadNodeList(ctx context.Context, title string, nodes []runNode) (nodeList, error) {
	list := nodeList{Title: title, Rows: slices.Clone(nodes)}
	if len(nodes) > page.MaxNodeRows {
		notable := notableNodes(nodes)
		list.Rows = notable[:min(len(notable), maxNotableRows)]
		list.Omitted, list.Shares, list.Squares = len(notable)-len(list.Rows), countStatuses(statusesOf(nodes)), squaresOf(nodes)
	}

	anyOpen := false
	for i := range list.Rows {
		row := &list.Rows[i]
		if row.OperationID == "" {
			continue
		}
		lines, err := s.Store.OperationLog(ctx, row.OperationID, 0, 0)
		if err != nil {
			return list, err
		}
		row.Log = lines[max(0, len(lines)-maxNodeLogLines):]
		row.Open = !anyOpen && row.Status.Tone == page.Working
		anyOpen = anyOpen || row.Open
	}
	return list, nil
}

// notableNodes returns the nodes that are neither done nor waiting, the worst first.
func notableNodes(nodes []runNode) (all []runNode) {
	for _, tone := range []page.Tone{page.Broken, page.Attention, page.Working} {
		for _, n := range nodes {
			if n.Status.Tone == tone {
				all = append(all, n)
			}
		}
	}
	return all
}

func squaresOf(nodes []runNode) (all []page.Square) {
	if len(nodes) > page.MaxSquares {
		return nil
	}
	for _, n := range nodes {
		all = append(all, page.Square{Href: n.Href, Title: n.Name + ": " + n.Status.Label, Tone: n.Status.Tone})
	}
	return all
}

func statusesOf(nodes []runNode) []page.Status {
	return lists.Map(nodes, func(n runNode) page.Status { return n.Status })
}

func countDone(nodes []runNode) (done int) {
	for _, n := range nodes {
		if n.Done {
			done++
		}
	}
	return done
}

// describeProgress returns "1 of 5 nodes is done."
func describeProgress(nodes []runNode, noun string) string {
	done := countDone(nodes)
	return fmt.Sprintf("%d of %s %s done.", done, fleet.FormatCount(len(nodes), noun), fleet.Plural(done, "is", "are"))
}

// finalStatus returns "5 of 5 done" in the tone of the worst node, and says what became of the nodes that are not simply done.
func finalStatus(nodes []runNode) page.Status {
	status := page.Status{Tone: page.Ok, Label: fmt.Sprintf("%d of %d done", countDone(nodes), len(nodes))}
	notable := notableNodes(nodes)
	if len(notable) > 0 {
		status.Tone = notable[0].Status.Tone
	}
	for _, share := range countStatuses(statusesOf(notable)) {
		var names []string
		for _, n := range notable {
			if n.Status.Label == share.Label {
				names = append(names, n.Name)
			}
		}
		status.Detail += " " + share.Label + ": " + fleet.JoinTruncated(names, 3) + "."
	}
	return status
}
