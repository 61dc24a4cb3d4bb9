package rescuehost

import (
	"bufio"
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// chunkSize is how much a tool copies at once. It is small because many machines write images at the same time.
const chunkSize = 256 << 10

// chunks holds copy buffers, because scripts start many tools for a few bytes each.
var chunks = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// copyBuffered copies in chunks, and bypasses WriterTo and ReaderFrom, which use smaller ones.
func copyBuffered(w io.Writer, r io.Reader) (int64, error) {
	buf := chunks.Get().(*[chunkSize]byte)
	defer chunks.Put(buf)
	return io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{r}, buf[:])
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// recordingWriter keeps its write error, so that a tool can tell failed output from bad input.
type recordingWriter struct {
	io.Writer
	err error
}

func (w *recordingWriter) Write(p []byte) (n int, err error) {
	n, w.err = w.Writer.Write(p)
	return n, w.err
}

// sparseWriter skips blocks of zeroes instead of writing them to a device. Other files get every byte.
func sparseWriter(f *file) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		if f.node.device != nil && bytes.Count(p, []byte{0}) == len(p) {
			f.offset += int64(len(p))
			return len(p), nil
		}
		return f.Write(p)
	})
}

func (c *call) abs(name string) string { return absPath(c.dir, name) }

// cancelable returns a reader that fails once the call's context has ended.
func (c *call) cancelable(r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		return r.Read(p)
	})
}

// open opens a file for reading. "-" is stdin.
func (c *call) open(name string) (io.Reader, error) {
	if name == "-" {
		return c.cancelable(c.stdin), nil
	}
	f, err := c.host.open(c.abs(name), os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	return c.cancelable(f), nil
}

// openInput opens the only file of a filter, or stdin if there is none.
func (c *call) openInput(names []string) (io.Reader, error) {
	if len(names) > 1 {
		return nil, c.unsupported()
	}
	name := operandsOrStdin(names)[0]
	r, err := c.open(name)
	if err != nil {
		return nil, fileError(1, name, err)
	}
	return r, nil
}

func operandsOrStdin(names []string) []string {
	if len(names) == 0 {
		return []string{"-"}
	}
	return names
}

// create opens a file for writing, and creates or truncates it.
func (c *call) create(name string) (*file, error) {
	return c.host.open(c.abs(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
}

func (c *call) writeFile(name string, data []byte) error {
	f, err := c.create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(data)
	return err
}

// isProcessSubstitution reports whether name is a named pipe that the interpreter made for >(…). Such a pipe is the only
// thing outside the simulated file system that a tool opens.
func isProcessSubstitution(name string) bool {
	dir, base := filepath.Split(name)
	if filepath.Clean(dir) != filepath.Clean(os.TempDir()) || !strings.HasPrefix(base, "sh-interp-") {
		return false
	}
	info, err := os.Lstat(name)
	return err == nil && info.Mode().Type() == fs.ModeNamedPipe
}

// eachLine calls f with each line of r, without its newline, until f returns false.
func eachLine(r io.Reader, f func(line string) bool) error {
	lines := bufio.NewReader(r)
	for {
		line, err := lines.ReadString('\n')
		if line != "" && !f(strings.TrimSuffix(line, "\n")) || err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func readLines(r io.Reader) (lines []string, err error) {
	err = eachLine(r, func(line string) bool {
		lines = append(lines, line)
		return true
	})
	return lines, err
}

func (c *call) printLines(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	return c.printf("%s\n", strings.Join(lines, "\n"))
}
