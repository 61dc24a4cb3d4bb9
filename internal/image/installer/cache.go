package installer

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	minRetention = time.Hour // a node pulls an image in several requests, some time after the build
	maxRetention = 7 * 24 * time.Hour
	minFreeBytes = 320 << 20 // left for the database, backups and logs

	temporaryPrefix = "tmp-"
)

// cache is a folder of blobs, named by digest, and of records, named by key. A file gets its name when it is complete, and the time of
// its last use is its modification time. Files are deleted one by one: a record with a missing blob counts as missing.
type cache struct {
	dir       string
	maxBytes  int64
	freeSpace func(dir string) (int64, bool)

	removeLeftovers sync.Once

	mu       sync.Mutex
	pins     map[string]int  // readers, by path
	verified map[string]bool // by path; a blob is checked against its digest once in each process
}

func newCache(dir string, maxBytes int64) *cache {
	return &cache{dir: dir, maxBytes: maxBytes, freeSpace: diskspace.Free, pins: map[string]int{}, verified: map[string]bool{}}
}

func (c *cache) blobPath(blob v1.Descriptor) string {
	return filepath.Join(c.dir, "blob-"+blob.Digest.Hex)
}

func (c *cache) recordPath(key string) string {
	sum := sha256.Sum256([]byte(key))
	return filepath.Join(c.dir, "record-"+hex.EncodeToString(sum[:]))
}

func (c *cache) open(blob v1.Descriptor) (*os.File, error) { return os.Open(c.blobPath(blob)) }

// has reports whether the blob is there and intact, and marks it as used.
func (c *cache) has(blob v1.Descriptor) bool {
	defer c.pin(blob)()
	path := c.blobPath(blob)
	if info, err := os.Stat(path); err != nil || info.Size() != blob.Size {
		return false
	}
	c.mu.Lock()
	verified := c.verified[path]
	c.mu.Unlock()
	return verified || c.verify(blob)
}

// verify reads a blob and compares it with its digest.
func (c *cache) verify(blob v1.Descriptor) bool {
	f, err := c.open(blob)
	if err != nil {
		return false
	}
	defer f.Close()
	sum, err := checksumOf(f)
	intact := err == nil && hex.EncodeToString(sum[:]) == blob.Digest.Hex

	c.mu.Lock()
	defer c.mu.Unlock()
	c.verified[f.Name()] = intact
	return intact
}

// pin protects blobs from deletion until unpin is called, which marks them as used. They need not exist yet.
func (c *cache) pin(blobs ...v1.Descriptor) (unpin func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, blob := range blobs {
		c.pins[c.blobPath(blob)]++
	}

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, blob := range blobs {
			path := c.blobPath(blob)
			markUsed(path)
			if c.pins[path]--; c.pins[path] == 0 {
				delete(c.pins, path)
			}
		}
	}
}

// markUsed ignores errors: at worst, a file is deleted early and built again.
func markUsed(path string) { _ = os.Chtimes(path, time.Time{}, time.Now()) }

// add stores a blob, and returns its digest and size.
func (c *cache) add(write func(io.Writer) error) (v1.Descriptor, error) {
	f, err := c.createTemporary()
	if err != nil {
		return v1.Descriptor{}, err
	}
	defer f.remove()

	hash := sha256.New()
	contents, err := f.fill(func(w io.Writer) error { return write(io.MultiWriter(w, hash)) })
	if err != nil {
		return v1.Descriptor{}, err
	}
	blob := v1.Descriptor{Digest: v1.Hash{Algorithm: "sha256", Hex: hex.EncodeToString(hash.Sum(nil))}, Size: contents.Size()}
	return blob, f.commit(c.blobPath(blob))
}

func (c *cache) addJSON(v any) (v1.Descriptor, error) {
	return c.add(func(w io.Writer) error {
		_, err := w.Write(mustMarshal(v))
		return err
	})
}

// readRecord reports whether the record is there and readable, and marks it as used.
func (c *cache) readRecord(key string, record any) bool {
	path := c.recordPath(key)
	markUsed(path)
	data, err := os.ReadFile(path)
	return err == nil && json.Unmarshal(data, record) == nil
}

func (c *cache) writeRecord(key string, record any) error {
	f, err := c.createTemporary()
	if err != nil {
		return err
	}
	defer f.remove()
	if _, err := f.Write(mustMarshal(record)); err != nil {
		return err
	}
	return f.commit(c.recordPath(key))
}

// makeRoom returns an error unless the disk has room for size more bytes, if necessary after deleting unused files.
func (c *cache) makeRoom(size int64) error {
	free, known := c.freeSpace(c.dir)
	if !known || size == 0 || free >= size+minFreeBytes {
		return nil
	}
	c.trim(size + minFreeBytes - free)
	if free, _ = c.freeSpace(c.dir); free >= size+minFreeBytes {
		return nil
	}
	return fleet.Errorf(fleet.Exhausted, "no space left in %s to build an installer image: it needs %d MB, and %d MB of the free %d MB are reserved for the database",
		c.dir, alignUp(size, 1e6)/1e6, minFreeBytes/1_000_000, free/1e6).WithHint(freeSpaceHint)
}

// trim deletes old files. It then deletes the least recently used ones, until the cache is within its limit and has freed the given bytes.
func (c *cache) trim(bytes int64) {
	c.removeLeftovers.Do(c.removeTemporaries)
	c.mu.Lock()
	defer c.mu.Unlock()

	files, total := c.list()
	excess := max(bytes, total-c.maxBytes)
	for _, f := range files {
		path, age := filepath.Join(c.dir, f.Name()), time.Since(f.ModTime())
		if c.pins[path] > 0 || age < minRetention || age < maxRetention && excess <= 0 {
			continue
		}
		if os.Remove(path) == nil {
			excess -= f.Size()
			delete(c.verified, path)
		}
	}
}

// list returns the blobs and records, the least recently used first, and their total size.
func (c *cache) list() (files []fs.FileInfo, total int64) {
	entries, _ := os.ReadDir(c.dir) // the folder may not exist yet
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && !strings.HasPrefix(entry.Name(), temporaryPrefix) {
			files, total = append(files, info), total+info.Size()
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	return files, total
}

// removeTemporaries deletes the files of a process that was killed.
func (c *cache) removeTemporaries() {
	entries, _ := os.ReadDir(c.dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), temporaryPrefix) {
			_ = os.Remove(filepath.Join(c.dir, entry.Name()))
		}
	}
}

// temporaryFile is a file in the cache that nothing else reads.
type temporaryFile struct{ *os.File }

func (c *cache) createTemporary() (temporaryFile, error) {
	c.removeLeftovers.Do(c.removeTemporaries)
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return temporaryFile{}, err
	}
	f, err := os.CreateTemp(c.dir, temporaryPrefix)
	return temporaryFile{f}, err
}

// fill writes the file, and returns a reader of its contents.
func (f temporaryFile) fill(write func(io.Writer) error) (*io.SectionReader, error) {
	w := bufio.NewWriterSize(f, bufferSize)
	if err := write(w); err != nil {
		return nil, err
	}
	if err := w.Flush(); err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekCurrent)
	return io.NewSectionReader(f, 0, size), err
}

func (f temporaryFile) commit(path string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// remove does nothing after commit.
func (f temporaryFile) remove() {
	f.Close()
	_ = os.Remove(f.Name())
}
