package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
)

// etcd stores its data in a bbolt database: a tree of pages in which each bucket is its own tree. bbolt trusts its pages, so a
// corrupt one can make it loop or crash. This reader checks every bound and visits no page twice. Source: go.etcd.io/bbolt
// internal/common/{page,meta,bucket}.go; every etcd since 3.0 uses format version 2.

const (
	boltMagic, boltVersion    = 0xED0CDAED, 2
	headerSize, elementSize   = 16, 16
	metaSize, metaChecked     = 64, 56 // size of a meta, and of its checksummed part
	branchPage, leafPage      = 0x01, 0x02
	bucketElement, bucketSize = 0x01, 16
	minPageSize, maxPageSize  = 1 << 10, 1 << 16
	maxDepth                  = 64 // four levels already hold a terabyte
)

var (
	errNoDatabase = errors.New("it is not an etcd database")
	byteOrder     = binary.LittleEndian // on every platform that Talos supports
)

// database is a bbolt database as of its last transaction.
type database struct {
	file     io.ReaderAt
	pageSize int64
	root     uint64
	end      uint64 // the first unused page
	seen     map[uint64]bool
}

// openDatabase uses the newer of the two valid meta pages. size is the file's size.
func openDatabase(file io.ReaderAt, size int64) (*database, error) {
	var found *database
	var newest uint64
	for pageSize := int64(minPageSize); pageSize <= maxPageSize; pageSize *= 2 {
		for page := range int64(2) {
			m := make([]byte, metaSize)
			if _, err := file.ReadAt(m, page*pageSize+headerSize); err != nil || !isValidMeta(m, pageSize) {
				continue
			}
			if transaction := byteOrder.Uint64(m[48:]); found == nil || transaction > newest {
				newest = transaction
				found = &database{file: file, pageSize: pageSize, root: byteOrder.Uint64(m[16:]), end: byteOrder.Uint64(m[40:]), seen: map[uint64]bool{}}
			}
		}
	}
	switch {
	case found == nil:
		return nil, errNoDatabase
	case found.end > uint64(size/found.pageSize): //nolint:gosec // a file has no negative size
		return nil, fmt.Errorf("it is truncated: it has %d of %d pages", size/found.pageSize, found.end)
	}
	return found, nil
}

func isValidMeta(m []byte, pageSize int64) bool {
	sum := fnv.New64a()
	sum.Write(m[:metaChecked])
	return byteOrder.Uint32(m) == boltMagic && byteOrder.Uint32(m[4:]) == boltVersion && int64(byteOrder.Uint32(m[8:])) == pageSize && byteOrder.Uint64(m[metaChecked:]) == sum.Sum64()
}

// element is a key and its value or nested bucket.
type element struct {
	key, value []byte
	isBucket   bool
}

// forEach calls f once for each bucket, with a nil key, and then for each key in it.
func (d *database) forEach(f func(bucket string, key, value []byte) error) error {
	return d.walk(d.root, func(b element) error {
		if !b.isBucket {
			return nil
		}
		if len(b.value) < bucketSize {
			return errors.New("a bucket is damaged")
		}

		name, last := string(b.key), []byte(nil)
		if err := f(name, nil, nil); err != nil {
			return err
		}
		visit := func(e element) error {
			if last != nil && bytes.Compare(last, e.key) >= 0 {
				return fmt.Errorf("keys of %s are out of order", name)
			}
			last = e.key
			return f(name, e.key, e.value)
		}
		if root := byteOrder.Uint64(b.value); root != 0 {
			return d.walk(root, visit)
		}
		return d.visitElements(b.value[bucketSize:], 0, visit) // a small bucket is stored inline
	})
}

func (d *database) walk(page uint64, f func(element) error) error { return d.walkPage(page, 0, f) }

func (d *database) walkPage(id uint64, depth int, f func(element) error) error {
	data, err := d.readPage(id)
	if err != nil {
		return err
	}
	if depth > maxDepth {
		return fmt.Errorf("page %d is too deep", id)
	}
	return d.visitElements(data, depth, f)
}

// readPage reads a page and its overflow pages.
func (d *database) readPage(id uint64) ([]byte, error) {
	header := make([]byte, headerSize)
	if id < 2 || id >= d.end {
		return nil, fmt.Errorf("page %d is out of range (%d pages)", id, d.end)
	}
	if _, err := d.file.ReadAt(header, int64(id)*d.pageSize); err != nil { //nolint:gosec // there are fewer pages than the file has bytes
		return nil, err
	}

	overflow := uint64(byteOrder.Uint32(header[12:]))
	if byteOrder.Uint64(header) != id || id+overflow >= d.end {
		return nil, fmt.Errorf("page %d is damaged", id)
	}
	for i := id; i <= id+overflow; i++ {
		if d.seen[i] {
			return nil, fmt.Errorf("page %d is referenced twice", i)
		}
		d.seen[i] = true
	}
	data := make([]byte, int64(overflow+1)*d.pageSize)  //nolint:gosec // likewise
	_, err := d.file.ReadAt(data, int64(id)*d.pageSize) //nolint:gosec // likewise
	return data, err
}

// visitElements calls f for the elements of a page and of all pages below it.
func (d *database) visitElements(page []byte, depth int, f func(element) error) error {
	if len(page) < headerSize {
		return errors.New("a page is damaged")
	}
	kind, count := byteOrder.Uint16(page[8:]), int(byteOrder.Uint16(page[10:]))
	for i := range count {
		offset := headerSize + i*elementSize
		if offset+elementSize > len(page) {
			return errors.New("a page has too many elements")
		}
		e := page[offset:]

		switch kind {
		case branchPage:
			if err := d.walkPage(byteOrder.Uint64(e[8:]), depth+1, f); err != nil {
				return err
			}
		case leafPage:
			begin, keyLen, valueLen := uint64(byteOrder.Uint32(e[4:])), uint64(byteOrder.Uint32(e[8:])), uint64(byteOrder.Uint32(e[12:]))
			if begin+keyLen+valueLen > uint64(len(e)) {
				return errors.New("an element is longer than its page")
			}
			if err := f(element{e[begin : begin+keyLen], e[begin+keyLen : begin+keyLen+valueLen], byteOrder.Uint32(e)&bucketElement != 0}); err != nil {
				return err
			}
		default:
			return fmt.Errorf("a page is of kind %#x", kind)
		}
	}
	return nil
}
