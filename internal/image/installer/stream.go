package installer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	bufferSize = 64 << 10
	maxWindow  = 128 << 20 // the memory that a compressed stream may ask for; zstd's highest level needs this much
)

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// withContext returns a reader that fails once ctx has ended.
func withContext(ctx context.Context, r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return r.Read(p)
	})
}

// whole returns a new reader of all of r.
func whole(r *io.SectionReader) *io.SectionReader { return io.NewSectionReader(r, 0, r.Size()) }

// slice returns the bytes of r from start up to end.
func slice(r io.ReaderAt, start, end int64) *io.SectionReader {
	return io.NewSectionReader(r, start, end-start)
}

// concatenation is a file that is made of parts of other files. Its size is known before it is written.
type concatenation []*io.SectionReader

func (c concatenation) size() (size int64) {
	for _, part := range c {
		size += part.Size()
	}
	return size
}

func (c concatenation) reader() io.Reader {
	var readers []io.Reader
	for _, part := range c {
		readers = append(readers, whole(part))
	}
	return io.MultiReader(readers...)
}

func fromBytes(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

type checksum [sha256.Size]byte

func checksumOf(r io.Reader) (checksum, error) {
	h := sha256.New()
	_, err := io.Copy(h, r)
	return checksum(h.Sum(nil)), err
}

func newZstdReader(r io.Reader) (io.ReadCloser, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow))
	if err != nil {
		return nil, err
	}
	return d.IOReadCloser(), nil
}

// alignUp rounds n up to a multiple of unit.
func alignUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }
