package host

import (
	"bytes"
	"context"
	"sync"

	"google.golang.org/grpc/status"
)

// ringCapacity is the minimum that a log retains; Talos' circular buffers hold 1 MiB. Up to a quarter more is kept, so that not
// every write moves the buffer.
const ringCapacity = 1 << 20

// ringBuffer keeps the most recent writes and lets readers follow them.
type ringBuffer struct {
	mu      sync.Mutex
	buf     []byte
	dropped int64 // bytes discarded before buf
	changed chan struct{}
}

func newRingBuffer() *ringBuffer { return &ringBuffer{changed: make(chan struct{})} }

// Write adds whole lines.
func (r *ringBuffer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.buf = append(r.buf, p...)
	if excess := len(r.buf) - ringCapacity; excess > ringCapacity/4 {
		if i := bytes.IndexByte(r.buf[excess:], '\n'); i >= 0 {
			excess += i + 1
		}
		r.buf, r.dropped = append([]byte(nil), r.buf[excess:]...), r.dropped+int64(excess)
	}
	close(r.changed)
	r.changed = make(chan struct{})
	return len(p), nil
}

// contents returns a copy of the retained data.
func (r *ringBuffer) contents() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]byte(nil), r.buf...)
}

// tailPosition returns where the last n lines start, or the oldest retained position if n is negative.
func (r *ringBuffer) tailPosition(n int) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n < 0 {
		return r.dropped
	}
	pos := len(r.buf)
	for ; n > 0 && pos > 0; n-- {
		pos = bytes.LastIndexByte(r.buf[:pos-1], '\n') + 1
	}
	return r.dropped + int64(pos)
}

// readFrom returns the data written since a position, the next position, and a channel that is closed at the next write.
func (r *ringBuffer) readFrom(pos int64) ([]byte, int64, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pos = max(pos, r.dropped)
	return append([]byte(nil), r.buf[pos-r.dropped:]...), r.dropped + int64(len(r.buf)), r.changed
}

// stream sends the data from a position on. With follow, it keeps sending new data until ctx ends.
func (r *ringBuffer) stream(ctx context.Context, pos int64, follow bool, send func([]byte) error) error {
	for {
		text, next, changed := r.readFrom(pos)
		if err := send(text); err != nil {
			return err
		}
		pos = next
		if !follow {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err() // the client sees the same error whichever side times out first
		}
	}
}
