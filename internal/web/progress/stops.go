package progress

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// RetryWords say where an operation is taken up again: what a machine was in the middle of is gone by then.
func RetryWords(op fleet.Operation) string {
	v := verb.ByKind(op.Kind)
	switch {
	case v.Resumes != "":
		return v.Resumes
	case v.ResumesAt != "":
		return "It begins once more at " + page.Quote(v.ResumesAt) + "."
	}
	return "It goes on at " + page.Quote(op.Step) + "; what was done before is not done again."
}

// WaysOn are how an operation that waits for a person can go on. They stand in its box, whatever page that is on.
type WaysOn struct {
	Back     string    // address of the page, "" for the operation's own
	Name     string    // of the server or cluster, where the page does not say it
	Server   string    // name of the server that it is done to, "" if it is none or not asked for
	Checksum string    // of the image, that may be wrong; "" if it was not that
	Above    bool      // its box is that of all alike, above the others
	Alike    []StopRow // those that stopped for the same reason, itself among them; empty if it is the only one
}

// StopRow is one of several operations that stopped alike.
type StopRow struct {
	ID, Name string
	Fate     string // what the answer that they share does there
}

// StopData is what waits for a person, as its box shows it on whatever page: one operation, or several that stopped alike. Pages of
// many get it from Site.Stops, the page of one operation from RunData.Stop.
type StopData struct {
	Run    RunData // the oldest of them
	Rows   []StopRow
	Shared string // the word that answers all of them without a loss, "" if there is none
}

func (d StopData) asks() bool { return d.Run.Op.State == fleet.Asking }

func (d StopData) tone() page.Tone {
	if d.asks() {
		return page.Attention
	}
	return page.Broken
}

// action is what the box's form does.
func (d StopData) action() string {
	path := "/operations/"
	if !d.Many() {
		path += d.Run.Op.ID + "/"
	}
	if d.asks() {
		return path + "answer"
	}
	return path + "retry"
}

// headline says what is so now, of one operation: behind the name of its server on pages of many.
func (d StopData) headline() string {
	op := d.Run.Op
	disk, lost := nodeOn(op.Question)
	switch {
	case op.State == fleet.Cancelled:
		return "cancelled at " + page.Quote(op.Step)
	case op.State == fleet.Failed && op.Cause.Code.String() != "":
		return op.Cause.Code.String()
	case op.State == fleet.Failed:
		return "stopped at " + page.Quote(op.Step)
	case op.Question.IsDiskChoice():
		return "on which disk is Talos to be installed?"
	case lost:
		return "disk " + disk.Disk.Name + " holds " + disk.Disk.Talos.String()
	case len(op.Question.Disks) > 0 && d.Shared == fleet.AnswerHide:
		return "leftovers on other disks would be booted"
	case len(op.Question.Disks) > 0:
		return "data is lost if it goes on"
	}
	return "it asks before it goes on"
}

// where says what asked or stopped, for the time behind it.
func (d StopData) where() string {
	op := d.Run.Op
	switch {
	case d.asks():
		return page.KindTitle(op.Kind) + " asked"
	case op.Cause.Code.String() != "":
		return page.KindTitle(op.Kind) + " stopped at " + page.Quote(op.Step) + ","
	case d.Many():
		return "The first of them"
	}
	return page.KindTitle(op.Kind) + ","
}

// disksAsked are the disks of a question, those that lose nothing first where one is to be chosen.
func disksAsked(q fleet.Question) []fleet.QuestionDisk {
	if !q.IsDiskChoice() {
		return q.Disks
	}
	return slices.SortedStableFunc(slices.Values(q.Disks), func(a, b fleet.QuestionDisk) int {
		return cmp.Compare(len(a.Effects), len(b.Effects))
	})
}

// nodeOn is the disk that would be lost with a node of a known cluster on it.
func nodeOn(q fleet.Question) (fleet.QuestionDisk, bool) {
	i := slices.IndexFunc(q.Disks, func(d fleet.QuestionDisk) bool {
		return d.LosesData && d.Disk.Talos != nil && d.Disk.Talos.Cluster != ""
	})
	if i < 0 {
		return fleet.QuestionDisk{}, false
	}
	return q.Disks[i], true
}

func (d StopData) Many() bool { return len(d.Rows) > 1 }

// Title says what they wait for, or where they stopped.
func (d StopData) Title() string {
	op, servers := d.Run.Op, page.FormatCount(len(d.Rows), "server")
	switch {
	case op.State == fleet.Failed && op.Cause.Code.String() != "":
		return servers + ": " + op.Cause.Code.String()
	case op.State == fleet.Failed:
		return page.KindTitle(op.Kind) + " stopped at " + page.Quote(op.Step) + " on " + servers
	case op.Question.IsDiskChoice():
		return servers + " ask on which disk to install"
	case d.Shared == fleet.AnswerHide:
		return servers + " ask whether leftovers on other disks may be hidden"
	case len(op.Question.Disks) == 0:
		return servers + " ask before they go on"
	}
	return servers + " ask before data is lost"
}

// Href is where all of them are.
func (d StopData) Href() string {
	if d.Run.Op.Kind == verb.Install.Kind && len(d.Rows) <= page.MaxWizardServers { // more do not fit into an address
		return InstallsAddress(IDsOf(d.Rows)...)
	}
	return "/operations?" + url.Values{"kind": {d.Run.Op.Kind}, "state": {string(d.Run.Op.State)}}.Encode()
}

// fate is what the answer that several questions share does to one server.
func fate(q fleet.Question) string {
	switch q.BulkAnswer() {
	case fleet.AnswerSmallest:
		d := q.SmallestDisk()
		return page.JoinNonEmpty(d.Disk.Name, page.FormatDiskSize(d.Disk.SizeBytes), d.Disk.Model, d.Name) + ": blank, nothing is lost"
	case fleet.AnswerHide:
		var all []string
		for _, d := range q.Disks {
			all = append(all, d.Disk.Name+": "+strings.Join(d.Effects, "; "))
		}
		return strings.Join(all, "; ")
	}
	return ""
}

func IDsOf(rows []StopRow) []string {
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.ID
	}
	return ids
}

// Stops are what waits for a person, for a page that is at back.
func (s *Site) Stops(ctx context.Context, all []operation.StopGroup, back string) ([]StopData, error) {
	out := make([]StopData, 0, len(all))
	for _, stop := range all {
		rows, err := s.stopRows(ctx, stop)
		if err != nil {
			return nil, err
		}
		op, err := s.Store.Operation(ctx, stop.Operations[0].ID) // with its steps
		if err != nil {
			return nil, err
		}
		d := StopData{Run: RunOf(op), Rows: rows, Shared: stop.BulkAnswer}
		d.Run.Ways = WaysOn{Back: back, Name: rows[0].Name}
		if d.Run.Ways.Checksum, err = s.Operations.SuspectChecksum(ctx, op); err != nil {
			return nil, err
		}
		out = append(out, d)
	}
	return out, nil
}

func (s *Site) stopRows(ctx context.Context, stop operation.StopGroup) ([]StopRow, error) {
	rows, err := s.OperationRows(ctx, stop.Operations, page.Names{})
	out := make([]StopRow, len(rows))
	for i, row := range rows {
		out[i] = StopRow{ID: row.ID, Name: cmp.Or(row.Server, row.Cluster, "removed"), Fate: fate(stop.Operations[i].Question)}
	}
	slices.SortStableFunc(out, func(a, b StopRow) int { return fleet.CompareNames(a.Name, b.Name) })
	return out, err
}

// WaysOn reads how an operation can go on, for its box on the page at back.
func (s *Site) WaysOn(ctx context.Context, op fleet.Operation, back string) (w WaysOn, err error) {
	w.Back = back
	if op.State != fleet.Failed && op.State != fleet.Asking {
		return w, nil
	}
	if w.Checksum, err = s.Operations.SuspectChecksum(ctx, op); err != nil {
		return w, err
	}
	called, err := s.ServerNames(ctx, op.ServerID)
	if err != nil {
		return w, err
	}
	w.Server = called[op.ServerID]
	stop, err := s.Operations.StopGroupOf(ctx, op.ID)
	if err != nil || len(stop.Operations) < 2 {
		return w, err
	}
	w.Alike, err = s.stopRows(ctx, stop)
	return w, err
}

// Helped leads back to where several operations were helped from, and says which of them were refused.
func (s *Site) Helped(w http.ResponseWriter, r *http.Request, all []operation.BulkResult, err error, said string) error {
	var problems []error
	for _, o := range all {
		if o.Err != nil {
			problems = append(problems, o.Err)
		}
	}
	switch {
	case err == nil && len(problems) == 0:
		return s.RedirectStarted(w, r, page.SafeRedirectURL(r.PostFormValue("back")), said+page.FormatCount(len(all), "server"))
	case err == nil:
		err = page.SummarizeRejections(problems, said, len(all)-len(problems))
	}
	load, asked := s.FindPage(r, cmp.Or(r.PostFormValue("back"), "/"))
	return s.RejectForm(w, asked, load, err)
}

// reasonShown is how much of a reason stands in a box without being unfolded.
const reasonShown = 200

// firstWords are the first words of a text, in so many bytes.
func firstWords(text string, most int) string {
	if i := strings.LastIndexByte(text[:most], ' '); i > 0 {
		most = i
	}
	return strings.ToValidUTF8(text[:most], "") + " …"
}

// StoppedAt is when an operation stopped, the zero time if it did not.
func StoppedAt(op fleet.Operation) time.Time {
	if op.State == fleet.Asking {
		return op.UpdatedAt
	}
	return op.FinishedAt
}

func InstallsAddress(ids ...string) string {
	if len(ids) == 0 {
		return "/installs"
	}
	return "/installs?" + url.Values{"operation": ids}.Encode()
}
