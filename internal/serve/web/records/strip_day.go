package records

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const (
	maxDayLines    = 30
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
	Lines     []HistoryEntry // oldest first
	Omitted   bool           // there were more than maxDayLines
	EventsURL string
	Logs      []page.Option
}

// LoadStripPart returns the card with the subject's strip, and with the day that r asks for (?at=2026-12-02). Its second result
// is the query that the page's address must keep. The part changes with the table "hours".
func (s *Site) LoadStripPart(r *http.Request, subject StripSubject) (part page.Part, query string, err error) {
	id := cmp.Or(subject.ServerID, subject.ClusterID)
	strips, err := s.LoadStrips(r.Context(), map[string]time.Time{id: subject.Since})
	if err != nil {
		return part, "", err
	}
	d := stripCardData{StripSubject: subject, Strip: strips[id]}
	if at := r.URL.Query().Get("at"); at != "" {
		start, err := time.Parse(time.DateOnly, at)
		if err != nil {
			return part, "", fleet.Errorf(fleet.Invalid, "%q is not a date", at).WithHint("use the format 2027-01-31")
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
	lines, err := s.LoadHistory(ctx, HistoryFilter{
		ClusterID: card.ClusterID, ServerID: card.ServerID, From: span.From, Until: span.Until,
		WithFaults: true, Summarize: true, Limit: maxDayLines + 1,
	})
	if err != nil {
		return nil, err
	}
	d.Lines, d.Omitted = lines[:min(len(lines), maxDayLines)], len(lines) > maxDayLines
	slices.Reverse(d.Lines)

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
		return []page.Option{link("Logs for this day", span.From, span.Until)}
	}
	return links
}
