package records

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

const (
	maxDayLines    = 40
	maxDayLogLinks = 3
	logMargin      = 5 * time.Minute // of logs before and after an outage
)

// StripSubject is the cluster or server that a strip shows.
type StripSubject struct {
	ClusterID  string
	ServerID   string    // "" for the whole cluster
	Since      time.Time // when it began to run; zero if it never has
	URL        string    // of the page with the strip
	HistoryURL string
}

type stripCardData struct {
	StripSubject
	Strip Strip
	Day   *stripDayData // nil if no day is open
}

func (d stripCardData) dayURL(t time.Time) string {
	return d.URL + "?at=" + t.UTC().Format(time.DateOnly) + "#moment"
}

// stripDayData is what happened on one day.
type stripDayData struct {
	Start     time.Time
	Lines     []dayLine // oldest first
	Omitted   bool      // there were more than maxDayLines
	EventsURL string
	Logs      []page.Option
}

type dayLine struct {
	At                time.Time
	Status            page.Status // of a fault that begins or ends
	Actor, Text, Href string
}

// LoadStripPart returns the card with the subject's strip, and with the day that r asks for (?at=2026-12-02). Its second result
// is the query that the page's address must keep. The part changes with the table "hours".
func (s *Site) LoadStripPart(r *http.Request, subject StripSubject) (part page.Part, query string, err error) {
	id := subject.ServerID
	if id == "" {
		id = subject.ClusterID
	}
	strips, err := s.LoadStrips(r.Context(), map[string]time.Time{id: subject.Since})
	if err != nil {
		return part, "", err
	}
	d := stripCardData{StripSubject: subject, Strip: strips[id]}
	if at := r.URL.Query().Get("at"); at != "" {
		start, err := time.Parse(time.DateOnly, at)
		if err != nil {
			return part, "", fleet.Errorf(fleet.Invalid, "%q is not a day", at).WithHint("write it like 2027-01-31")
		}
		if d.Day, err = s.loadDay(r.Context(), d, start); err != nil {
			return part, "", err
		}
		query = "?at=" + at
	}
	return page.NewPart("strip", d, stripCard), query, nil
}

func (s *Site) loadDay(ctx context.Context, card stripCardData, start time.Time) (*stripDayData, error) {
	span, date := period{start, start.Add(day)}, start.Format(time.DateOnly)
	d := &stripDayData{Start: start, EventsURL: "/events?" + url.Values{"from": {date}, "to": {date}}.Encode()}
	for _, load := range []func(context.Context, StripSubject, period) ([]dayLine, error){s.loadFaultLines, s.loadOperationLines, s.loadEventLines} {
		lines, err := load(ctx, card.StripSubject, span)
		if err != nil {
			return nil, err
		}
		d.Lines = append(d.Lines, lines...)
	}
	d.Lines = slices.DeleteFunc(d.Lines, func(l dayLine) bool { return l.At.Before(span.From) || !l.At.Before(span.Until) })
	d.Omitted = len(d.Lines) > maxDayLines
	d.Lines = d.Lines[:min(len(d.Lines), maxDayLines)]
	slices.SortStableFunc(d.Lines, func(a, b dayLine) int { return a.At.Compare(b.At) })

	if s.Logs != nil {
		d.Logs = logLinks(card, span)
	}
	return d, nil
}

// logLinks returns links to the logs around each outage of a day, or else to the logs of the whole day.
func logLinks(card stripCardData, span period) (links []page.Option) {
	link := func(name string, from, until time.Time) page.Option {
		const layout = "2006-01-02T15:04"
		q := url.Values{"from": {from.UTC().Format(layout)}, "to": {until.UTC().Format(layout)}}
		if card.ServerID != "" {
			q.Set("node", card.ServerID)
		}
		return page.Option{Value: "/logs?" + q.Encode(), Name: name}
	}
	for _, o := range card.Strip.Outages {
		if o.From.Before(span.Until) && o.Until.After(span.From) && len(links) < maxDayLogLinks {
			from, until := o.From.Add(-logMargin).UTC(), o.Until.Add(logMargin).UTC()
			links = append(links, link("Logs, "+from.Format("15:04")+" to "+until.Format("15:04"), from, until))
		}
	}
	if len(links) == 0 {
		return []page.Option{link("Logs of this day", span.From, span.Until)}
	}
	return links
}

func (s *Site) loadFaultLines(ctx context.Context, subject StripSubject, span period) (lines []dayLine, err error) {
	if subject.ClusterID == "" {
		return nil, nil
	}
	faults, err := s.Store.Faults(ctx, subject.ClusterID, span.From)
	for _, f := range faults {
		if subject.ServerID != "" && f.ServerID != subject.ServerID {
			continue
		}
		began := page.Status{Tone: page.Attention, Label: "Warning"}
		if f.Urgent {
			began = page.Status{Tone: page.Broken, Label: "Failed"}
		}
		lines = append(lines, dayLine{At: f.Since, Status: began, Text: f.String()})
		if !f.Until.IsZero() {
			text := "After " + page.FormatDuration(f.Until.Sub(f.Since)) + ": " + f.String()
			lines = append(lines, dayLine{At: f.Until, Status: page.Status{Tone: page.Ok, Label: "Over"}, Text: text})
		}
	}
	return lines, err
}

func (s *Site) loadOperationLines(ctx context.Context, subject StripSubject, span period) (lines []dayLine, err error) {
	filter := store.OperationFilter{ServerID: subject.ServerID, FinishedSince: span.From, FinishedBefore: span.Until, Limit: maxDayLines + 1}
	if subject.ServerID == "" {
		filter.ClusterID = subject.ClusterID
	}
	ops, err := s.Store.Operations(ctx, filter)
	if err != nil {
		return nil, err
	}
	var serverIDs []string
	for _, op := range ops {
		serverIDs = append(serverIDs, op.ServerID)
	}
	names, err := s.ServerNames(ctx, serverIDs)
	for _, op := range ops {
		text := page.JoinNonEmpty(page.KindTitle(op.Kind), names[op.ServerID], page.OperationStatus(op).Label)
		lines = append(lines, dayLine{At: op.FinishedAt, Actor: op.Actor, Text: text, Href: page.RunURL(op)})
	}
	return lines, err
}

func (s *Site) loadEventLines(ctx context.Context, subject StripSubject, span period) (lines []dayLine, err error) {
	filter := store.EventFilter{TargetID: subject.ServerID, Since: span.From, Until: span.Until, Limit: 5 * maxDayLines}
	if subject.ServerID == "" {
		filter.ClusterID = subject.ClusterID
	}
	events, err := s.Store.Events(ctx, filter)
	for _, e := range events {
		if condition.IsOwnChange(e) {
			lines = append(lines, dayLine{At: e.At, Actor: e.Actor, Text: e.Text})
		}
	}
	return lines, err
}
