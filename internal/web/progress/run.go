package progress

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// RunData is where an operation stands, for its steps.
type RunData struct {
	Op     fleet.Operation
	Rate   string    // "41 MB/s, about 2 min left", "" if nobody knows
	RateAt time.Time // when that was so
	Since  time.Time // it waits
	Ways   WaysOn    // if it waits for a person
}

// RunOf is where an operation stands by its record alone.
func RunOf(op fleet.Operation) RunData {
	return RunData{Op: op}
}

// Key tells whether anything but the log changed.
func (d RunData) Key() string {
	if !d.looksLate() {
		d.Op.WaitUntil = time.Time{}
	}
	d.Op.UpdatedAt = time.Time{}
	return page.HashKey(d)
}

// lateLook is how far the next look has to be away to be worth a word.
const lateLook = 30 * time.Second

// looksLate says that the operation looks again only after a while, as when a budget is used up.
func (d RunData) looksLate() bool {
	return d.Op.State == fleet.Waiting && d.Op.WaitUntil.Sub(d.Op.UpdatedAt) >= lateLook
}

// RunData adds to an operation's record what the others know of it.
func (s *Site) RunData(ctx context.Context, op fleet.Operation) (d RunData, err error) {
	d = RunData{Op: op}
	speed := s.rates.of(op)
	if d.Rate = speed.text(op); d.Rate != "" {
		d.RateAt = speed.at
	}
	d.Since, err = s.Operations.WaitingSince(ctx, op)
	return d, err
}

// elsewhere are the buttons for the ways on that lead to another page than the box is on, or to a form of this one.
func (d RunData) elsewhere() []page.Option {
	return slices.DeleteFunc(page.RemedyLinks(page.OperationRemedies(d.Op)), func(o page.Option) bool {
		page, form, _ := strings.Cut(o.Value, "#")
		return form == "" && (page == d.Ways.Back || page == "/operations/"+d.Op.ID || page == "/servers/"+d.Ways.Server && strings.HasPrefix(d.Ways.Back, "/servers/"))
	})
}

// Stop is the box of one operation.
func (d RunData) Stop() StopData { return StopData{Run: d, Shared: d.Op.Question.BulkAnswer()} }
