package factory

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// chunkSize is how much of an image goes into one .gz member or one .xz stream.
const chunkSize = 64 << 10

// zstdWindowSize is small, because the decoder in each of many machines needs this much memory.
const zstdWindowSize = 256 << 10

type sizedReaderAt interface {
	io.ReaderAt
	Size() int64
}

// compressImage compresses an image. The .gz and .xz encoders are slow, and the non-zero data of simulated images is
// incompressible anyway. Both formats allow concatenated members, so it stores that data as is and repeats one compressed chunk
// of zeroes.
func compressImage(img sizedReaderAt, format string) ([]byte, error) {
	switch format {
	case ".gz":
		return compressChunks(img, func(p []byte, blank bool) ([]byte, error) {
			level := gzip.NoCompression
			if blank {
				level = gzip.BestCompression
			}
			var b bytes.Buffer
			z, err := gzip.NewWriterLevel(&b, level)
			if err != nil {
				return nil, err
			}
			return writeAndClose(&b, z, p)
		})
	case ".xz":
		return compressChunks(img, func(p []byte, blank bool) ([]byte, error) {
			if !blank {
				return encodeUncompressedXZ(p), nil
			}
			var b bytes.Buffer
			z, err := xz.NewWriter(&b)
			if err != nil {
				return nil, err
			}
			return writeAndClose(&b, z, p)
		})
	}

	var b bytes.Buffer
	z, err := zstd.NewWriter(&b, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(zstdWindowSize))
	if err != nil {
		return nil, err
	}

	z.ResetContentSize(&b, img.Size()) // the real factory compresses a file, so the frame has the size
	if _, err := io.Copy(z, io.NewSectionReader(img, 0, img.Size())); err != nil {
		return nil, err
	}
	err = z.Close()
	return b.Bytes(), err
}

func writeAndClose(b *bytes.Buffer, z io.WriteCloser, p []byte) ([]byte, error) {
	if _, err := z.Write(p); err != nil {
		return nil, err
	}
	err := z.Close()
	return b.Bytes(), err
}

func compressChunks(img sizedReaderAt, compress func(p []byte, blank bool) ([]byte, error)) ([]byte, error) {
	zeroes, buf := make([]byte, chunkSize), make([]byte, chunkSize)
	blank, err := compress(zeroes, true)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	for off := int64(0); off < img.Size(); off += chunkSize {
		if _, err := img.ReadAt(buf, off); err != nil && err != io.EOF {
			return nil, err
		}
		if bytes.Equal(buf, zeroes) {
			b.Write(blank)
			continue
		}
		compressed, err := compress(buf, false)
		if err != nil {
			return nil, err
		}
		b.Write(compressed)
	}
	return b.Bytes(), nil
}

// encodeUncompressedXZ returns an xz stream that stores up to 64 KiB uncompressed (The .xz File Format 1.2.1; LZMA2 chunk type 1).
func encodeUncompressedXZ(p []byte) []byte {
	le := binary.LittleEndian
	sum := func(b []byte) []byte { return le.AppendUint32(nil, crc32.ChecksumIEEE(b)) }
	flags := []byte{0, 1} // check: CRC32
	out := append([]byte("\xfd7zXZ\x00"), flags...)
	out = append(out, sum(flags)...)

	header := []byte{2, 0, 0x21, 1, 0x10, 0, 0, 0} // 12 bytes with its checksum; one filter, LZMA2, dictionary of 1 MiB
	block := append(header, sum(header)...)
	block = append(block, 1, byte((len(p)-1)>>8), byte(len(p)-1))
	block = append(append(block, p...), 0)
	unpadded := len(block) + crc32.Size
	block = append(block, make([]byte, -len(block)&3)...)
	out = append(append(out, block...), sum(p)...)

	index := binary.AppendUvarint(binary.AppendUvarint([]byte{0, 1}, uint64(unpadded)), uint64(len(p)))
	index = append(index, make([]byte, -len(index)&3)...)
	index = append(index, sum(index)...)
	out = append(out, index...)

	footer := append(le.AppendUint32(nil, uint32(len(index)/4-1)), flags...)
	return append(append(append(out, sum(footer)...), footer...), "YZ"...)
}
