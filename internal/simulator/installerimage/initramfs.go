package installerimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"strconv"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

const (
	cpioMagic      = "070701"
	cpioHeaderSize = 110
	cpioTrailer    = "TRAILER!!!"
	xzMagic        = "\xfd7zXZ\x00"
	zstdMagic      = "\x28\xb5\x2f\xfd"
	regularFile    = 0o100000
)

func alignUp(n, to int) int { return (n + to - 1) / to * to }

func pad(b []byte, to int) []byte { return append(b, make([]byte, alignUp(len(b), to)-len(b))...) }

// encodeCPIO returns an archive in the newc format, filled up to whole blocks as by GNU cpio.
func encodeCPIO(files []file) []byte {
	var b []byte
	for i, f := range append(files, file{name: cpioTrailer}) {
		b = append(b, cpioMagic...)
		for _, field := range []int{i + 1, regularFile | 0o755, 0, 0, 1, 0, len(f.data), 0, 0, 0, 0, len(f.name) + 1, 0} {
			b = fmt.Appendf(b, "%08X", field)
		}
		b = pad(append(b, f.name+"\x00"...), 4)
		b = pad(append(b, f.data...), 4)
	}
	return pad(b, 512)
}

// unpackInitramfs returns the regular files that the kernel finds in a sequence of archives. A later file replaces an earlier
// one (linux init/initramfs.c).
func unpackInitramfs(b []byte) (map[string][]byte, error) {
	files := map[string][]byte{}
	return files, unpackArchives(b, files, true)
}

func unpackArchives(b []byte, files map[string][]byte, mayBeCompressed bool) error {
	for at := 0; at < len(b); {
		n, err := 1, error(nil)
		switch {
		case b[at] == 0:
		case b[at] == '0' && at%4 == 0:
			n, err = unpackEntry(b[at:], files)
		case mayBeCompressed:
			var plain []byte
			if plain, n, err = decompressFirst(b[at:]); err == nil {
				err = unpackArchives(plain, files, false)
			}
		default:
			err = errors.New("junk within compressed archive")
		}
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// unpackEntry reads the cpio entry at the start of b and returns its length.
func unpackEntry(b []byte, files map[string][]byte) (int, error) {
	if len(b) < cpioHeaderSize || !bytes.HasPrefix(b, []byte(cpioMagic)) {
		return 0, errors.New("no cpio magic")
	}
	field := func(i int) int {
		n, _ := strconv.ParseUint(string(b[len(cpioMagic)+8*i:][:8]), 16, 32)
		return int(n)
	}
	mode, size, nameSize := field(1), field(6), field(11)
	start := alignUp(cpioHeaderSize+nameSize, 4)
	if nameSize == 0 || start+size > len(b) {
		return 0, errors.New("junk at the end of compressed archive")
	}

	if name := string(b[cpioHeaderSize:][:nameSize-1]); mode&0o170000 == regularFile && name != cpioTrailer {
		files[cleanName(name)] = b[start:][:size]
	}
	return alignUp(start+size, 4), nil
}

// cleanName returns a path without a leading "/" or "./".
func cleanName(name string) string { return path.Clean("/" + name)[1:] }

// decompressFirst unpacks the stream at the start of b and returns its packed length. Talos' kernels read only xz and zstd.
func decompressFirst(b []byte) (plain []byte, n int, err error) {
	switch {
	case bytes.HasPrefix(b, []byte(xzMagic)):
		n = xzStreamSize(b)
		plain, err = decompressXZ(b[:n])
	case bytes.HasPrefix(b, []byte(zstdMagic)):
		n = zstdFrameSize(b)
		plain, err = decompressZstd(b[:n])
	default:
		err = errors.New("invalid magic at start of compressed archive")
	}
	return plain, n, err
}

// xzStreamSize finds the stream's footer: a checksum, the six bytes that it covers, and "YZ". Without one it returns len(b).
func xzStreamSize(b []byte) int {
	for end := 24; end <= len(b); end += 4 {
		if f := b[end-12 : end]; string(f[10:]) == "YZ" && binary.LittleEndian.Uint32(f) == crc32.ChecksumIEEE(f[4:10]) {
			return end
		}
	}
	return len(b)
}

// zstdFrameSize follows the block headers (RFC 8878, 3.1.1.2). For a broken frame it returns len(b).
func zstdFrameSize(b []byte) int {
	var h zstd.Header
	if h.Decode(b) != nil {
		return len(b)
	}
	n := h.HeaderSize
	for last := false; !last && n+3 <= len(b); {
		header := int(b[n]) | int(b[n+1])<<8 | int(b[n+2])<<16
		size := header >> 3
		if isRun := header>>1&3 == 1; isRun {
			size = 1
		}
		n, last = n+3+size, header&1 == 1
	}
	if h.HasCheckSum {
		n += 4
	}
	return min(n, len(b))
}

func compressZstd(plain []byte) ([]byte, error) {
	var b bytes.Buffer
	z, err := zstd.NewWriter(&b, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<15), zstd.WithLowerEncoderMem(true))
	if err == nil {
		err = writeAndClose(z, plain)
	}
	return b.Bytes(), err
}

func compressXZ(plain []byte) ([]byte, error) {
	var b bytes.Buffer
	z, err := xz.WriterConfig{DictCap: 1 << 16, CheckSum: xz.CRC32}.NewWriter(&b)
	if err == nil {
		err = writeAndClose(z, plain)
	}
	return b.Bytes(), err
}

func writeAndClose(w io.WriteCloser, p []byte) error {
	_, err := w.Write(p)
	return errors.Join(err, w.Close())
}

func decompressZstd(b []byte) ([]byte, error) {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	return z.DecodeAll(b, nil)
}

func decompressXZ(b []byte) ([]byte, error) {
	z, err := xz.ReaderConfig{DictCap: 1 << 16}.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(z)
}
