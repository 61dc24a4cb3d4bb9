package store

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// AuditFilter selects audit entries. Zero fields match everything.
type AuditFilter struct {
	Person  string // the name of a person or token
	Action  string // "rule.create", or a prefix such as "rule."
	Cluster string // an ID, or the name at that time
	Way     rights.Way
	Result  AuditResult
	Search  string    // substring of the text, object, address, request, operation, options, mark or changes; case is ignored
	Since   time.Time // at or after
	Until   time.Time // before

	Before, After int64 // limits of Seq, both exclusive
	OldestFirst   bool
	Limit         int // 0: all
}

// AuditEntries lists audit entries, the newest first. A limited scope sees only the entries of its clusters.
func (s *Store) AuditEntries(ctx context.Context, o AuditFilter) ([]AuditEntry, error) {
	f := o.conditions()
	order := ` ORDER BY seq DESC`
	if o.OldestFirst {
		order = ` ORDER BY seq`
	}
	where := f.where()
	all, err := selectAll(ctx, s.reader, auditColumns, AuditTable+where+order+f.limitOffset(o.Limit, 0), f.args...)
	return all, s.wrapError("read the audit log", err)
}

func (o AuditFilter) conditions() (f filter) {
	if person := sanitize(o.Person); person != "" {
		f.and("(person = $? OR token = $?)", person, person)
	}
	if cluster := sanitize(o.Cluster); cluster != "" {
		f.and("(cluster_id = $? OR cluster = $?)", cluster, cluster)
	}
	switch {
	case strings.HasSuffix(o.Action, "."):
		f.and("action LIKE $? ESCAPE '!'", strings.TrimPrefix(containsPattern(o.Action), "%"))
	case o.Action != "":
		f.and("action = $?", sanitize(o.Action))
	}

	if o.Way != "" {
		f.and("way = $?", sanitize(string(o.Way)))
	}
	if o.Result != "" {
		f.and("result = $?", sanitize(string(o.Result)))
	}
	if o.Search != "" {
		f.and(`LOWER(text || ' ' || object || ' ' || object_id || ' ' || address || ' ' || request || ' ' || mark || ' ' || changes
			|| ' ' || operation || ' ' || options) LIKE $? ESCAPE '!'`, containsPattern(o.Search))
	}

	if !o.Since.IsZero() {
		f.and("at >= $?", toMicros(o.Since))
	}
	if !o.Until.IsZero() {
		f.and("at < $?", toMicros(o.Until))
	}
	if o.Before > 0 {
		f.and("seq < $?", o.Before)
	}
	if o.After > 0 {
		f.and("seq > $?", o.After)
	}
	return f
}
