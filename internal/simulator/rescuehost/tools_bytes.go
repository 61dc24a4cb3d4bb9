package rescuehost

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// runZstd compresses or decompresses stdin.
func runZstd(c *call) error {
	flags := newFlags()
	decompress := flags.BoolP("decompress", "d", false, "")
	output := flags.StringP("output", "o", "", "")
	sparse := flags.Bool("sparse", false, "")
	version := flags.BoolP("version", "V", false, "")
	// These describe what it always does.
	flags.BoolP("stdout", "c", false, "")
	flags.BoolP("quiet", "q", false, "")
	flags.BoolP("force", "f", false, "")
	flags.Bool("check", false, "")
	flags.Bool("no-asyncio", false, "")
	flags.Int("fast", 1, "")
	if flags.Parse(c.args) != nil || flags.NArg() > 0 || *output != "" && !*decompress {
		return c.unsupported()
	}
	if *version {
		return c.printf("*** Zstandard CLI (64-bit) v1.5.4, by Yann Collet ***\n")
	}
	if !*decompress {
		return c.compressZstd()
	}

	w := c.stdout
	if *output != "" {
		f, err := c.create(*output)
		if err != nil {
			return fileError(1, *output, err)
		}
		defer f.Close()
		if w = f; *sparse {
			w = sparseWriter(f)
		}
	}
	r, err := zstd.NewReader(c.cancelable(c.stdin), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return err
	}
	defer r.Close()
	return copyDecompressed(w, r)
}

func (c *call) compressZstd() error {
	w, err := zstd.NewWriter(c.stdout, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(chunkSize))
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, c.cancelable(c.stdin)); err != nil {
		return err
	}
	return w.Close()
}

func runXz(c *call) error {
	if !c.argsMatch("-dqc") {
		return c.unsupported()
	}
	r, err := xz.NewReader(c.cancelable(c.stdin))
	if err != nil {
		return decompressError(err)
	}
	return copyDecompressed(c.stdout, r)
}

func runGzip(c *call) error {
	if !c.argsMatch("-dqc") {
		return c.unsupported()
	}
	r, err := gzip.NewReader(c.cancelable(c.stdin))
	if err != nil {
		return decompressError(err)
	}
	return copyDecompressed(c.stdout, r)
}

// copyDecompressed reports errors with zstd's messages, which write-image.sh uses to distinguish a failing disk from a bad image.
func copyDecompressed(w io.Writer, r io.Reader) error {
	out := &recordingWriter{Writer: w}
	_, err := copyBuffered(out, r)
	switch {
	case err == nil || isBrokenPipe(out.err):
		return err
	case out.err != nil:
		return failf(70, "error 70 : Write error : cannot write block : %s", strerror(out.err))
	}
	return decompressError(err)
}

func decompressError(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return failf(1, `/*stdin*\: Read error (39) : premature end`)
	}
	return failf(1, `/*stdin*\: unsupported format or corrupted data: %v`, err)
}

func runSha256sum(c *call) error {
	if !c.argsMatch("...") {
		return c.unsupported()
	}
	in, err := c.openInput(c.args)
	if err != nil {
		return err
	}
	hash := sha256.New()
	if _, err := copyBuffered(hash, in); err != nil {
		return err
	}
	return c.printf("%x  %s\n", hash.Sum(nil), operandsOrStdin(c.args)[0])
}

// runCksum prints the POSIX checksum of stdin: a CRC-32 of the bytes and of their number. Unlike hash/crc32, it takes the
// most significant bit first.
func runCksum(c *call) error {
	if !c.argsMatch("") {
		return c.unsupported()
	}
	var table [256]uint32
	for i := range table {
		crc := uint32(i) << 24
		for range 8 {
			crc = crc<<1 ^ crc>>31*0x04c11db7
		}
		table[i] = crc
	}

	var sum uint32
	add := writerFunc(func(p []byte) (int, error) {
		crc := sum
		for _, b := range p {
			crc = crc<<8 ^ table[byte(crc>>24)^b]
		}
		sum = crc
		return len(p), nil
	})
	size, err := copyBuffered(add, c.cancelable(c.stdin))
	if err != nil {
		return err
	}
	for n := size; n > 0; n >>= 8 {
		_, _ = add([]byte{byte(n)})
	}
	return c.printf("%d %d\n", ^sum, size)
}

// runCmp silently compares stdin with a file.
func runCmp(c *call) error {
	if !c.argsMatch("-s - *") {
		return c.unsupported()
	}
	want, err := c.host.fs.readFile(c.abs(c.args[2]))
	if err != nil {
		return exitWith(2)
	}
	got, err := io.ReadAll(io.LimitReader(c.stdin, int64(len(want))+1))
	if err != nil {
		return exitWith(2)
	}
	if !bytes.Equal(got, want) {
		return exitWith(1)
	}
	return nil
}

func runBase64(c *call) error {
	if !c.argsMatch("-w 0") {
		return c.unsupported()
	}
	data, err := io.ReadAll(c.stdin)
	if err != nil {
		return err
	}
	return c.printf("%s", base64.StdEncoding.EncodeToString(data))
}

// runOd prints bytes in hexadecimal or decimal, without addresses.
func runOd(c *call) error {
	flags := newFlags()
	radix := flags.StringP("address-radix", "A", "o", "")
	format := flags.StringP("format", "t", "", "")
	skip := flags.Int64P("skip-bytes", "j", 0, "")
	limit := flags.Int64P("read-bytes", "N", 1<<62, "")
	width := flags.IntP("width", "w", 16, "")
	duplicates := flags.BoolP("output-duplicates", "v", false, "")
	err := flags.Parse(c.args)
	cell := map[string]string{"x1": " %02x", "u1": " %3d"}[*format]
	// Without -v, the real od would fold equal lines.
	if err != nil || *radix != "n" || cell == "" || *width < 1 || !*duplicates && *limit > int64(*width) {
		return c.unsupported()
	}

	in, err := c.openInput(flags.Args())
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, in, *skip) // a shorter input prints nothing
	data, err := io.ReadAll(io.LimitReader(in, *limit))
	if err != nil {
		return err
	}
	var text []byte
	for line := range slices.Chunk(data, *width) {
		for _, b := range line {
			text = fmt.Appendf(text, cell, b)
		}
		text = append(text, '\n')
	}
	return c.printf("%s", text)
}
