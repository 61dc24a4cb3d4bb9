package installerimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The format is described in linux fs/squashfs/squashfs_fs.h.
const (
	compressorXZ   = 4
	compressorZstd = 6

	inodeDir          = 1
	inodeFile         = 2
	inodeExtendedDir  = 8
	inodeExtendedFile = 9

	noFragment           = 0xffffffff
	fragmentsPerBlock    = 512
	uncompressedMetadata = 1 << 15
	uncompressedData     = 1 << 24
)

type superblock struct {
	Magic                                                               [4]byte
	Inodes, Time, BlockSize, Fragments                                  uint32
	Compressor, BlockLog, Flags, IDs, Major, Minor                      uint16
	Root, Size, IDTable, Xattrs, InodeTable, DirTable, FragmentTable, _ uint64
}

// squashfs reads directories and regular files. After the first failure, which is kept in err, it returns zero values.
type squashfs struct {
	superblock
	image []byte
	err   error
}

func openSquashfs(image []byte) *squashfs {
	s := &squashfs{image: image}
	s.decode(bytes.NewReader(image), &s.superblock)
	switch {
	case string(s.Magic[:]) != squashfsMagic || s.Major != 4 || s.BlockSize != 1<<s.BlockLog || s.BlockSize == 0:
		s.fail(errors.New("not a squashfs 4.0"))
	case s.Compressor != compressorXZ && s.Compressor != compressorZstd:
		s.fail(fmt.Errorf("compression %d is not supported", s.Compressor))
	case s.Size > uint64(len(image))/512*512: // a loop device has whole sectors
		s.fail(errors.New("the file system is larger than its device"))
	}
	return s
}

func (s *squashfs) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func (s *squashfs) decode(r io.Reader, fields ...any) {
	for _, f := range fields {
		if s.err == nil {
			s.fail(binary.Read(r, binary.LittleEndian, f))
		}
	}
}

func (s *squashfs) slice(b []byte, start, size uint64) []byte {
	if start > uint64(len(b)) || size > uint64(len(b))-start {
		s.fail(io.ErrUnexpectedEOF)
		return nil
	}
	return b[start:][:size]
}

func (s *squashfs) readBlock(start, size uint64, compressed bool) []byte {
	b := s.slice(s.image, start, size)
	if s.err != nil || !compressed {
		return b
	}
	decompress := decompressZstd
	if s.Compressor == compressorXZ {
		decompress = decompressXZ
	}
	b, err := decompress(b)
	s.fail(err)
	return b
}

// readDataBlock takes a size with the flag uncompressedData.
func (s *squashfs) readDataBlock(start uint64, size uint32) []byte {
	if size == 0 {
		return make([]byte, s.BlockSize)
	}
	return s.readBlock(start, uint64(size&^uncompressedData), size&uncompressedData == 0)
}

// metadataReader reads consecutive metadata blocks.
type metadataReader struct {
	fs     *squashfs
	next   uint64
	unread []byte
}

func (s *squashfs) openMetadata(block, offset uint64) io.Reader {
	r := &metadataReader{fs: s, next: block}
	_, err := io.CopyN(io.Discard, r, int64(offset))
	s.fail(err)
	return r
}

func (r *metadataReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		var header uint16
		r.fs.decode(bytes.NewReader(r.fs.slice(r.fs.image, r.next, 2)), &header)
		size := uint64(header &^ uncompressedMetadata)
		r.unread = r.fs.readBlock(r.next+2, size, header&uncompressedMetadata == 0)
		r.next += 2 + size
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, r.fs.err
}

// openInode returns the type of an inode and a reader for the fields of that type.
func (s *squashfs) openInode(ref uint64) (kind uint16, r io.Reader) {
	r = s.openMetadata(s.InodeTable+ref>>16, ref&0xffff)
	s.decode(r, &kind, new([14]byte))
	return kind, r
}

// lookup returns the inode of a path. It does not follow symbolic links.
func (s *squashfs) lookup(path string) (ref uint64, ok bool) {
	ref = s.Root
	for name := range strings.SplitSeq(path, "/") {
		if ref, ok = s.readDir(ref)[name]; !ok {
			break
		}
	}
	return ref, ok
}

// readDir returns the inodes in a directory by name, or nil for any other inode.
func (s *squashfs) readDir(ref uint64) map[string]uint64 {
	var block, size, unused uint32
	var shortSize, offset uint16
	switch kind, r := s.openInode(ref); kind {
	case inodeDir:
		s.decode(r, &block, &unused, &shortSize, &offset)
		size = uint32(shortSize)
	case inodeExtendedDir:
		s.decode(r, &unused, &size, &block, &unused, new(uint16), &offset)
	}
	if size <= 3 { // the size counts "." and ".." as three bytes
		return nil
	}

	entries := map[string]uint64{}
	r := &io.LimitedReader{R: s.openMetadata(s.DirTable+uint64(block), uint64(offset)), N: int64(size - 3)}
	for r.N > 0 && s.err == nil {
		var header struct{ Last, Block, _ uint32 }
		s.decode(r, &header)
		for i := uint32(0); i <= header.Last && s.err == nil; i++ {
			var entry struct{ Offset, _, _, LastByte uint16 }
			s.decode(r, &entry)
			name := make([]byte, int(entry.LastByte)+1)
			s.decode(r, name)
			entries[string(name)] = uint64(header.Block)<<16 | uint64(entry.Offset)
		}
	}
	return entries
}

// readFile returns the contents of a regular file, or nil for any other inode.
func (s *squashfs) readFile(ref uint64) []byte {
	var start, size uint64
	var fragment, offset uint32
	kind, r := s.openInode(ref)
	switch kind {
	case inodeFile:
		var shortStart, shortSize uint32
		s.decode(r, &shortStart, &fragment, &offset, &shortSize)
		start, size = uint64(shortStart), uint64(shortSize)
	case inodeExtendedFile:
		s.decode(r, &start, &size, new([12]byte), &fragment, &offset, new(uint32))
	default:
		return nil
	}

	var data []byte
	for s.err == nil && uint64(len(data)) < size {
		if rest := size - uint64(len(data)); rest < uint64(s.BlockSize) && fragment != noFragment {
			return append(data, s.slice(s.readFragment(fragment), uint64(offset), rest)...)
		}
		var stored uint32
		s.decode(r, &stored)
		data = append(data, s.readDataBlock(start, stored)...)
		start += uint64(stored &^ uncompressedData)
	}
	return s.slice(data, 0, size)
}

func (s *squashfs) readFragment(index uint32) []byte {
	var table, start uint64
	var size uint32
	s.decode(bytes.NewReader(s.slice(s.image, s.FragmentTable+uint64(index/fragmentsPerBlock)*8, 8)), &table)
	s.decode(s.openMetadata(table, uint64(index%fragmentsPerBlock)*16), &start, &size)
	return s.readDataBlock(start, size)
}
