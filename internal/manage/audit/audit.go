// Package audit reads the audit log for people and programs: it searches and exports it, and passes it on to a webhook or to
// syslog. It writes no entries of its own. Package store writes them with each change, and package access with each request.
package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// List returns the entries that match f, newest first.
func List(ctx context.Context, s *store.Store, f client.AuditFilter, limit int) ([]client.AuditEntry, error) {
	query, err := storeFilter(ctx, s, f)
	if err != nil {
		return nil, err
	}
	query.Limit = limit
	found, err := s.AuditEntries(ctx, query)
	return lists.Map(found, toWire), err
}

func storeFilter(ctx context.Context, s *store.Store, f client.AuditFilter) (store.AuditFilter, error) {
	if f.Cluster != "" { // by its ID, a cluster is also found under earlier names
		c, err := s.Cluster(ctx, f.Cluster)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return store.AuditFilter{}, err
		}
		f.Cluster = cmp.Or(c.ID, f.Cluster)
	}
	return store.AuditFilter{
		Person: f.Person, Action: f.Action, Cluster: f.Cluster, Way: rights.Way(f.Way), Result: store.AuditResult(f.Result), Search: f.Search,
		Since: f.Since, Until: f.Until, Before: f.Before, After: f.After,
	}, nil
}

func toWire(e store.AuditEntry) client.AuditEntry {
	out := client.AuditEntry{
		Seq: e.Seq, ID: e.ID, At: e.At, Person: e.Person, PersonID: e.PersonID, Role: e.Role, Login: string(e.Login), Token: e.Token,
		Address: e.Address, Way: string(e.Way), Program: e.Program, Request: e.Request, Action: e.Action, Result: string(e.Result),
		Kind: e.Kind, Object: e.Object, ObjectID: e.ObjectID, Cluster: e.Cluster, ClusterID: e.ClusterID, Text: e.Text, Mark: e.Mark,
		Operation: e.Operation, Outcome: e.Outcome, Options: e.Options,
	}
	for _, c := range e.Changes {
		out.Changes = append(out.Changes, client.AuditChange(c))
	}
	return out
}

// FormatOptions returns the options of an entry as "mode=hard yes=true".
func FormatOptions(e client.AuditEntry) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(e.Options)) {
		pairs = append(pairs, name+"="+e.Options[name])
	}
	return strings.Join(pairs, " ")
}

// exportBatch limits the entries that an export holds in memory.
const exportBatch = 500

// ServeExport responds with the entries that match f as JSON lines, oldest first. It breaks the connection on an error, so
// that nobody takes a part of the log for the whole.
func ServeExport(ctx context.Context, s *store.Store, f client.AuditFilter, w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Content-Disposition", `attachment; filename="audit.jsonl"`)
	w.Header().Set("Cache-Control", "no-store")
	if err := export(ctx, s, f, w); err != nil {
		panic(http.ErrAbortHandler)
	}
}

func export(ctx context.Context, s *store.Store, f client.AuditFilter, w io.Writer) error {
	query, err := storeFilter(ctx, s, f)
	if err != nil {
		return err
	}
	query.OldestFirst, query.Limit = true, exportBatch
	for {
		batch, err := s.AuditEntries(ctx, query)
		if err != nil {
			return err
		}
		for _, e := range batch {
			if _, err := w.Write(append(marshal(toWire(e)), '\n')); err != nil {
				return err
			}
			query.After = e.Seq
		}
		if len(batch) < exportBatch {
			return nil
		}
	}
}

// marshal returns an entry as JSON on one line.
func marshal(e client.AuditEntry) []byte {
	text, _ := json.Marshal(e) // strings, numbers and a time of ours
	return text
}
