package logs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
)

// Query describes a search of the stored lines.
type Query struct {
	Filter
	Limit int // maximum number of lines, at least 1
	// After and Before are exclusive bounds: line IDs, or times in the same format.
	After, Before string
	PreferOldest  bool // return the oldest matches instead of the newest
}

// maxResultBytes limits the text in a result, because lines can be long.
const maxResultBytes = 16 << 20

// SearchResult holds the matching lines, oldest first.
type SearchResult struct {
	Lines         []Line
	More          bool  // the result was cut off at Limit or maxResultBytes
	SearchedLines int64 // lines that were scanned or skipped by their header
}

// Search returns the lines that match q. It only reads files that can contain a match.
func (s *Store) Search(ctx context.Context, q Query) (SearchResult, error) {
	if err := q.Validate(); err != nil {
		return SearchResult{}, err
	}
	s.mu.RLock()
	sources := s.snapshotSources()
	s.mu.RUnlock()
	return s.search(ctx, q, sources)
}

// source is a file or an in-memory batch to search.
type source struct {
	node *nodeLog
	header
	file  *file  // nil if the lines are in text
	text  []byte //
	lines uint32 // in the file when the search began; later ones are ignored
}

// snapshotSources returns all sources as they are now. s.mu must be held.
func (s *Store) snapshotSources() (all []source) {
	for _, n := range s.nodes {
		n.mu.Lock()
		for _, f := range n.files {
			all = append(all, source{node: n, header: f.header, file: f, lines: f.lines})
		}
		for _, b := range []batch{n.writing, n.pending} {
			if b.lines > 0 {
				all = append(all, source{node: n, header: b.header, text: b.text})
			}
		}
		n.mu.Unlock()
	}
	return all
}

func (s *Store) search(ctx context.Context, q Query, sources []source) (SearchResult, error) {
	m, err := q.compile()
	if err != nil {
		return SearchResult{}, err
	}
	b := &topLines{limit: max(q.Limit, 1) + 1, preferOldest: q.PreferOldest}
	b.after, b.before = normalizeBound(q.After, true), normalizeBound(q.Before, false)
	m.from, m.to = max(m.from, timeOfID(b.after, m.from)), min(m.to, timeOfID(b.before, m.to))
	sources = slices.DeleteFunc(sources, func(src source) bool {
		return !m.matchesNode(src.node.key) || src.last < m.from || src.first > m.to
	})
	slices.SortFunc(sources, func(a, b source) int {
		if q.PreferOldest {
			return cmp.Compare(a.first, b.first)
		}
		return cmp.Compare(b.last, a.last)
	})

	work := make(chan source)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			own := *m
			w := &searcher{top: b, m: &own}
			for src := range work {
				if ctx.Err() != nil {
					continue
				}
				err := panics.Catch(s.Log, "node logs", func() error { return w.searchSource(ctx, src) })
				if err != nil { // the other files are still usable
					s.Log.Warn("search skipped a corrupt part of a log file", "file", src.file.path, "error", err)
				}
			}
		})
	}
	for _, src := range sources {
		if b.canSkip(src.header) {
			break
		}
		work <- src
	}
	close(work)
	workers.Wait()
	return b.result(), ctx.Err()
}

// timeOfID returns the timestamp of a line ID in Unix ns, or fallback.
func timeOfID(id string, fallback int64) int64 {
	if len(id) < len(timeLayout) {
		return fallback
	}
	at, err := time.Parse(timeLayout, id[:len(timeLayout)])
	if err != nil {
		return fallback
	}
	return at.UnixNano()
}

// normalizeBound makes a query bound comparable with line IDs. As a lower bound, a bare time excludes all lines of that instant.
func normalizeBound(id string, isLower bool) string {
	if id != "" && isLower && !strings.Contains(id, idSeparator) {
		return id + idSeparator + "\xff"
	}
	return id
}

// topLines collects the newest or oldest limit matches.
type topLines struct {
	limit         int
	preferOldest  bool
	after, before string

	mu         sync.Mutex
	lines      []hit  // sorted and cut when twice the limit is reached
	size       int    // bytes in lines
	cutoffID   string // a line must rank before this ID; "" if any line qualifies
	cutoffTime int64  // timestamp of cutoffID
	searched   int64
}

type hit struct {
	id string
	Line
}

// ranksBefore reports whether ID x comes before y in the requested order.
func (t *topLines) ranksBefore(x, y string) bool { return x > y != t.preferOldest }

// canSkip reports whether all lines that h describes rank after the cutoff.
func (t *topLines) canSkip(h header) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cutoffID == "" {
		return false
	}
	if t.preferOldest {
		return h.first > t.cutoffTime
	}
	return h.last < t.cutoffTime
}

func (t *topLines) cutoff() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cutoffID
}

func (t *topLines) add(lines []hit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range lines {
		t.size += len(l.Text) + len(l.Fields)
	}
	if t.lines = append(t.lines, lines...); len(t.lines) >= 2*t.limit || t.size > 2*maxResultBytes {
		t.sortAndTruncate()
	}
}

func (t *topLines) sortAndTruncate() {
	slices.SortFunc(t.lines, func(x, y hit) int {
		if t.preferOldest {
			return cmp.Compare(x.id, y.id)
		}
		return cmp.Compare(y.id, x.id)
	})
	t.size = 0
	for i, l := range t.lines {
		if t.size += len(l.Text) + len(l.Fields); t.size > maxResultBytes && i > 0 {
			t.limit = min(t.limit, i+1) // the extra line only signals that there are more
		}
	}
	if len(t.lines) >= t.limit {
		clear(t.lines[t.limit:])
		t.lines = t.lines[:t.limit]
		t.cutoffID = t.lines[t.limit-1].id
		t.cutoffTime = timeOfID(t.cutoffID, 0)
	}
}

func (t *topLines) result() (res SearchResult) {
	t.sortAndTruncate()
	res.SearchedLines, res.More = t.searched, len(t.lines) == t.limit
	if res.More {
		t.lines = t.lines[:t.limit-1]
	}
	res.Lines = make([]Line, len(t.lines))
	for i, l := range t.lines {
		res.Lines[i] = l.Line
	}
	if !t.preferOldest {
		slices.Reverse(res.Lines)
	}
	return res
}

// searcher is one worker of a search.
type searcher struct {
	top          *topLines
	m            *matcher
	packed, text []byte
	hits         []hit
}

func (s *searcher) searchSource(ctx context.Context, src source) error {
	if src.file == nil {
		s.searchText(src.node.key, src.text)
		return nil
	}
	src.node.mu.Lock()
	path, end, newerLines := src.file.path, src.file.size, int(src.file.header.lines-src.lines)
	in, err := os.Open(path)
	src.node.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // expired in the meantime
	}
	if err != nil {
		return err
	}
	defer in.Close()
	if s.top.preferOldest {
		return s.searchOldestFirst(ctx, src.node.key, in, end, newerLines)
	}
	var firstErr error
	for end > 0 && ctx.Err() == nil {
		start, h, err := readHeaderBefore(in, end)
		if err != nil {
			return err
		}
		err = s.searchChunk(src.node.key, in, start, h, &newerLines)
		firstErr = cmp.Or(firstErr, err) // a damaged chunk must not hide the others
		end = start
	}
	return firstErr
}

func (s *searcher) searchOldestFirst(ctx context.Context, key string, in *os.File, end int64, newerLines int) error {
	type piece struct {
		start int64
		head  header
		late  int
	}
	var chunks []piece
	for end > 0 {
		start, h, err := readHeaderBefore(in, end)
		if err != nil {
			return err
		}
		chunks = append(chunks, piece{start, h, newerLines})
		newerLines, end = max(0, newerLines-int(h.lines)), start
	}
	var firstErr error
	for _, p := range slices.Backward(chunks) {
		if ctx.Err() != nil {
			break
		}
		err := s.searchChunk(key, in, p.start, p.head, &p.late)
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

// searchChunk searches a chunk. It skips the last *newerLines lines, which arrived after the search began.
func (s *searcher) searchChunk(key string, in *os.File, start int64, h header, newerLines *int) (err error) {
	if *newerLines >= int(h.lines) {
		*newerLines -= int(h.lines)
		return nil
	}
	if h.last < s.m.from || h.first > s.m.to || s.top.canSkip(h) {
		s.addSearched(int(h.lines))
		return nil
	}
	if s.packed, s.text, err = readChunk(in, start, h, s.packed, s.text); err != nil {
		return err
	}
	text := s.text
	for ; *newerLines > 0; *newerLines-- {
		text = text[:bytes.LastIndexByte(text[:len(text)-1], '\n')+1]
	}
	s.searchText(key, text)
	s.addSearched(int(h.lines))
	return nil
}

func (s *searcher) addSearched(lines int) {
	s.top.mu.Lock()
	defer s.top.mu.Unlock()
	s.top.searched += int64(lines)
}

// scanBlockSize is how much text is scanned at a time. The matches of one block tighten the cutoff, which rules out most of the rest.
const scanBlockSize = 128 << 10

// searchText searches text block by block, starting at the end that the query prefers.
func (s *searcher) searchText(key string, text []byte) {
	for len(text) > 0 {
		part := text
		switch {
		case len(text) <= scanBlockSize:
			text = nil
		case s.top.preferOldest:
			end := scanBlockSize + bytes.IndexByte(text[scanBlockSize:], '\n') + 1
			part, text = text[:end], text[end:]
		default:
			start := bytes.LastIndexByte(text[:len(text)-scanBlockSize], '\n') + 1
			part, text = text[start:], text[:start]
		}
		s.searchBlock(key, part)
	}
}

func (s *searcher) searchBlock(key string, text []byte) {
	cutoffID, firstTime := s.top.cutoff(), s.m.visible.firstTime(key)
	s.hits = s.hits[:0]
	s.m.forEachMatch(text, func(r record) bool {
		if string(r.at) < firstTime {
			return true
		}
		if cutoffID != "" {
			if c := strings.Compare(string(r.at), cutoffID[:len(timeLayout)]); c != 0 && c > 0 == s.top.preferOldest {
				return true
			}
		}
		id := string(r.at) + idSeparator + key
		if s.top.after != "" && id <= s.top.after || s.top.before != "" && id >= s.top.before || cutoffID != "" && !s.top.ranksBefore(id, cutoffID) {
			return true
		}
		s.hits = append(s.hits, hit{id, r.toLine(key)})
		return true
	})
	s.top.add(s.hits)
}
