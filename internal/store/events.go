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
		{"at", timeAdapter{&e.At}},
		{"actor", &e.Actor},
		{"verb", &e.Verb},
		{"subject", &e.Subject},
		{"target_id", &e.TargetID},
		{"text", &e.Text},
	}
}

// AddEvent writes an event and its audit entry, filling in ID and At if they are empty.
func (s *Store) AddEvent(ctx context.Context, e fleet.Event) (fleet.Event, error) {
	s.fillIDAndTime(&e.ID, &e.At)
	err := s.write(ctx, "write event "+e.Verb, func(t *tx) error { return s.addEvent(ctx, t, &e) })
	return e, err
}

// Audit is a shorthand for AddEvent. text is for people.
func (s *Store) Audit(ctx context.Context, actor, verb, subject, id, text string) error {
	_, err := s.AddEvent(ctx, fleet.Event{Actor: actor, Verb: verb, Subject: subject, TargetID: id, Text: text})
	return err
}

func (s *Store) addEvent(ctx context.Context, t *tx, e *fleet.Event) error {
	if err := s.insertEvent(ctx, t, e); err != nil {
		return err
	}
	return s.auditEvent(ctx, t, e)
}

func (s *Store) insertEvent(ctx context.Context, t *tx, e *fleet.Event) error {
	s.fillIDAndTime(&e.ID, &e.At)
	if err := t.insert(ctx, "events", append(eventColumns(e), column{"cluster_id", eventCluster(e)})); err != nil {
		return err
	}
	t.markChanged("events", e.ID)
	return nil
}

// eventCluster returns the cluster that an event's target is in now, or "".
func eventCluster(e *fleet.Event) expression {
	switch e.Subject {
	case "cluster":
		return expr("$?", e.TargetID)
	case "server", "operation":
		return expr(`COALESCE((SELECT cluster_id FROM `+e.Subject+`s WHERE id = $?), '')`, e.TargetID)
	case "rule": // a deleted rule is known only from its earlier events
		return expr(`COALESCE((SELECT COALESCE(cluster_id, '') FROM rules WHERE id = $?),
			(SELECT cluster_id FROM events WHERE target_id = $? ORDER BY at DESC, id DESC LIMIT 1), '')`, e.TargetID, e.TargetID)
	}
	return expr("''")
}

func (s *Store) Event(ctx context.Context, id string) (fleet.Event, error) {
	all, err := selectAll(ctx, s.reader, eventColumns, `events WHERE id = $1`, id)
	return firstRow(all, s.wrapError("read event "+id, err), notFoundError("event", id))
}

// EventFilter selects events. Zero fields match everything.
type EventFilter struct {
	Actor     string
	Verb      string // "config.refused", or a prefix such as "config."
	Subject   string
	TargetID  string
	ClusterID string    // the cluster, its config and its current servers
	Search    string    // substring of the text; case is ignored
	Since     time.Time // at or after
	Until     time.Time // before
	Before    string    // ID of the last event of the previous page
	Limit     int       // 0: all
}

// Events lists events, newest first.
func (s *Store) Events(ctx context.Context, o EventFilter) ([]fleet.Event, error) {
	f := filter{}
	for _, equal := range []struct{ column, value string }{{"actor", o.Actor}, {"subject", o.Subject}, {"target_id", o.TargetID}} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	if o.ClusterID != "" {
		f.and(`(target_id = $? OR target_id IN (SELECT id FROM servers WHERE cluster_id = $?) OR target_id IN (SELECT config_id FROM clusters WHERE id = $?))`,
			o.ClusterID, o.ClusterID, o.ClusterID)
	}

	switch {
	case strings.HasSuffix(o.Verb, "."):
		f.and("verb LIKE $? ESCAPE '!'", strings.TrimPrefix(containsPattern(o.Verb), "%"))
	case o.Verb != "":
		f.and("verb = $?", o.Verb)
	}

	if o.Search != "" {
		f.and("LOWER(text) LIKE $? ESCAPE '!'", containsPattern(o.Search))
	}
	if !o.Since.IsZero() {
		f.and("at >= $?", toMicros(o.Since))
	}

	if !o.Until.IsZero() {
		f.and("at < $?", toMicros(o.Until))
	}
	if o.Before != "" {
		f.and("(at, id) < (SELECT at, id FROM events WHERE id = $?)", o.Before)
	}

	where := f.where()
	all, err := selectAll(ctx, s.reader, eventColumns, `events`+where+` ORDER BY at DESC, id DESC`+f.limitOffset(o.Limit, 0), f.args...)
	return all, s.wrapError("list events", err)
}
