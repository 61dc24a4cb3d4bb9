package store

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func eventColumns(e *fleet.Event) columns {
	return columns{
		{"id", &e.ID},
		{"at", moment{&e.At}},
		{"actor", &e.Actor},
		{"verb", &e.Verb},
		{"subject", &e.Subject},
		{"target_id", &e.TargetID},
		{"text", &e.Text},
	}
}

// AddEvent appends to the audit log; it fills in ID and At where they are empty.
func (s *Store) AddEvent(ctx context.Context, e fleet.Event) (fleet.Event, error) {
	s.stamp(&e.ID, &e.At)
	err := s.write(ctx, "write event "+e.Verb, func(t *tx) error { return s.addEvent(ctx, t, &e) })
	return e, err
}

// Audit notes who did what to whom; text is for people.
func (s *Store) Audit(ctx context.Context, actor, verb, subject, id, text string) error {
	_, err := s.AddEvent(ctx, fleet.Event{Actor: actor, Verb: verb, Subject: subject, TargetID: id, Text: text})
	return err
}

func (s *Store) addEvent(ctx context.Context, t *tx, e *fleet.Event) error {
	s.stamp(&e.ID, &e.At)
	err := t.insert(ctx, "events", eventColumns(e))
	t.changed("events", e.ID)
	return err
}

// Event reads one event.
func (s *Store) Event(ctx context.Context, id string) (fleet.Event, error) {
	all, err := selectAll(ctx, s.reader, eventColumns, `events WHERE id = $1`, id)
	if err != nil {
		return fleet.Event{}, s.explain("read event "+id, err)
	}
	if len(all) == 0 {
		return fleet.Event{}, missing("event", id)
	}
	return all[0], nil
}

// EventFilter chooses events; zero fields choose all.
type EventFilter struct {
	Actor    string
	Verb     string // "config.refused", or "config." for all that begin so
	Subject  string
	TargetID string
	Search   string    // part of the text, in any case
	Since    time.Time // at or after
	Until    time.Time // before
	Before   string    // id of the last event of the page before
	Limit    int       // 0: all
}

// Events lists events, newest first.
func (s *Store) Events(ctx context.Context, o EventFilter) ([]fleet.Event, error) {
	f := filter{}
	for _, equal := range []struct{ column, value string }{{"actor", o.Actor}, {"subject", o.Subject}, {"target_id", o.TargetID}} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	switch {
	case strings.HasSuffix(o.Verb, "."):
		f.and("verb LIKE $? ESCAPE '!'", strings.TrimPrefix(like(o.Verb), "%"))
	case o.Verb != "":
		f.and("verb = $?", o.Verb)
	}

	if o.Search != "" {
		f.and("LOWER(text) LIKE $? ESCAPE '!'", like(o.Search))
	}
	if !o.Since.IsZero() {
		f.and("at >= $?", micros(o.Since))
	}

	if !o.Until.IsZero() {
		f.and("at < $?", micros(o.Until))
	}
	if o.Before != "" {
		f.and("(at, id) < (SELECT at, id FROM events WHERE id = $?)", o.Before)
	}

	where := f.where()
	all, err := selectAll(ctx, s.reader, eventColumns, `events`+where+` ORDER BY at DESC, id DESC`+f.page(o.Limit, 0), f.args...)
	return all, s.explain("list events", err)
}
