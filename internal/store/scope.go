package store

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// A read shows only the rows of its context's rights.Scope. For a limited scope, each query gets a WITH clause that shadows its
// tables with their visible rows, so no query can forget the filter:
//
//	WITH servers AS NOT MATERIALIZED (SELECT * FROM main.servers WHERE cluster_id IN ($2)) SELECT … FROM servers WHERE name = $1
//
// A table in double quotes, FROM "servers", keeps all its rows. Write transactions see all rows, so they take IDs, not names.

// scopedReader is the pool of reading connections.
type scopedReader struct {
	db       *sql.DB
	postgres bool

	mu      sync.RWMutex
	queries map[queryShape]scopedQuery
}

// queryShape is all that the text of a scoped query depends on.
type queryShape struct {
	text           string
	args, clusters int
}

type scopedQuery struct {
	text     string
	filtered bool // it takes the IDs of the clusters after its own arguments
}

// maxScopedQueries limits the cache of rewritten queries.
const maxScopedQueries = 2000

func newScopedReader(db *sql.DB, postgres bool) *scopedReader {
	return &scopedReader{db: db, postgres: postgres, queries: map[queryShape]scopedQuery{}}
}

func (r *scopedReader) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	query, args = r.applyScope(ctx, query, args)
	return r.db.QueryContext(ctx, query, args...)
}

func (r *scopedReader) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	query, args = r.applyScope(ctx, query, args)
	return r.db.QueryRowContext(ctx, query, args...)
}

func (r *scopedReader) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return r.db.ExecContext(ctx, query, args...)
}

// begin starts a read-only transaction that sees one consistent snapshot.
func (r *scopedReader) begin(ctx context.Context) (scopedTx, error) {
	options := &sql.TxOptions{ReadOnly: true}
	if r.postgres {
		options.Isolation = sql.LevelRepeatableRead // the default in SQLite
	}
	t, err := r.db.BeginTx(ctx, options)
	return scopedTx{t, r}, err
}

// scopedTx is a transaction of a scopedReader.
type scopedTx struct {
	*sql.Tx
	reader *scopedReader
}

func (t scopedTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	query, args = t.reader.applyScope(ctx, query, args)
	return t.Tx.QueryContext(ctx, query, args...)
}

func (t scopedTx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	query, args = t.reader.applyScope(ctx, query, args)
	return t.Tx.QueryRowContext(ctx, query, args...)
}

// applyScope returns a query and its arguments for the scope of ctx.
func (r *scopedReader) applyScope(ctx context.Context, query string, args []any) (string, []any) {
	scope := rights.ScopeOf(ctx)
	if !scope.Limited {
		return query, args
	}
	q := r.lookup(queryShape{query, len(args), len(scope.ClusterIDs)})
	if !q.filtered {
		return q.text, args
	}
	args = slices.Grow(slices.Clip(args), len(scope.ClusterIDs))
	for _, id := range scope.ClusterIDs {
		args = append(args, id)
	}
	return q.text, args
}

func (r *scopedReader) lookup(shape queryShape) scopedQuery {
	r.mu.RLock()
	q, ok := r.queries[shape]
	r.mu.RUnlock()
	if ok {
		return q
	}

	q = rewriteQuery(shape, r.postgres)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queries) >= maxScopedQueries {
		clear(r.queries)
	}
	r.queries[shape] = q
	return q
}

var (
	wordPattern       = regexp.MustCompile(`"?\w+"?`)
	inScopePattern    = regexp.MustCompile(`(\w+\.)?\bcluster_id IN \$scope`)
	wholeTablePattern = regexp.MustCompile(`"(\w+)"`)
)

// rewriteQuery puts the WITH clause before a query. It takes every word that is the name of a table for that table, because
// an unused WITH query does no harm.
func rewriteQuery(shape queryShape, postgres bool) scopedQuery {
	var shadows []string
	words := wordPattern.FindAllString(strings.ToLower(shape.text), -1)
	for _, table := range slices.Compact(slices.Sorted(slices.Values(words))) {
		condition, isTable := tableConditions()[table]
		if isTable && condition == "" {
			panic("add the table " + table + " to tableScopes in internal/store/scope_tables.go")
		}
		if isTable && condition != allRows {
			shadows = append(shadows, fmt.Sprintf(`%s AS NOT MATERIALIZED (SELECT * FROM "%[1]s" own WHERE %s)`, table, condition))
		}
	}
	if len(shadows) == 0 {
		return scopedQuery{text: shape.text}
	}

	text := strings.Join(shadows, ", ") + " " + shape.text
	if !postgres {
		// SQLite has no statistics here. It would take a cluster for ten rows, and read all its operations to find those of one server.
		text = inScopePattern.ReplaceAllString(text, "likelihood($0, 0.05)")
	}
	return scopedQuery{
		text:     "WITH " + unshadowQuoted(strings.ReplaceAll(text, "$scope", scopeList(shape)), postgres),
		filtered: strings.Contains(text, "$scope"),
	}
}

// scopeList returns the placeholders of the clusters' IDs. With one for each, the planner can use indexes as for a single ID.
func scopeList(shape queryShape) string {
	if shape.clusters == 0 {
		return "(NULL)"
	}
	list := make([]string, shape.clusters)
	for i := range list {
		list[i] = "$" + strconv.Itoa(shape.args+i+1)
	}
	return "(" + strings.Join(list, ", ") + ")"
}

// unshadowQuoted makes the quoted tables in text, which follows the word WITH, mean the real tables. SQLite needs their schema
// for that. On Postgres the schema varies, but a WITH query does not see later ones.
func unshadowQuoted(text string, postgres bool) string {
	var aliases []string
	text = wholeTablePattern.ReplaceAllStringFunc(text, func(quoted string) string {
		table := strings.Trim(quoted, `"`)
		if _, isTable := tableConditions()[table]; !isTable {
			return quoted // such as a collation
		}
		if !postgres {
			return "main." + table
		}
		if alias := fmt.Sprintf("all_%s AS NOT MATERIALIZED (SELECT * FROM %[1]s), ", table); !slices.Contains(aliases, alias) {
			aliases = append(aliases, alias)
		}
		return "all_" + table
	})
	return strings.Join(aliases, "") + text
}
