package machineconfig

import (
	"container/list"
	"sync"
)

// lru is a cache that evicts the least recently used values when their total weight exceeds the limit. It is safe for concurrent
// use. Values are shared and must not be modified.
type lru[K comparable, V any] struct {
	limit int64

	mu     sync.Mutex
	weight int64
	byKey  map[K]*list.Element
	recent *list.List // *lruEntry[K, V] values, most recently used first
}

type lruEntry[K comparable, V any] struct {
	key    K
	value  V
	weight int64
}

func newLRU[K comparable, V any](limit int64) *lru[K, V] {
	return &lru[K, V]{limit: limit, byKey: map[K]*list.Element{}, recent: list.New()}
}

func (l *lru[K, V]) get(key K) (value V, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.byKey[key]
	if !ok {
		return value, false
	}
	l.recent.MoveToFront(e)
	return e.Value.(*lruEntry[K, V]).value, true
}

// put stores a value unless its weight exceeds the limit. It does not replace an existing key.
func (l *lru[K, V]) put(key K, value V, weight int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.byKey[key]; ok || weight > l.limit {
		return
	}
	for l.weight+weight > l.limit {
		l.evict(l.recent.Back())
	}
	l.byKey[key] = l.recent.PushFront(&lruEntry[K, V]{key, value, weight})
	l.weight += weight
}

func (l *lru[K, V]) evict(e *list.Element) {
	entry := l.recent.Remove(e).(*lruEntry[K, V])
	delete(l.byKey, entry.key)
	l.weight -= entry.weight
}

func (l *lru[K, V]) size() (entries int, weight int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.byKey), l.weight
}
