package world

import (
	"bytes"
	"hash/maphash"
	"sync"
	"weak"
)

// chunkPool deduplicates chunks for as long as a disk uses them, so that a thousand machines with the same image take the memory of one.
type chunkPool struct {
	seed maphash.Seed

	mu      sync.Mutex
	chunks  map[uint64]weak.Pointer[[chunkSize]byte]
	sweepAt int // map size at which unused entries are dropped
}

func newChunkPool() *chunkPool {
	return &chunkPool{seed: maphash.MakeSeed(), chunks: map[uint64]weak.Pointer[[chunkSize]byte]{}, sweepAt: 1024}
}

// intern returns the shared chunk with content p. The caller must not modify it.
func (cp *chunkPool) intern(p []byte) []byte {
	key := maphash.Bytes(cp.seed, p)
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if c := cp.chunks[key].Value(); c != nil && bytes.Equal(c[:], p) {
		return c[:]
	}
	c := new([chunkSize]byte)
	copy(c[:], p)
	cp.chunks[key] = weak.Make(c)
	if len(cp.chunks) >= cp.sweepAt {
		for k, w := range cp.chunks {
			if w.Value() == nil {
				delete(cp.chunks, k)
			}
		}
		cp.sweepAt = max(1024, 2*len(cp.chunks))
	}
	return c[:]
}
