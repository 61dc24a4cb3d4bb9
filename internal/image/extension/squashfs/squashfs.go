// Package squashfs writes the file system that Talos mounts for a system extension: squashfs 4.0 with zstd. Go's other writers
// compress with zlib, which Talos' kernels lack.
//
// All files belong to root and have no time, so the same files give the same bytes. Devices, hard links and extended attributes are
// not supported. The format is defined in Linux' fs/squashfs/squashfs_fs.h.
package squashfs

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"math"

	"github.com/klauspost/compress/zstd"
)

// File is a regular file, a directory or a symbolic link.
type File struct {
	Path string      // separated by slashes, from the root: "usr/local/bin/hello". A leading slash is ignored
	Mode fs.FileMode // type, permissions, setuid, setgid and sticky
	Link string      // target of a symbolic link

	Size int64                         // of a regular file
	Open func() (io.ReadCloser, error) // must return exactly Size bytes; may be nil if Size is 0
}

// Write writes a file system with the given files, in any order, to the start of w. It reads one block of one file at a time.
//
// Missing directories get mode 0755. So do directories that Talos or other extensions may have too, such as /usr and
// /usr/local/bin: on the node, the mode of the top layer applies to all.
func Write(w io.WriteSeeker, files []File) error {
	root, err := buildTree(files)
	if err != nil {
		return err
	}
	// The kernel reserves a window of one block. A single segment asks for no more than its length.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithWindowSize(blockSize),
		zstd.WithSingleSegment(true), zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	if _, err := w.Seek(0, io.SeekStart); err != nil {
		return err
	}

	c := &compressor{encoder: encoder}
	fsys := &writer{out: bufio.NewWriter(w), compressor: c, inodes: table{compressor: c}, directories: table{compressor: c}, block: make([]byte, blockSize)}
	super, err := fsys.writeAll(root)
	if err != nil {
		return err
	}

	if _, err := w.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := binary.Write(w, binary.LittleEndian, super); err != nil {
		return err
	}
	_, err = w.Seek(int64(fsys.offset), io.SeekStart)
	return err
}

// writer writes the contents of files as it goes. It collects the tables, which follow them.
type writer struct {
	out    *bufio.Writer
	offset uint64

	compressor          *compressor
	inodes, directories table
	block               []byte
}

// writeAll writes everything but the superblock, and leaves room for it.
func (w *writer) writeAll(root *node) (superblock, error) {
	super := superblock{
		Magic: magic, Inodes: root.assignNumbers(0), BlockSize: blockSize, Compression: compressionZstd, BlockLog: blockLog,
		Flags: flagNoFragments | flagNoXattrs, IDs: 1, Major: 4, XattrTable: math.MaxUint64, ExportTable: math.MaxUint64,
	}
	w.write(make([]byte, binary.Size(super)))
	if err := w.writeNode(root, super.Inodes+1); err != nil {
		return super, err
	}
	super.Root = uint64(root.inode.block)<<16 | uint64(root.inode.offset)
	super.InodeTable = w.write(w.inodes.finish())
	super.DirectoryTable = w.write(w.directories.finish())
	super.FragmentTable = w.offset // empty

	ids := table{compressor: w.compressor}
	ids.add(uint32(0)) // root
	idBlock := w.write(ids.finish())
	super.IDTable = w.write(binary.LittleEndian.AppendUint64(nil, idBlock))

	super.BytesUsed = w.offset
	w.write(make([]byte, -w.offset%deviceBlockSize))
	return super, w.out.Flush()
}

// write returns the offset of data. An error is kept by the buffer, until Flush.
func (w *writer) write(data []byte) uint64 {
	start := w.offset
	_, _ = w.out.Write(data)
	w.offset += uint64(len(data))
	return start
}

// writeNode writes children before their directory, which refers to their inodes.
func (w *writer) writeNode(n *node, parent uint32) error {
	for _, child := range n.children {
		if err := w.writeNode(child, n.number); err != nil {
			return err
		}
	}

	n.inode = w.inodes.position()
	switch n.Mode.Type() {
	case fs.ModeDir:
		w.writeDirectory(n, parent)
	case fs.ModeSymlink:
		w.inodes.add(n.header(typeSymlink), symlinkInode{Links: 1, Size: uint32(len(n.Link))}, []byte(n.Link))
	default:
		inode := fileInode{Start: w.offset, Size: uint64(n.Size), Links: 1, Fragment: math.MaxUint32, Xattr: math.MaxUint32}
		sizes, err := w.writeContents(n.File)
		if err != nil {
			return fmt.Errorf("pack %s: %w", n.Path, err)
		}
		w.inodes.add(n.header(typeExtendedFile), inode, sizes)
	}
	return nil
}

// writeContents returns the stored size of each block.
func (w *writer) writeContents(f File) (sizes []uint32, err error) {
	if f.Open == nil {
		return nil, nil
	}
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()

	for left := f.Size; left > 0; left -= blockSize {
		block := w.block[:min(left, blockSize)]
		if _, err := io.ReadFull(r, block); err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil, fmt.Errorf("it has fewer than %d bytes", f.Size)
		} else if err != nil {
			return nil, err
		}
		stored, compressed := w.compressor.compress(block)
		size := uint32(len(stored))
		if !compressed {
			size |= uncompressedData
		}
		sizes = append(sizes, size)
		w.write(stored)
	}

	if _, err := io.ReadFull(r, w.block[:1]); err == nil {
		return nil, fmt.Errorf("it has more than %d bytes", f.Size)
	} else if err != io.EOF {
		return nil, err
	}
	return sizes, nil
}

func (w *writer) writeDirectory(n *node, parent uint32) {
	start, sizeBefore := w.directories.position(), w.directories.size
	for rest := n.children; len(rest) > 0; {
		group := firstGroup(rest)
		rest = rest[len(group):]

		first := group[0]
		w.directories.add(groupHeader{LastIndex: uint32(len(group) - 1), Block: first.inode.block, Number: first.number})
		for _, c := range group {
			entry := directoryEntry{Offset: c.inode.offset, NumberDelta: int16(c.number - first.number), Type: c.basicType(), NameEnd: uint16(len(c.name) - 1)}
			w.directories.add(entry, []byte(c.name))
		}
	}

	inode := directoryInode{
		Links: 2, Size: w.directories.size - sizeBefore + dotEntriesSize, Block: start.block, Offset: start.offset, Parent: parent, Xattr: math.MaxUint32,
	}
	for _, c := range n.children {
		if c.Mode.IsDir() {
			inode.Links++
		}
	}
	w.inodes.add(n.header(typeExtendedDirectory), inode)
}

// firstGroup returns the leading entries that can share a header. Their inodes are in one block, and their numbers are close.
func firstGroup(entries []*node) []*node {
	first := entries[0]
	for i, n := range entries {
		if i == maxGroupEntries || n.inode.block != first.inode.block || n.number-first.number > math.MaxInt16 {
			return entries[:i]
		}
	}
	return entries
}
