package store

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// notifyChannel is the Postgres LISTEN/NOTIFY channel on which replicas announce changes.
const notifyChannel = "talos_manager_changes"

const (
	notifyInterval       = 50 * time.Millisecond // changes are batched, because NOTIFY serialises commits
	maxChangesPerPayload = 100                   // Postgres limits a payload to 8000 bytes
	maxQueuedChanges     = 2000                  // more collapse into one zero Change
	reconnectDelay       = time.Second
)

type notifyPayload struct {
	From    string   `json:"from"` // the sender, so that it can ignore its own messages
	Changes []Change `json:"changes"`
}

// outbox collects changes for the other replicas.
type outbox struct {
	mu      sync.Mutex
	seen    map[Change]bool
	changes []Change
	ready   chan struct{}
}

func newOutbox() *outbox {
	return &outbox{seen: map[Change]bool{}, ready: make(chan struct{}, 1)}
}

func (o *outbox) add(changes []Change) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.changes) >= maxQueuedChanges {
		changes = []Change{{}}
	}
	for _, c := range changes {
		if !o.seen[c] {
			o.seen[c] = true
			o.changes = append(o.changes, c)
		}
	}
	select {
	case o.ready <- struct{}{}:
	default:
	}
}

// drainPayloads empties the outbox and returns its changes as NOTIFY payloads.
func (o *outbox) drainPayloads(from string) []string {
	o.mu.Lock()
	changes := o.changes
	o.changes, o.seen = nil, map[Change]bool{}
	o.mu.Unlock()
	var payloads []string
	for len(changes) > 0 {
		n := min(len(changes), maxChangesPerPayload)
		payloads = append(payloads, mustJSON(notifyPayload{From: from, Changes: changes[:n]}))
		changes = changes[n:]
	}
	return payloads
}

// startNotifications starts exchanging changes with the other replicas. A lost notification is harmless: a page stays slightly
// stale until its next change.
func (s *Store) startNotifications() {
	ctx, cancel := context.WithCancel(context.Background())
	o, self := newOutbox(), fleet.NewID()
	s.hub.mu.Lock()
	s.hub.outbox = o
	s.hub.mu.Unlock()
	var running sync.WaitGroup
	start := func(loop func(context.Context)) {
		running.Go(func() { panics.Supervise(ctx, s.log, "replica notifications", loop) })
	}
	start(func(ctx context.Context) { s.runOutboxSender(ctx, o, self) })
	if s.pooled {
		start(s.pollForWrites)
	} else {
		start(func(ctx context.Context) { s.runListener(ctx, self) })
	}
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

func (s *Store) runOutboxSender(ctx context.Context, o *outbox, self string) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.ready:
		}
		pause := notifyInterval
		if err := s.sendPayloads(ctx, o.drainPayloads(self)); err != nil {
			o.add([]Change{{}}) // make them reload everything once it works again
			pause = reconnectDelay
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

func (s *Store) sendPayloads(ctx context.Context, payloads []string) error {
	for _, payload := range payloads {
		if _, err := s.writer.ExecContext(ctx, `SELECT pg_notify($1, $2)`, notifyChannel, payload); err != nil {
			s.log.Debug("cannot notify other replicas of a change", "error", err)
			return err
		}
	}
	return nil
}

// pollInterval is how often we check for other replicas' writes when notifications are unavailable.
const pollInterval = 2 * time.Second

// pollForWrites sends a zero Change whenever anything was written to the database server.
func (s *Store) pollForWrites(ctx context.Context) {
	last := ""
	for wait.Sleep(ctx, pollInterval) {
		var written string
		if err := s.reader.QueryRowContext(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&written); err != nil || written == last {
			continue
		}
		last = written
		s.hub.send([]Change{{}})
	}
}

// runListener receives other replicas' changes on a dedicated connection, and reconnects when that is lost.
func (s *Store) runListener(ctx context.Context, self string) {
	for {
		err := s.listenUntilError(ctx, self)
		if ctx.Err() != nil {
			return
		}
		s.log.Warn("cannot listen for changes from other replicas", "error", err)
		if !wait.Sleep(ctx, reconnectDelay) {
			return
		}
	}
}

func (s *Store) listenUntilError(ctx context.Context, self string) error {
	conn, err := pgx.ConnectConfig(ctx, s.pool.Config().ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "LISTEN "+notifyChannel); err != nil {
		return err
	}
	s.hub.send([]Change{{}}) // changes before this moment were missed
	for {
		n, err := nextNotification(ctx, conn)
		if err != nil {
			return err
		}
		var m notifyPayload
		if json.Unmarshal([]byte(n.Payload), &m) != nil {
			m.Changes = []Change{{}}
		}
		if m.From != self {
			s.hub.send(m.Changes)
		}
	}
}

// nextNotification waits for a notification, and pings the server periodically to detect a dead connection.
func nextNotification(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	for {
		waitCtx, cancel := context.WithTimeout(ctx, listenPingInterval)
		n, err := conn.WaitForNotification(waitCtx)
		cancel()
		if err == nil || ctx.Err() != nil || !pgconn.Timeout(err) {
			return n, err
		}

		pingCtx, cancel := context.WithTimeout(ctx, pingTimeout)
		err = conn.Ping(pingCtx)
		cancel()
		if err != nil {
			return nil, err
		}
	}
}
