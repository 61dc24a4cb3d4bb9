package logs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Store stores lines on disk, as a sequence of files in one directory per node.
type Store struct {
	Dir      string
	MaxBytes int64         // limit for all files together
	MaxAge   time.Duration // a file expires when its newest line is older
	Log      *slog.Logger
	Now      func() time.Time

	mu        sync.RWMutex // read-locked to add lines, write-locked for a consistent snapshot
	nodes     map[string]*nodeLog
	followers []*Follower

	unflushedBytes atomic.Int64
	Stored         atomic.Int64 // lines
	Lost           atomic.Int64 // lines dropped for lack of space
	lostReason     atomic.Pointer[string]
	warnedAt       time.Time // last warning about lost lines
	warnedLost     int64     // value of Lost at that time
}

const (
	flushInterval     = time.Second
	maxUnflushedBytes = 256 << 20 // buffered while the disk falls behind
	openSuffix        = ".part.zst"
	maxFileBytes      = 8 << 20 // uncompressed
	maxFileAge        = 24 * time.Hour
	maxFileChunks     = 1024     // a file with more is compacted
	smallChunkSize    = 16 << 10 // uncompressed average below which chunks compress badly
)

// nodeLog holds the lines of one node.
type nodeLog struct {
	key string

	mu      sync.Mutex
	pending batch // in memory only
	writing batch // being written to disk
	files   []*file
}

// batch holds lines in memory. It is append-only, so others can read it while it grows.
type batch struct {
	header
	text []byte
}

// file is one log file of a node.
type file struct {
	header
	path     string
	size     int64
	chunks   int
	openedAt time.Time // zero once the file is finished
	dirty    bool      // a failed write may have left bytes beyond size
}

// Open indexes the existing files. It truncates an incomplete last chunk that a crash left behind.
func (s *Store) Open() error {
	s.nodes = map[string]*nodeLog{}
	dirs, err := os.ReadDir(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return os.MkdirAll(s.Dir, 0o700)
	}
	for _, d := range dirs {
		key, unescapeErr := url.PathUnescape(d.Name())
		if !d.IsDir() || unescapeErr != nil {
			continue
		}
		n := &nodeLog{key: key}
		files, e := os.ReadDir(filepath.Join(s.Dir, d.Name()))
		err = errors.Join(err, e)
		for _, entry := range files {
			f, e := loadOrRepairFile(filepath.Join(s.Dir, d.Name(), entry.Name()))
			if err = errors.Join(err, e); f != nil {
				n.files = append(n.files, f)
			}
		}
		slices.SortFunc(n.files, func(a, b *file) int { return int(min(1, max(-1, a.last-b.last))) })
		s.nodes[key] = n
	}
	return err
}

func loadOrRepairFile(path string) (*file, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if h, ok := parseFileName(filepath.Base(path)); ok {
		return &file{header: h, path: path, size: info.Size()}, nil
	}
	if !strings.HasSuffix(path, openSuffix) {
		return nil, os.Remove(path) // left by an interrupted compaction; the original still exists
	}

	opened, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	intactSize, total, chunks := scanIntactChunks(opened, info.Size())
	if intactSize == 0 {
		return nil, os.Remove(path)
	}
	if err := opened.Truncate(intactSize); err != nil {
		return nil, err
	}
	f := &file{header: total, path: path, size: intactSize, chunks: chunks}
	return f, f.finish()
}

// finish gives the file its final name. Nothing is appended afterward.
func (f *file) finish() error {
	to := filepath.Join(filepath.Dir(f.path), finishedFileName(f.header))
	err := os.Rename(f.path, to)
	if err == nil {
		f.path = to
	}
	f.openedAt = time.Time{}
	return err
}

// node returns the log of a node, or nil. s.mu must be held.
func (s *Store) node(key string) *nodeLog {
	return s.nodes[key]
}

// add stores a node's lines, given in the stored format with newlines. They are searchable at once and on disk a second later.
func (s *Store) add(key string, first, last int64, lines int, text []byte) {
	if lines == 0 {
		return
	}
	if s.unflushedBytes.Add(int64(len(text))) > maxUnflushedBytes {
		s.unflushedBytes.Add(-int64(len(text)))
		s.recordLoss(lines, "the disk cannot keep up")
		return
	}
	s.mu.RLock()
	n := s.node(key)
	if n == nil {
		s.mu.RUnlock()
		s.mu.Lock()
		if n = s.nodes[key]; n == nil {
			n = &nodeLog{key: key}
			s.nodes[key] = n
		}
		s.mu.Unlock()
		s.mu.RLock()
	}
	defer s.mu.RUnlock()

	n.mu.Lock()
	start := len(n.pending.text)
	n.pending.addLines(first, last, lines)
	n.pending.text = append(n.pending.text, text...)
	added := n.pending.text[start:]
	n.mu.Unlock()
	s.Stored.Add(int64(lines))
	for _, f := range s.followers {
		f.enqueue(key, added, lines)
	}
}

func (s *Store) recordLoss(lines int, reason string) {
	s.Lost.Add(int64(lines))
	s.lostReason.Store(&reason)
}

// Run flushes and trims the store until ctx is done, then flushes once more.
func (s *Store) Run(ctx context.Context) {
	for wait.Sleep(ctx, flushInterval) {
		s.flush()
		s.trim()
		s.warnAboutLoss()
	}
	s.flush()
}

// warnAboutLoss logs how many lines were lost, at most once a minute.
func (s *Store) warnAboutLoss() {
	lost := s.Lost.Load()
	if lost == s.warnedLost || s.Now().Sub(s.warnedAt) < time.Minute {
		return
	}
	s.Log.Warn("dropped node log lines", "lines", lost-s.warnedLost, "why", *s.lostReason.Load())
	s.warnedAt, s.warnedLost = s.Now(), lost
}

func (s *Store) allNodes() []*nodeLog {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.nodes))
}

// flush writes the pending lines of all nodes to disk.
func (s *Store) flush() {
	nodes := s.allNodes()
	work := make(chan *nodeLog, len(nodes)) // never blocks, even if all workers panic
	var workers panics.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			var buf []byte
			for n := range work {
				buf = s.flushNode(n, buf)
			}
		})
	}
	for _, n := range nodes {
		work <- n
	}
	close(work)
	workers.Wait()
}

// flushNode writes a node's pending lines and returns buf for reuse. Only flush calls it, so it never runs twice at once for a node.
func (s *Store) flushNode(n *nodeLog, buf []byte) []byte {
	n.mu.Lock()
	if n.pending.lines == 0 {
		n.mu.Unlock()
		return buf
	}
	n.writing, n.pending = n.pending, batch{text: make([]byte, 0, len(n.pending.text))}
	b := n.writing
	var f *file
	if len(n.files) > 0 && !n.files[len(n.files)-1].openedAt.IsZero() {
		f = n.files[len(n.files)-1]
	}
	n.mu.Unlock()

	buf, chunks := appendChunks(buf[:0], b, fastEncoder())
	isNew := f == nil
	if isNew {
		now := s.Now()
		f = &file{path: filepath.Join(s.Dir, dirName(n.key), now.UTC().Format(fileTimeLayout)+openSuffix), openedAt: now}
	}
	err := s.appendToFile(f, buf)

	n.mu.Lock()
	if n.writing = (batch{}); err == nil {
		f.addLines(b.first, b.last, int(b.lines))
		f.rawSize += uint32(len(b.text))
		f.size += int64(len(buf))
		f.chunks += chunks
		if isNew {
			n.files = append(n.files, f)
		}
	}
	n.mu.Unlock()
	s.unflushedBytes.Add(-int64(len(b.text)))
	if err != nil {
		s.Stored.Add(-int64(b.lines))
		s.recordLoss(int(b.lines), err.Error())
		return buf
	}
	if f.chunks > maxFileChunks || f.rawSize > maxFileBytes || s.Now().Sub(f.openedAt) > maxFileAge {
		s.compactOrFinish(n, f)
	}
	return buf
}

// dirName returns the name of a node's directory, escaped so that it cannot leave the store's directory.
func dirName(key string) string {
	return strings.ReplaceAll(url.PathEscape(key), ".", "%2E")
}

// appendToFile appends text to f. On failure, f.size is unchanged and the next call truncates any partial write.
func (s *Store) appendToFile(f *file, text []byte) error {
	if err := s.ensureSpace(int64(len(text))); err != nil {
		return err
	}
	flags := os.O_WRONLY
	if f.size == 0 {
		flags |= os.O_CREATE
	}
	out, err := os.OpenFile(f.path, flags, 0o600)
	if errors.Is(err, fs.ErrNotExist) && f.size == 0 {
		if err = os.MkdirAll(filepath.Dir(f.path), 0o700); err == nil {
			out, err = os.OpenFile(f.path, flags, 0o600)
		}
	}
	if err != nil {
		return fmt.Errorf("store node logs: %w", err)
	}
	if f.dirty {
		err = out.Truncate(f.size)
	}
	if err == nil {
		_, err = out.WriteAt(text, f.size)
	}
	f.dirty = err != nil
	if err = errors.Join(err, out.Close()); err == nil {
		return nil
	}
	if f.size == 0 {
		err = errors.Join(err, os.Remove(f.path))
	}
	return fmt.Errorf("store node logs: %w", err)
}

// compactOrFinish compacts a file whose chunks are small, and finishes it unless it then has room for more.
func (s *Store) compactOrFinish(n *nodeLog, f *file) {
	if int(f.rawSize)/f.chunks < smallChunkSize {
		if err := s.compactFile(n, f); err != nil {
			s.Log.Warn("cannot compact a log file", "file", f.path, "error", err)
		} else if f.rawSize <= maxFileBytes && s.Now().Sub(f.openedAt) <= maxFileAge {
			return
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := f.finish(); err != nil { // it stays readable and is renamed at the next start
		s.Log.Warn("cannot rename a log file", "file", f.path, "error", err)
	}
}

// NodeKey returns the key under which a node's logs are stored. It includes the ID, if any, so that the logs can be found after a rename.
func NodeKey(id, name string) string {
	if id == "" {
		return name
	}
	return name + "/" + id
}

// SplitNodeKey is the inverse of NodeKey.
func SplitNodeKey(key string) (id, name string) {
	if i := strings.LastIndexByte(key, '/'); i >= 0 && len(key)-i-1 == len(fleet.NewID()) {
		return key[i+1:], key[:i]
	}
	return "", key
}
