package store

import (
	"context"
	"sync"
	"sync/atomic"
)

// Change reports that a record was written. The zero Change means that changes were missed, because the reader was slow or the
// database was unreachable. The reader must then reload everything.
type Change struct {
	Table string `json:"table"` // accounts, servers, vswitches, clusters, configs, rules, schematics, extensions, settings, events, tokens, arms, operations
	ID    string `json:"id"`
}

// changeBuffer is how many changes are queued for a slow reader before they collapse into one zero Change.
const changeBuffer = 256

// Changes returns a channel of the commits by this process and, on Postgres, by other replicas. It is closed when ctx ends or
// the store is closed. A slow reader may miss single changes, but always learns that it did.
func (s *Store) Changes(ctx context.Context) <-chan Change {
	ch := s.hub.subscribe()
	context.AfterFunc(ctx, func() { s.hub.unsubscribe(ch) })
	return ch
}

// ChangeCount returns a number that grows with every change, before Changes reports it. A cache is current while it stays the same.
func (s *Store) ChangeCount() uint64 { return s.hub.count.Load() }

// publish sends changes to local readers and to the other replicas.
func (s *Store) publish(changes []Change) {
	if len(changes) == 0 {
		return
	}
	s.hub.send(changes)
	s.hub.notifyReplicas(changes)
}

// hub fans out changes to the readers in this process.
type hub struct {
	count atomic.Uint64 // calls of send

	mu      sync.Mutex
	readers map[chan Change]bool
	closed  bool
	outbox  *outbox // to other replicas; nil on SQLite
}

func newHub() *hub { return &hub{readers: map[chan Change]bool{}} }

func (h *hub) subscribe() chan Change {
	ch := make(chan Change, changeBuffer)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		close(ch)
		return ch
	}
	h.readers[ch] = true
	return ch
}

func (h *hub) unsubscribe(ch chan Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers[ch] {
		delete(h.readers, ch)
		close(ch)
	}
}

func (h *hub) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for ch := range h.readers {
		delete(h.readers, ch)
		close(ch)
	}
}

// send never blocks. It reserves the last slot of each buffer for the zero Change, which makes the reader reload everything, so
// dropped changes are not lost.
func (h *hub) send(changes []Change) {
	h.count.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	for ch := range h.readers {
		for _, c := range changes {
			if len(ch) < cap(ch)-1 { // cannot block: only this function sends, under the lock
				ch <- c
				continue
			}
			select {
			case ch <- Change{}:
			default:
			}
			break
		}
	}
}

func (h *hub) notifyReplicas(changes []Change) {
	h.mu.Lock()
	o := h.outbox
	h.mu.Unlock()
	if o != nil {
		o.add(changes)
	}
}
