package store

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// AuditEntry is an entry of the audit log. Unlike events, entries are never changed or deleted. Names are those of that time.
type AuditEntry struct {
	Seq int64 // counts from 1 without gaps, in the order of commits
	ID  string
	At  time.Time

	// The store takes these from the rights.Caller of the context, if there is one.
	Person, PersonID string
	Role             string // in the entry's cluster
	Login            rights.Login
	Token            string
	Address          string
	Way              rights.Way
	Program          string
	Request          string

	Action string // the verb of an event, or an action of package rights
	Result AuditResult
	Kind   string // of the object: "server", "cluster", …
	// The store looks up Object and the cluster, unless Object is set.
	ObjectID, Object   string
	ClusterID, Cluster string

	Operation string            // the ID of the operation that the entry belongs to
	Outcome   string            // of that operation; set only at its request and its end
	Options   map[string]string // of a requested operation

	Text    string // for people
	Mark    string // see WithAuditMark
	Changes []AuditChange
}

// AuditResult is how an action ended.
type AuditResult string

const (
	AuditDone    AuditResult = "done"
	AuditRefused AuditResult = "refused"
	AuditFailed  AuditResult = "failed"
	AuditUnknown AuditResult = "unknown" // the manager stopped during the request
)

// AuditChange is a field of a record before and after a change.
type AuditChange struct {
	Field  string `json:"field"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// AuditTable is the Table of a Change that reports new entries.
const AuditTable = "audit_log"

// The limits of an entry's texts, in bytes.
const (
	maxAuditName = 256
	maxAuditText = 2000
)

func auditColumns(e *AuditEntry) columns {
	return append(firstAuditColumns(e), columns{
		{"operation", &e.Operation},
		{"outcome", &e.Outcome},
		{"options", jsonAdapter{&e.Options}},
	}...)
}

// firstAuditColumns returns the columns that the audit log has in every schema version.
func firstAuditColumns(e *AuditEntry) columns {
	return columns{
		{"seq", &e.Seq},
		{"id", &e.ID},
		{"at", timeAdapter{&e.At}},
		{"person", &e.Person},
		{"person_id", &e.PersonID},
		{"role", &e.Role},
		{"login", &e.Login},
		{"token", &e.Token},
		{"address", &e.Address},
		{"way", &e.Way},
		{"program", &e.Program},
		{"request", &e.Request},
		{"action", &e.Action},
		{"result", &e.Result},
		{"kind", &e.Kind},
		{"object_id", &e.ObjectID},
		{"object", &e.Object},
		{"cluster_id", &e.ClusterID},
		{"cluster", &e.Cluster},
		{"text", &e.Text},
		{"mark", &e.Mark},
		{"changes", jsonAdapter{&e.Changes}},
	}
}

type auditMarkKey struct{}

// WithAuditMark returns a context whose audit entries carry a remark that stands out, such as "approved by anna".
func WithAuditMark(ctx context.Context, mark string) context.Context {
	return context.WithValue(ctx, auditMarkKey{}, mark)
}

// AddAuditEntry appends to the audit log without an event. It needs Action and Text, and Kind and ObjectID if there is an object.
func (s *Store) AddAuditEntry(ctx context.Context, e AuditEntry) error {
	return s.write(ctx, "write the audit log", func(t *tx) error { return s.addAuditEntry(ctx, t, e) })
}

// addAuditEntry completes an entry, and queues it for the commit.
func (s *Store) addAuditEntry(ctx context.Context, t *tx, e AuditEntry) error {
	if err := findAuditObject(ctx, t, &e); err != nil {
		return err
	}
	if err := t.takeChanges(ctx, &e); err != nil {
		return err
	}
	if err := t.attributeToOperation(ctx, &e); err != nil {
		return err
	}
	t.entries = append(t.entries, s.withCaller(ctx, e))
	return nil
}

// withCaller returns e with an ID, the time, and what ctx knows of the request.
func (s *Store) withCaller(ctx context.Context, e AuditEntry) AuditEntry {
	s.fillIDAndTime(&e.ID, &e.At)
	if c := rights.CallerOf(ctx); c != nil {
		e.Person, e.PersonID, e.Role = c.Person, c.PersonID, auditRole(c.Rights, e.ClusterID)
		e.Login, e.Token, e.Address, e.Way, e.Program, e.Request = c.Login, c.Token, c.Address, c.Way, c.Program, c.Request
	}
	mark, _ := ctx.Value(auditMarkKey{}).(string)
	e.Way, e.Result, e.Mark = cmp.Or(e.Way, rights.Manager), cmp.Or(e.Result, AuditDone), cmp.Or(e.Mark, mark)
	e.Person, e.Address, e.Program = shorten(e.Person, maxAuditName), shorten(e.Address, maxAuditName), shorten(e.Program, maxAuditName)
	e.ObjectID, e.Object = shorten(e.ObjectID, maxAuditName), shorten(e.Object, maxAuditName)
	e.Text, e.Mark = shorten(e.Text, maxAuditText), shorten(e.Mark, maxAuditText)
	return e
}

// auditRole returns the role in an entry's cluster. Outside of clusters, it falls back to the highest role in any.
func auditRole(set rights.Set, clusterID string) string {
	level := set.In(clusterID)
	if level.Role != "" || clusterID != "" || len(set) == 0 {
		return level.String()
	}
	for _, b := range set {
		if !level.Role.Includes(b.Role) {
			level = b.Level
		}
	}
	return level.String() + " in some clusters"
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// auditObjects has, for each kind of object, the query for its name and its cluster's ID.
var auditObjects = map[string]string{
	"account":   `SELECT name, '' FROM accounts WHERE id = $1`,
	"cluster":   `SELECT name, id FROM clusters WHERE id = $1`,
	"config":    `SELECT name, '' FROM configs WHERE id = $1`,
	"group":     `SELECT CAST($1 AS TEXT), ''`,
	"notifier":  `SELECT name, '' FROM notifiers WHERE id = $1`,
	"person":    `SELECT name, '' FROM people WHERE id = $1`,
	"rule":      `SELECT name, COALESCE(cluster_id, '') FROM rules WHERE id = $1`,
	"schematic": `SELECT name, '' FROM schematics WHERE id = $1`,
	"server":    `SELECT name, COALESCE(cluster_id, '') FROM servers WHERE id = $1`,
	"token":     `SELECT name, '' FROM tokens WHERE id = $1 UNION SELECT name, '' FROM role_tokens WHERE id = $1`,
	"operation": `SELECT o.kind || COALESCE(' of ' || s.name, ''), COALESCE(o.cluster_id, '')
		FROM operations o LEFT JOIN servers s ON s.id = o.server_id WHERE o.id = $1`,
}

// findAuditObject fills in the names of an entry's object and cluster, if they exist.
func findAuditObject(ctx context.Context, q queryer, e *AuditEntry) (err error) {
	if query := auditObjects[e.Kind]; query != "" && e.Object == "" {
		var clusterID string
		err = q.QueryRowContext(ctx, query, sanitize(e.ObjectID)).Scan(&e.Object, &clusterID)
		e.ClusterID = cmp.Or(e.ClusterID, clusterID)
	}
	if err == nil && e.ClusterID != "" && e.Cluster == "" {
		err = q.QueryRowContext(ctx, `SELECT name FROM clusters WHERE id = $1`, e.ClusterID).Scan(&e.Cluster)
	}
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	return err
}

// auditEvent adds the entry of an event, unless the event is noise.
func (s *Store) auditEvent(ctx context.Context, t *tx, e *fleet.Event) error {
	if isNoise(e) {
		return nil
	}
	return s.addAuditEntry(ctx, t, entryOf(e))
}

func entryOf(e *fleet.Event) AuditEntry {
	entry := AuditEntry{ID: e.ID, At: e.At, Person: e.Actor, Action: e.Verb, Kind: e.Subject, ObjectID: e.TargetID, Text: e.Text}
	if strings.HasSuffix(e.Verb, ".refused") {
		entry.Result = AuditRefused
	}
	return entry
}

// isNoise reports whether an event changes nothing, and can repeat without end: a server that flaps, or boots in a loop.
func isNoise(e *fleet.Event) bool {
	switch e.Verb {
	case "config.refused", fleet.ConfigRequestVerb, "disk.open", "disk.refuse":
		return true
	}
	return e.Actor == "talos-manager" && e.Subject == "server"
}

// appendEntries writes the queued entries. It is the last step before the commit.
func (t *tx) appendEntries(ctx context.Context) error {
	if len(t.entries) == 0 {
		return nil
	}
	last, err := t.lockAuditLog(ctx)
	if err != nil {
		return err
	}
	for _, e := range t.entries {
		last++
		e.Seq = last
		if err := t.insert(ctx, AuditTable, auditColumns(&e)); err != nil {
			return err
		}
	}
	return nil
}

// lockAuditLog returns the last Seq, and keeps other writers of entries waiting until the commit. So a reader that has seen an
// entry has seen all earlier ones, which a sequence of Postgres does not promise. No other lock may be taken after it.
func (t *tx) lockAuditLog(ctx context.Context) (last int64, err error) {
	if err := t.lockCounter(ctx, "audit"); err != nil {
		return 0, err
	}
	t.markChangedForReaders(AuditTable, "")
	err = t.QueryRowContext(ctx, `SELECT COALESCE(MAX(seq), 0) FROM audit_log`).Scan(&last)
	return last, err
}

// protectAuditLog creates the triggers that refuse every change to an entry.
func (s *Store) protectAuditLog(ctx context.Context, t *tx) error {
	statements := `
		CREATE TRIGGER audit_log_no_update BEFORE UPDATE ON audit_log BEGIN SELECT RAISE(ABORT, 'the audit log cannot be changed'); END;
		CREATE TRIGGER audit_log_no_delete BEFORE DELETE ON audit_log BEGIN SELECT RAISE(ABORT, 'the audit log cannot be changed'); END`
	if s.pool != nil {
		statements = `
			CREATE OR REPLACE FUNCTION audit_log_refuse() RETURNS trigger LANGUAGE plpgsql AS
				'BEGIN RAISE EXCEPTION ''the audit log cannot be changed''; END';
			CREATE TRIGGER audit_log_no_update BEFORE UPDATE ON audit_log EXECUTE FUNCTION audit_log_refuse();
			CREATE TRIGGER audit_log_no_delete BEFORE DELETE OR TRUNCATE ON audit_log EXECUTE FUNCTION audit_log_refuse()`
	}
	_, err := t.ExecContext(ctx, statements)
	return err
}
