package store

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ConfigStamp identifies the state of the records that a machine config is rendered from. It is taken before they are read, so a
// concurrent change makes the config look older than it is, never newer.
type ConfigStamp struct {
	server, records int64
}

const (
	serverRevisionSQL = `COALESCE((SELECT revision FROM servers WHERE servers.id = arms.server_id), -1)`
	recordsCounterSQL = `COALESCE((SELECT n FROM counters WHERE name = 'records'), 0)`
)

// PendingFetch is a config code whose machine has not fetched its config yet, with the current stamp.
type PendingFetch struct {
	ConfigCode
	Stamp ConfigStamp
}

func pendingFetchColumns(p *PendingFetch) columns {
	return append(configCodeColumns(&p.ConfigCode), column{serverRevisionSQL, &p.Stamp.server}, column{recordsCounterSQL, &p.Stamp.records})
}

// PendingFetches lists the config codes that are unserved and unexpired, oldest first.
func (s *Store) PendingFetches(ctx context.Context, now time.Time) ([]PendingFetch, error) {
	all, err := selectAll(ctx, s.reader, pendingFetchColumns, `arms WHERE served_at = 0 AND expires_at > $1 ORDER BY armed_at, id`, toMicros(now))
	return all, s.wrapError("list the machines that may fetch their config", err)
}

// CurrentConfigStamp returns the current stamp for the config of a code's server.
func (s *Store) CurrentConfigStamp(ctx context.Context, code ConfigCode) (stamp ConfigStamp, err error) {
	err = s.reader.QueryRowContext(ctx, `SELECT COALESCE((SELECT revision FROM servers WHERE id = $1), -1), `+recordsCounterSQL, code.ServerID).
		Scan(&stamp.server, &stamp.records)
	return stamp, s.wrapError("check for changes", err)
}

// ServedConfig describes a machine config that is about to be sent to its machine.
type ServedConfig struct {
	CodeID   string
	ServerID string
	Stamp    ConfigStamp // of the records that the config was rendered from
	At       time.Time
	Source   string // address of the machine
	Text     string // for the event
}

// MarkConfigServed atomically uses up a config code and writes the event "config.served". The config may be sent only if it
// returns nil. The error is fleet.Conflict if the code was served, expired or deleted, or the records changed after the stamp
// was taken; the caller reads again to learn which.
//
// Every call waits for the disk. Concurrent calls share one transaction.
func (s *Store) MarkConfigServed(ctx context.Context, config ServedConfig) error {
	return s.batcher.submit(ctx, config, s.markServedBatch)
}

// MarkConfigServedAgain counts a repeated fetch from the same address, whose earlier response may have been lost. The error is
// fleet.Conflict if the code has expired meanwhile.
func (s *Store) MarkConfigServedAgain(ctx context.Context, config ServedConfig) error {
	return s.write(ctx, "deliver a machine config again", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE arms SET attempts = attempts + 1 WHERE id = $1 AND served_at > 0 AND served_to = $2 AND expires_at > $3`, config.CodeID, config.Source, toMicros(config.At)))
		if err != nil {
			return err
		}
		if n == 0 {
			return fleet.Errorf(fleet.Conflict, "the install window for this config just expired")
		}
		t.markChanged("arms", config.CodeID)
		return s.addEvent(ctx, t, &fleet.Event{At: config.At, Actor: "machine", Verb: "config.served", Subject: "server", TargetID: config.ServerID, Text: config.Text})
	})
}

// markServedBatch is MarkConfigServed for a batch, with one error per item.
func (s *Store) markServedBatch(ctx context.Context, all []ServedConfig) []error {
	errs := make([]error, len(all))
	err := s.write(ctx, "deliver machine configs", func(t *tx) error {
		served, err := consumeCodes(ctx, t, all)
		for i, config := range all {
			if errs[i] = nil; !served[config.CodeID] {
				errs[i] = fleet.Errorf(fleet.Conflict, "the config was already delivered, has expired, or just changed")
			}
			delete(served, config.CodeID) // of two requests for one code, the first wins
		}
		return err
	})
	if err != nil {
		for i := range errs {
			errs[i] = err
		}
	}
	return errs
}

// consumeCodes uses up the codes and writes the events. It returns the IDs of the codes that it used.
func consumeCodes(ctx context.Context, t *tx, all []ServedConfig) (served map[string]bool, err error) {
	var records, at int64
	if err := t.QueryRowContext(ctx, `SELECT `+recordsCounterSQL).Scan(&records); err != nil {
		return nil, err
	}
	requests, first := make(map[string][2]string, len(all)), make(map[string]*ServedConfig, len(all))
	for i := range all {
		config := &all[i]
		at = max(at, toMicros(config.At))
		if config.Stamp.records == records && first[config.CodeID] == nil {
			first[config.CodeID], requests[config.CodeID] = config, [2]string{strconv.FormatInt(config.Stamp.server, 10), sanitize(config.Source)}
		}
	}

	ids, err := queryAll(ctx, t, scanText, `
		UPDATE arms SET served_at = $2, served_to = asked.value->>1, attempts = 1
		FROM json_each($1) AS asked, servers
		WHERE arms.id = asked.key AND served_at = 0 AND expires_at > $2
			AND servers.id = arms.server_id AND servers.revision = CAST(asked.value->>0 AS BIGINT)
		RETURNING arms.id`, mustJSON(requests), at)
	if err != nil {
		return nil, err
	}

	served, events := make(map[string]bool, len(ids)), make(map[string][3]string, len(ids))
	for _, id := range ids {
		served[id] = true
		event := fleet.NewID()
		events[event] = [3]string{first[id].ServerID, sanitize(first[id].Text), sanitize(first[id].Source)}
		t.markChangedForReaders("arms", id)
		t.markChangedForReaders("events", event)
	}

	_, err = t.ExecContext(ctx, `
		INSERT INTO events (id, at, actor, verb, subject, target_id, text, cluster_id)
		SELECT key, $2, 'machine', 'config.served', 'server', value->>0, value->>1, COALESCE((SELECT cluster_id FROM servers WHERE servers.id = value->>0), '')
		FROM json_each($1)`, mustJSON(events), at)
	if err != nil {
		return nil, err
	}
	return served, auditServed(ctx, t, events, at)
}

// auditServed writes the audit entries of a batch in one statement, because hundreds of machines wait for it.
func auditServed(ctx context.Context, t *tx, events map[string][3]string, at int64) error {
	last, err := t.lockAuditLog(ctx)
	if err != nil {
		return err
	}
	_, err = t.ExecContext(ctx, `
		INSERT INTO audit_log (seq, id, at, person, address, way, action, result, kind, object_id, object, cluster_id, cluster, text, changes)
		SELECT $3 + ROW_NUMBER() OVER (ORDER BY e.key), e.key, $2, 'machine', e.value->>2, 'manager', 'config.served', 'done', 'server', s.id, s.name,
			COALESCE(c.id, ''), COALESCE(c.name, ''), e.value->>1, 'null'
		FROM json_each($1) AS e JOIN servers s ON s.id = e.value->>0 LEFT JOIN clusters c ON c.id = s.cluster_id`, mustJSON(events), at, last)
	return err
}

// serveBatcher groups concurrent calls. Each call joins the next batch, which starts when the previous one is done.
type serveBatcher struct {
	runMu sync.Mutex // held while a batch runs
	mu    sync.Mutex
	next  *batch // nil: the next call creates it
}

type batch struct {
	items []ServedConfig
	ctxs  []context.Context // of the callers
	errs  []error           // set once done is closed
	done  chan struct{}
}

// errNotDone is the result of every call in a batch if the batch function panics.
var errNotDone = errors.New("the config was not delivered")

const (
	batchSize    = 512 // keeps transactions short for other writers
	batchTimeout = 10 * time.Second
)

// submit adds config to a batch and waits until process has handled it.
func (q *serveBatcher) submit(ctx context.Context, config ServedConfig, process func(context.Context, []ServedConfig) []error) error {
	b, i := q.add(ctx, config)
	if i == 0 {
		q.run(ctx, b, process)
	}
	<-b.done
	return b.errs[i]
}

func (q *serveBatcher) add(ctx context.Context, config ServedConfig) (b *batch, i int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil || len(q.next.items) == batchSize {
		q.next = &batch{done: make(chan struct{})}
	}
	b = q.next
	b.items, b.ctxs = append(b.items, config), append(b.ctxs, ctx)
	return b, len(b.items) - 1
}

// detach stops further calls from joining b.
func (q *serveBatcher) detach(b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == b {
		q.next = nil
	}
}

// run processes a batch after the previous one. It skips calls whose context has ended, so their codes are not used up.
func (q *serveBatcher) run(ctx context.Context, b *batch, process func(context.Context, []ServedConfig) []error) {
	q.runMu.Lock()
	defer q.runMu.Unlock()
	defer close(b.done)
	runtime.Gosched() // let concurrent callers join
	q.detach(b)
	b.errs = make([]error, len(b.items))
	all, indexes := make([]ServedConfig, 0, len(b.items)), make([]int, 0, len(b.items))
	for i, callerCtx := range b.ctxs {
		if b.errs[i] = callerCtx.Err(); b.errs[i] == nil {
			b.errs[i] = errNotDone
			all, indexes = append(all, b.items[i]), append(indexes, i)
		}
	}
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), batchTimeout)
	defer cancel()
	for i, err := range process(ctx, all) {
		b.errs[indexes[i]] = err
	}
}
