package installer

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz/lzma"
)

// scanner finds the ends of archives. Decompressors cannot do that, because they read ahead. It keeps the first error, and returns zeroes
// from then on.
type scanner struct {
	r      *bufio.Reader
	offset int64
	err    error
}

func newScanner(ctx context.Context, r io.Reader) *scanner {
	return &scanner{r: bufio.NewReaderSize(withContext(ctx, r), bufferSize)}
}

func (s *scanner) fail(err error) {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	s.err = cmp.Or(s.err, err)
}

// Read never returns io.EOF: the data must not end within an archive.
func (s *scanner) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p)
	s.offset += int64(n)
	s.fail(err)
	return n, s.err
}

func (s *scanner) ReadByte() (byte, error) { return s.next(1)[0], s.err }

func (s *scanner) next(n int) []byte {
	data := make([]byte, n)
	_, _ = io.ReadFull(s, data)
	return data
}

// peek returns fewer than n bytes at the end.
func (s *scanner) peek(n int) []byte {
	data, err := s.r.Peek(n)
	if err != io.EOF {
		s.fail(err)
	}
	return data
}

func (s *scanner) skip(n int) {
	skipped, err := s.r.Discard(n)
	s.offset += int64(skipped)
	s.fail(err)
}

// skipPadding skips to the next multiple of unit after start.
func (s *scanner) skipPadding(start, unit int64) {
	s.skip(int(start + alignUp(s.offset-start, unit) - s.offset))
}

// skipZeroes returns false at the end of the data, and true before other bytes or after an error.
func (s *scanner) skipZeroes() bool {
	for s.err == nil {
		next := s.peek(1)
		if len(next) == 0 || next[0] != 0 {
			return len(next) > 0 || s.err != nil
		}
		s.skip(1)
	}
	return true
}

// skipZstdFrame follows RFC 8878, section 3.1.1.
func (s *scanner) skipZstdFrame() {
	const runLengthBlock = 1

	var frame zstd.Header
	s.fail(frame.Decode(s.peek(zstd.HeaderMaxSize)))
	s.skip(frame.HeaderSize)
	for last := false; !last && s.err == nil; {
		h := binary.LittleEndian.Uint32(append(s.next(3), 0))
		blockType, size := h>>1&3, int(h>>3)
		if blockType == runLengthBlock {
			size = 1
		}
		s.skip(size)
		last = h&1 == 1
	}
	if frame.HasCheckSum {
		s.skip(4)
	}
}

// skipXZStream follows https://tukaani.org/xz/xz-file-format.txt.
func (s *scanner) skipXZStream() {
	const headerSize, footerSize, alignment = 12, 12, 4

	start, checkSize := s.offset, 0
	if checkType := s.next(headerSize)[7] & 0xf; checkType > 0 {
		checkSize = 4 << ((checkType - 1) / 3)
	}

	blocks := 0
	for ; s.err == nil; blocks++ {
		words := int(s.next(1)[0])
		if words == 0 { // the index follows
			break
		}
		s.fail(checkXZBlockHeader(s.next(4*words + 3)))
		s.skipLZMA2Chunks()
		s.skipPadding(start, alignment)
		s.skip(checkSize)
	}

	for range 1 + 2*blocks { // the number of blocks, and two sizes for each
		_, err := binary.ReadUvarint(s)
		s.fail(err)
	}
	s.skipPadding(start, alignment)
	s.skip(4) // checksum of the index
	if footer := s.next(footerSize); string(footer[footerSize-2:]) != "YZ" {
		s.fail(errors.New("xz: no footer"))
	}
}

// checkXZBlockHeader limits the dictionary, because the decompressor allocates any size up to 4 GiB. header starts with the flags.
func checkXZBlockHeader(header []byte) error {
	const filterCountMask, hasPackedSize, hasUnpackedSize, lzma2 = 0x03, 0x40, 0x80, 0x21

	flags, rest := header[0], header[1:]
	for _, hasSize := range []byte{hasPackedSize, hasUnpackedSize} {
		if flags&hasSize != 0 {
			_, n := binary.Uvarint(rest)
			rest = rest[max(n, 0):]
		}
	}
	if flags&filterCountMask != 0 || len(rest) < 3 || rest[0] != lzma2 || rest[1] != 1 {
		return errors.New("xz: unknown filter")
	}
	if size, err := lzma.DecodeDictCap(rest[2]); err != nil || size > maxWindow {
		return fmt.Errorf("xz: the dictionary is larger than %d MiB", maxWindow>>20)
	}
	return nil
}

func (s *scanner) skipLZMA2Chunks() {
	const end, lastUncompressed, compressed, withProperties = 0x00, 0x02, 0x80, 0xc0

	size := func() int { return int(binary.BigEndian.Uint16(s.next(2))) + 1 }
	for s.err == nil {
		switch control := s.next(1)[0]; {
		case control == end:
			return
		case control <= lastUncompressed:
			s.skip(size())
		case control < compressed:
			s.fail(errors.New("xz: unknown chunk"))
		default:
			s.skip(2) // unpacked size
			packed := size()
			if control >= withProperties {
				packed++
			}
			s.skip(packed)
		}
	}
}
