package logs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
)

// A file is a sequence of chunks, each with at least a second's worth of lines. A chunk has a header that describes it, the
// compressed lines, and a trailer with the chunk's length, so that a file can be read backward. Header and trailer are skippable
// frames, which other zstd tools ignore (RFC 8878, section 3.1.2).
const (
	skippableFrameMagic = 0x184D2A5A // the last digit is our choice
	headerSize          = 8 + 36
	trailerSize         = 8 + 4
	maxChunkSize        = 64 << 20 // larger than any valid chunk

	targetChunkSize = 1 << 20 // uncompressed
)

// header summarizes the lines of a chunk, batch or file.
type header struct {
	first, last    int64 // oldest and newest timestamp, in Unix ns
	lines          uint32
	rawSize        uint32 // bytes before compression
	compressedSize uint32 // bytes of the zstd frame
}

func (h *header) chunkSize() int64 { return headerSize + int64(h.compressedSize) + trailerSize }

// addLines extends the time range and the line count.
func (h *header) addLines(first, last int64, lines int) {
	if h.lines == 0 {
		h.first, h.last = math.MaxInt64, math.MinInt64
	}
	h.first, h.last, h.lines = min(h.first, first), max(h.last, last), h.lines+uint32(lines)
}

func (h *header) appendTo(out []byte) []byte {
	le := binary.LittleEndian
	out = le.AppendUint32(le.AppendUint32(out, skippableFrameMagic), headerSize-8)
	out = le.AppendUint64(le.AppendUint64(append(out, "tmlog1  "...), uint64(h.first)), uint64(h.last))
	return le.AppendUint32(le.AppendUint32(le.AppendUint32(out, h.lines), h.rawSize), h.compressedSize)
}

var errInvalidChunk = errors.New("invalid log chunk")

func parseHeader(b []byte) (h header, err error) {
	le := binary.LittleEndian
	if len(b) < headerSize || le.Uint32(b) != skippableFrameMagic || le.Uint32(b[4:]) != headerSize-8 || string(b[8:14]) != "tmlog1" {
		return h, errInvalidChunk
	}
	h = header{first: int64(le.Uint64(b[16:])), last: int64(le.Uint64(b[24:])), lines: le.Uint32(b[32:]), rawSize: le.Uint32(b[36:]), compressedSize: le.Uint32(b[40:])}
	if h.rawSize > maxChunkSize || h.compressedSize > maxChunkSize {
		return h, errInvalidChunk
	}
	return h, nil
}

var (
	fastEncoder    = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.SpeedFastest) })
	compactEncoder = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.SpeedDefault) })
	sharedDecoder  = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxChunkSize))
		if err != nil { // only possible with invalid options
			panic(err)
		}
		return d
	})
)

func newEncoder(level zstd.EncoderLevel) *zstd.Encoder {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(1<<20))
	if err != nil { // only possible with invalid options
		panic(err)
	}
	return e
}

// appendChunk compresses lines and appends them to out as one chunk.
func appendChunk(out []byte, h header, text []byte, e *zstd.Encoder) []byte {
	start := len(out)
	h.rawSize = uint32(len(text))
	out = h.appendTo(out)
	out = e.EncodeAll(text, out)
	h.compressedSize = uint32(len(out) - start - headerSize)
	h.appendTo(out[start:start])
	le := binary.LittleEndian
	return le.AppendUint32(le.AppendUint32(le.AppendUint32(out, skippableFrameMagic), trailerSize-8), uint32(len(out)-start+trailerSize))
}

// appendChunks appends a batch to out, split into chunks small enough to be read in one go. It returns the extended buffer and
// the number of chunks.
func appendChunks(out []byte, b batch, e *zstd.Encoder) (_ []byte, chunks int) {
	if len(b.text) <= 2*targetChunkSize {
		return appendChunk(out, b.header, b.text, e), 1
	}
	for text := b.text; len(text) > 0; chunks++ {
		end := min(targetChunkSize, len(text)-1)
		end += bytes.IndexByte(text[end:], '\n') + 1
		out = appendChunk(out, scanHeader(text[:end]), text[:end], e)
		text = text[end:]
	}
	return out, chunks
}

// scanHeader computes the time range and the line count of text.
func scanHeader(text []byte) (h header) {
	var first, last []byte
	for line := range bytes.Lines(text) {
		at := line[:min(len(timeLayout), len(line))]
		if h.lines++; first == nil || bytes.Compare(at, first) < 0 {
			first = at
		}
		if bytes.Compare(at, last) > 0 {
			last = at
		}
	}
	from, _ := time.Parse(timeLayout, string(first))
	to, _ := time.Parse(timeLayout, string(last))
	h.first, h.last = from.UnixNano(), to.UnixNano()
	return h
}

// readHeaderBefore returns the offset and the header of the chunk that ends at end.
func readHeaderBefore(f io.ReaderAt, end int64) (start int64, h header, err error) {
	var b [headerSize]byte
	if _, err := f.ReadAt(b[:trailerSize], end-trailerSize); err != nil {
		return 0, h, err
	}
	start = end - int64(binary.LittleEndian.Uint32(b[8:]))
	if start < 0 || start >= end {
		return 0, h, errInvalidChunk
	}
	if _, err := f.ReadAt(b[:], start); err != nil {
		return 0, h, err
	}
	h, err = parseHeader(b[:])
	if err == nil && start+h.chunkSize() != end {
		err = errInvalidChunk
	}
	return start, h, err
}

// readChunk decompresses a chunk into out, using packed as scratch space. It returns both buffers, grown if necessary.
func readChunk(f io.ReaderAt, start int64, h header, packed, out []byte) (_, _ []byte, err error) {
	if cap(packed) < int(h.compressedSize) {
		packed = make([]byte, h.compressedSize)
	}
	packed = packed[:h.compressedSize]
	if _, err := f.ReadAt(packed, start+headerSize); err != nil {
		return packed, out, err
	}
	if cap(out) < int(h.rawSize) {
		out = make([]byte, 0, h.rawSize)
	}
	out, err = sharedDecoder().DecodeAll(packed, out[:0])
	return packed, out, err
}

// scanIntactChunks returns the length of a file's intact prefix and a summary of it. After a crash, the last chunk may be incomplete.
func scanIntactChunks(f io.ReaderAt, size int64) (intactSize int64, total header, chunks int) {
	var b [headerSize]byte
	for intactSize+headerSize+trailerSize <= size {
		if _, err := f.ReadAt(b[:], intactSize); err != nil {
			return intactSize, total, chunks
		}
		h, err := parseHeader(b[:])
		if err != nil || intactSize+h.chunkSize() > size {
			return intactSize, total, chunks
		}
		if start, _, err := readHeaderBefore(f, intactSize+h.chunkSize()); err != nil || start != intactSize {
			return intactSize, total, chunks
		}
		total.addLines(h.first, h.last, int(h.lines))
		total.rawSize += h.rawSize
		intactSize += h.chunkSize()
		chunks++
	}
	return intactSize, total, chunks
}

func finishedFileName(h header) string {
	return fmt.Sprintf("%s_%s_%d.zst", formatFileTime(h.first), formatFileTime(h.last), h.lines)
}

const fileTimeLayout = "20060102T150405.000000000Z"

func formatFileTime(ns int64) string { return time.Unix(0, ns).UTC().Format(fileTimeLayout) }

// parseFileName is the inverse of finishedFileName.
func parseFileName(name string) (h header, ok bool) {
	var first, last string
	if len(name) < 2*len(fileTimeLayout)+2 {
		return h, false
	}
	first, last = name[:len(fileTimeLayout)], name[len(fileTimeLayout)+1:2*len(fileTimeLayout)+1]
	if _, err := fmt.Sscanf(name[2*len(fileTimeLayout)+1:], "_%d.zst", &h.lines); err != nil {
		return h, false
	}
	a, err := time.Parse(fileTimeLayout, first)
	b, err2 := time.Parse(fileTimeLayout, last)
	h.first, h.last = a.UnixNano(), b.UnixNano()
	return h, errors.Join(err, err2) == nil
}
