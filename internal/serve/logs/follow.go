package logs

import (
	"context"
	"slices"
	"sync/atomic"
)

// Follower receives new lines as they arrive. If it falls too far behind, lines are dropped and counted.
type Follower struct {
	m           *matcher
	updates     chan update
	queuedBytes atomic.Int64
	missed      atomic.Int64
	store       *Store
}

// update is a batch of new lines from one node.
type update struct {
	key  string
	text []byte
}

const maxQueuedUpdates = 1 << 16 // per follower

// Follow searches like Search and also returns a Follower for all later lines, without gaps or duplicates between the two. The
// caller must close the Follower.
func (s *Store) Follow(ctx context.Context, q Query) (SearchResult, *Follower, error) {
	m, err := q.compile()
	if err != nil {
		return SearchResult{}, nil, err
	}
	f := &Follower{m: m, updates: make(chan update, maxQueuedUpdates), store: s}
	s.mu.Lock()
	sources := s.snapshotSources()
	s.followers = append(slices.Clip(s.followers), f)
	s.mu.Unlock()
	if q.Limit == 0 {
		return SearchResult{}, f, nil
	}
	found, err := s.search(ctx, q, sources)
	if err != nil {
		f.Close()
		return SearchResult{}, nil, err
	}
	return found, f, nil
}

// enqueue queues lines for the follower. It never blocks.
func (f *Follower) enqueue(key string, text []byte, lines int) {
	if !f.m.matchesNode(key) {
		return
	}
	if f.queuedBytes.Load() < maxQueuedBytes {
		select {
		case f.updates <- update{key, text}:
			f.queuedBytes.Add(int64(len(text)))
			return
		default:
		}
	}
	f.missed.Add(int64(lines))
}

// Next waits for matching lines until ctx is done. missed is the number of lines that were dropped unfiltered since the last call.
func (f *Follower) Next(ctx context.Context) (lines []Line, missed int64, err error) {
	for len(lines) == 0 && missed == 0 {
		select {
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		case u := <-f.updates:
			f.queuedBytes.Add(-int64(len(u.text)))
			f.m.forEachMatch(u.text, func(r record) bool {
				lines = append(lines, r.toLine(u.key))
				return true
			})
		}
		missed = f.missed.Swap(0)
	}
	return lines, missed, nil
}

// Close unsubscribes the follower.
func (f *Follower) Close() {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	f.store.followers = slices.DeleteFunc(slices.Clone(f.store.followers), func(other *Follower) bool { return other == f })
}
