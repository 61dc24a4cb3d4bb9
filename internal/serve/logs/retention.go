package logs

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// minFreeBytes is the disk space that logs leave free. The database and images in use are probably on the same disk. Unused
// images are already evicted at 1 GB (see package imagecache).
const minFreeBytes = 640 << 20

// trim removes files until the store is within MaxAge and MaxBytes.
func (s *Store) trim() {
	cutoff := s.Now().Add(-s.MaxAge).UnixNano()
	for _, n := range s.allNodes() {
		for f := n.oldestFinishedFile(); f != nil && f.last < cutoff; f = n.oldestFinishedFile() {
			s.removeFile(n, f)
		}
	}
	for s.DiskUsage() > s.MaxBytes && s.evictOne() {
	}
}

// ensureSpace evicts files until size more bytes fit on the disk.
func (s *Store) ensureSpace(size int64) error {
	for {
		free, known := diskspace.Free(s.Dir)
		if !known || free >= size+minFreeBytes {
			return nil
		}
		if !s.evictOne() {
			return fleet.Errorf(fleet.Exhausted, "store node logs: the disk of %s has only %d MB left", s.Dir, free>>20)
		}
	}
}

// evictOne removes the oldest file of the node that uses the most space, so that a noisy node does not displace the others. It
// reports whether it removed a file.
func (s *Store) evictOne() bool {
	var biggest *nodeLog
	var size int64
	for _, n := range s.allNodes() {
		if bytes := n.diskUsage(); bytes > size && n.oldestFinishedFile() != nil {
			biggest, size = n, bytes
		}
	}
	return biggest != nil && s.removeFile(biggest, biggest.oldestFinishedFile())
}

// DiskUsage returns the total size of all files in bytes.
func (s *Store) DiskUsage() (sum int64) {
	for _, n := range s.allNodes() {
		sum += n.diskUsage()
	}
	return sum
}

func (n *nodeLog) diskUsage() (sum int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.files {
		sum += f.size
	}
	return sum
}

// oldestFinishedFile returns nil if the node has no finished file.
func (n *nodeLog) oldestFinishedFile() *file {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.files) == 0 || !n.files[0].openedAt.IsZero() {
		return nil
	}
	return n.files[0]
}

func (s *Store) removeFile(n *nodeLog, f *file) bool {
	if f == nil {
		return false
	}
	if err := os.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("cannot delete old node logs", "file", f.path, "error", err)
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.files = slices.DeleteFunc(n.files, func(other *file) bool { return other == f })
	return true
}

// compactFile merges the chunks of a file. A quiet node's chunks have few lines each and compress badly.
func (s *Store) compactFile(n *nodeLog, f *file) error {
	in, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer in.Close()
	all, err := f.readAll(in)
	if err != nil {
		return err
	}
	packed, chunks := appendChunks(nil, all, compactEncoder())
	if err := atomicfile.WriteUnsynced(f.path, packed); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	f.size, f.chunks = int64(len(packed)), chunks
	return nil
}

func (f *file) readAll(in *os.File) (all batch, err error) {
	var starts []int64
	var heads []header
	for end := f.size; end > 0; {
		start, h, err := readHeaderBefore(in, end)
		if err != nil {
			return all, err
		}
		starts, heads, end = append(starts, start), append(heads, h), start
	}
	var packed, text []byte
	for i, h := range slices.Backward(heads) {
		if packed, text, err = readChunk(in, starts[i], h, packed, text); err != nil {
			return all, err
		}
		all.addLines(h.first, h.last, int(h.lines))
		all.text = append(all.text, text...)
	}
	return all, nil
}

// OldestTime returns the time of the oldest line on disk, or the zero time.
func (s *Store) OldestTime() (at time.Time) {
	for _, n := range s.allNodes() {
		n.mu.Lock()
		for _, f := range n.files {
			if first := time.Unix(0, f.first); at.IsZero() || first.Before(at) {
				at = first
			}
		}
		n.mu.Unlock()
	}
	return at
}
