package progress

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// DescribeRetry explains where a retry resumes. Some operations restart at an earlier step, because the server's intermediate
// state is gone by then.
func DescribeRetry(op fleet.Operation) string {
	v := verb.ByKind(op.Kind)
	switch {
	case v.RetryHelp != "":
		return v.RetryHelp
	case v.RetryStep != "":
		return "A retry restarts at " + page.QuoteStep(v.RetryStep) + "."
	}
	return "A retry resumes at " + page.QuoteStep(op.Step) + "; completed steps are not repeated."
}

// Recovery holds what a StopBox needs to let a person continue an operation, on any page.
type Recovery struct {
	BackURL    string    // page to return to; "" for the operation's page
	Name       string    // server or cluster name, if the page does not show it
	Server     string    // name of the target server; "" if none or not loaded
	Checksum   string    // the image checksum, if a mismatch stopped the operation
	InGroupBox bool      // a shared box for all similar operations is shown above
	Similar    []StopRow // operations that stopped for the same reason, including this one; empty if there are no others

	FailedChild fleet.Operation           // set if the question is about a child that failed
	Approval    operation.PendingApproval // set if the question asks for a second person's yes
}

// StopRow is one of several operations that stopped for the same reason.
type StopRow struct {
	ID, Name string
	Effect   string // effect of the shared answer on this server
}

// StopData is the view model of a StopBox: one operation that waits for a person, or several that stopped for the same reason.
// List pages get it from Site.LoadStops, an operation's page from RunData.StopData.
type StopData struct {
	Run          RunData // the oldest operation
	Rows         []StopRow
	SharedAnswer string // an answer for all of them that loses no data; "" if none
	NamesServers bool   // the title names the servers, because another group would have the same title
}

func (d StopData) isQuestion() bool { return d.Run.Op.State == fleet.Asking }

func (d StopData) formAction() string {
	path := "/operations/"
	if !d.IsGroup() {
		path += d.Run.Op.ID + "/"
	}
	if d.isQuestion() {
		return path + "answer"
	}
	return path + "retry"
}

// headline summarizes why a single operation stopped. List pages show it after the server's name.
func (d StopData) headline() string {
	op := d.Run.Op
	disk, erasesNode := findErasedNodeDisk(op.Question)
	switch {
	case op.State == fleet.Cancelled:
		return "cancelled at " + page.QuoteStep(op.Step)
	case op.State == fleet.Failed && op.Cause.Code.String() != "":
		return op.Cause.Code.String()
	case op.State == fleet.Failed:
		return "failed at " + page.QuoteStep(op.Step)
	case verb.AwaitsApproval(op):
		return "awaiting approval"
	case op.Question.IsDiskChoice():
		return "choose the install disk"
	case erasesNode:
		return "disk " + disk.Disk.Name + " contains " + disk.Disk.Talos.String()
	case len(op.Question.Disks) > 0 && d.SharedAnswer == fleet.AnswerHide:
		return "an old system on another disk would boot instead"
	case op.Question.DestroysData():
		return "continuing deletes data"
	case len(op.Question.Disks) > 0:
		return "the disk contains an unconfigured Talos"
	}
	return "needs confirmation"
}

// timeLabel returns the text that precedes the time of the stop.
func (d StopData) timeLabel() string {
	op := d.Run.Op
	switch {
	case d.isQuestion():
		return page.KindTitle(op.Kind) + " requested input"
	case d.IsGroup():
		return page.KindTitle(op.Kind) + " first failed"
	case op.Cause.Code.String() != "":
		return page.KindTitle(op.Kind) + " failed at " + page.QuoteStep(op.Step) + ","
	}
	return page.KindTitle(op.Kind) + ","
}

// sortedQuestionDisks returns a question's disks. For a choice, disks with the least to lose come first.
func sortedQuestionDisks(q fleet.Question) []fleet.QuestionDisk {
	if !q.IsDiskChoice() {
		return q.Disks
	}
	return slices.SortedStableFunc(slices.Values(q.Disks), func(a, b fleet.QuestionDisk) int {
		return cmp.Compare(len(a.Effects), len(b.Effects))
	})
}

// findErasedNodeDisk returns the first disk to be erased that holds a node of a known cluster.
func findErasedNodeDisk(q fleet.Question) (fleet.QuestionDisk, bool) {
	i := slices.IndexFunc(q.Disks, func(d fleet.QuestionDisk) bool {
		return d.LosesData && d.Disk.Talos != nil && d.Disk.Talos.Cluster != ""
	})
	if i < 0 {
		return fleet.QuestionDisk{}, false
	}
	return q.Disks[i], true
}

func (d StopData) IsGroup() bool { return len(d.Rows) > 1 }

// Title summarizes what a group of operations asks or where it stopped.
func (d StopData) Title() string {
	if !d.NamesServers {
		return d.titleFor(fleet.FormatCount(len(d.Rows), "server"))
	}
	names := lists.Map(d.Rows, func(row StopRow) string { return row.Name })
	return d.titleFor(fleet.JoinTruncated(names, 2))
}

func (d StopData) titleFor(servers string) string {
	op := d.Run.Op
	switch {
	case op.State == fleet.Failed && op.Cause.Code.String() != "":
		return servers + ": " + op.Cause.Code.String()
	case op.State == fleet.Failed:
		return page.KindTitle(op.Kind) + " failed at " + page.QuoteStep(op.Step) + " on " + servers
	case verb.AwaitsApproval(op):
		return page.KindTitle(op.Kind) + " is awaiting approval on " + servers
	case op.Question.IsDiskChoice():
		return servers + " need an install disk"
	case d.SharedAnswer == fleet.AnswerHide:
		return servers + " need confirmation to hide old systems on other disks"
	case !op.Question.DestroysData():
		return servers + " need confirmation"
	}
	return servers + " need confirmation to delete data"
}

// describeSharedAnswer describes the effect of the shared answer on the server that q concerns.
func describeSharedAnswer(q fleet.Question) string {
	switch q.BulkAnswer() {
	case fleet.AnswerSmallest:
		d := q.SmallestDisk()
		return page.JoinNonEmpty(d.Disk.Name, fleet.FormatBytes(d.Disk.SizeBytes), d.Disk.Model, d.Name) + ": blank, no data is lost"
	case fleet.AnswerHide:
		var all []string
		for _, d := range q.Disks {
			all = append(all, d.Disk.Name+": "+strings.Join(d.Effects, "; "))
		}
		return strings.Join(all, "; ")
	}
	return ""
}

func OperationIDs(rows []StopRow) []string {
	return lists.Map(rows, func(row StopRow) string { return row.ID })
}

// LoadStops builds the StopData for each stop. back is the URL of the page that shows them.
func (s *Site) LoadStops(ctx context.Context, all []operation.StopGroup, back string) ([]StopData, error) {
	out := make([]StopData, 0, len(all))
	for _, stop := range all {
		rows, err := s.stopRows(ctx, stop)
		if err != nil {
			return nil, err
		}
		op, err := s.Store.Operation(ctx, stop.Operations[0].ID) // reload to get the steps
		if err != nil {
			return nil, err
		}
		d := StopData{Run: NewRunData(op), Rows: rows, SharedAnswer: stop.BulkAnswer}
		if d.Run.Recovery, err = s.loadOwnRecovery(ctx, op, back); err != nil {
			return nil, err
		}
		d.Run.Recovery.Name = rows[0].Name
		out = append(out, d)
	}
	disambiguateTitles(out)
	return out, nil
}

// disambiguateTitles makes groups name their servers if their titles would differ only in the count.
func disambiguateTitles(all []StopData) {
	uses := map[string]int{}
	for _, d := range all {
		if d.IsGroup() {
			uses[d.titleFor("")]++
		}
	}
	for i, d := range all {
		all[i].NamesServers = uses[d.titleFor("")] > 1
	}
}

// loadOwnRecovery loads the part of Recovery that does not depend on other servers.
func (s *Site) loadOwnRecovery(ctx context.Context, op fleet.Operation, back string) (rec Recovery, err error) {
	rec.BackURL = back
	if op.State == fleet.Asking && op.Question.FailedID != "" {
		if rec.FailedChild, err = s.Store.Operation(ctx, op.Question.FailedID); err != nil {
			return rec, err
		}
	}
	if verb.AwaitsApproval(op) {
		if rec.Approval, err = s.Operations.PendingApproval(ctx, op); err != nil {
			return rec, err
		}
	}
	rec.Checksum, err = s.InstallOps.SuspectChecksum(ctx, op)
	return rec, err
}

func (s *Site) stopRows(ctx context.Context, stop operation.StopGroup) ([]StopRow, error) {
	rows, err := s.OperationRows(ctx, stop.Operations, page.Names{})
	out := make([]StopRow, len(rows))
	for i, row := range rows {
		out[i] = StopRow{ID: row.ID, Name: cmp.Or(row.Server, row.Cluster, "removed"), Effect: describeSharedAnswer(stop.Operations[i].Question)}
	}
	slices.SortStableFunc(out, func(a, b StopRow) int { return fleet.CompareNames(a.Name, b.Name) })
	return out, err
}

// LoadRecovery loads the recovery options of op. back is the URL of the page that shows them.
func (s *Site) LoadRecovery(ctx context.Context, op fleet.Operation, back string) (rec Recovery, err error) {
	if op.State != fleet.Failed && op.State != fleet.Asking {
		return Recovery{BackURL: back}, nil
	}
	if rec, err = s.loadOwnRecovery(ctx, op, back); err != nil {
		return rec, err
	}
	names, err := s.ServerNames(ctx, []string{op.ServerID})
	if err != nil {
		return rec, err
	}
	rec.Server = names[op.ServerID]
	stop, err := s.Operations.StopGroupOf(ctx, op.ID)
	if err != nil || len(stop.Operations) < 2 {
		return rec, err
	}
	rec.Similar, err = s.stopRows(ctx, stop)
	return rec, err
}

// maxReasonBytes is how much of a reason a box shows before it is expanded.
const maxReasonBytes = 200

// truncateAtWord cuts text to maxBytes, at a space if possible, and appends an ellipsis. text must not be shorter.
func truncateAtWord(text string, maxBytes int) string {
	if i := strings.LastIndexByte(text[:maxBytes], ' '); i > 0 {
		maxBytes = i
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + " …"
}

// StoppedAt returns when op finished or began asking, or the zero time.
func StoppedAt(op fleet.Operation) time.Time {
	if op.State == fleet.Asking {
		return op.UpdatedAt
	}
	return op.FinishedAt
}

func InstallsURL(ids ...string) string {
	if len(ids) == 0 {
		return "/installs"
	}
	return "/installs?" + url.Values{"operation": ids}.Encode()
}
