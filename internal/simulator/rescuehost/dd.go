package rescuehost

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// progressInterval is how many bytes dd copies between two lines of progress.
const progressInterval = 8 << 20

// ddFlags are the known values of the operands that take a list. Nothing is cached here, so fsync and direct change
// nothing, and every block is read in full.
var ddFlags = map[string][]string{
	"conv":   {"fsync", "nocreat", "notrunc", "sparse"},
	"iflag":  {"count_bytes", "direct", "fullblock"},
	"oflag":  {"direct"},
	"status": {"none", "progress"},
}

// dd is one run of GNU dd.
type dd struct {
	*call
	input, output                string // file names; "" means stdin or stdout
	blockSize, count, skip, seek int64  // count is -1 without a limit
	flags                        []string

	startedAt        time.Time
	copied, reported int64
}

func runDd(c *call) error {
	d := &dd{call: c, blockSize: 512, count: -1, startedAt: time.Now()}
	if !d.parseOperands() {
		return c.unsupported()
	}
	r, err := d.openSource()
	if err != nil {
		return failf(1, "failed to open '%s': %s", d.input, strerror(err))
	}
	w := c.stdout
	if d.output != "" {
		f, err := d.openTarget()
		if err != nil {
			return failf(1, "failed to open '%s': %s", d.output, strerror(err))
		}
		defer f.Close()
		if w = f; d.hasFlag("sparse") {
			w = sparseWriter(f)
		}
	}

	err = d.copy(w, r)
	if isBrokenPipe(err) {
		return err
	}
	return d.printSummary(err)
}

func (d *dd) hasFlag(flag string) bool { return slices.Contains(d.flags, flag) }

// parseOperands reports whether all operands are supported.
func (d *dd) parseOperands() bool {
	files := map[string]*string{"if": &d.input, "of": &d.output}
	numbers := map[string]*int64{"bs": &d.blockSize, "count": &d.count, "skip": &d.skip, "seek": &d.seek}
	for _, arg := range d.args {
		switch name, value, _ := strings.Cut(arg, "="); {
		case files[name] != nil:
			*files[name] = value
		case numbers[name] != nil:
			n, err := parseSize(value)
			if err != nil || n < 0 {
				return false
			}
			*numbers[name] = n
		default:
			for flag := range strings.SplitSeq(value, ",") {
				if !slices.Contains(ddFlags[name], flag) {
					return false
				}
				d.flags = append(d.flags, flag)
			}
		}
	}
	// On a pipe, the real dd would count short reads as blocks.
	return d.blockSize > 0 && (d.input != "" || d.count < 0 && d.skip == 0) && (d.output != "" || d.seek == 0)
}

// parseSize parses a number with an optional suffix k or M.
func parseSize(s string) (int64, error) {
	unit := int64(1)
	if digits, ok := strings.CutSuffix(s, "k"); ok {
		s, unit = digits, 1<<10
	} else if digits, ok := strings.CutSuffix(s, "M"); ok {
		s, unit = digits, 1<<20
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n * unit, err
}

func (d *dd) openSource() (io.Reader, error) {
	if d.input == "" {
		return d.stdin, nil
	}
	f, err := d.host.open(d.abs(d.input), os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	f.offset = d.skip * d.blockSize

	switch {
	case d.count < 0:
		return f, nil
	case d.hasFlag("count_bytes"):
		return io.LimitReader(f, d.count), nil
	}
	return io.LimitReader(f, d.count*d.blockSize), nil
}

func (d *dd) openTarget() (*file, error) {
	flag := os.O_WRONLY
	if !d.hasFlag("nocreat") {
		flag |= os.O_CREATE
	}
	if !d.hasFlag("notrunc") && d.seek == 0 {
		flag |= os.O_TRUNC
	}
	f, err := d.host.open(d.abs(d.output), flag)
	if err == nil {
		f.offset = d.seek * d.blockSize
	}
	return f, err
}

func (d *dd) copy(w io.Writer, r io.Reader) error {
	buf := chunks.Get().(*[chunkSize]byte)
	defer chunks.Put(buf)
	r = d.cancelable(r)
	for {
		n, readErr := io.ReadFull(r, buf[:])
		n, err := w.Write(buf[:n])
		d.copied += int64(n)
		switch {
		case isBrokenPipe(err):
			return err
		case err != nil:
			return failf(1, "error writing '%s': %s", cmp.Or(d.output, "standard output"), strerror(err))
		case readErr == io.EOF || readErr == io.ErrUnexpectedEOF:
			return nil
		case readErr != nil:
			return failf(1, "error reading '%s': %s", cmp.Or(d.input, "standard input"), strerror(readErr))
		}

		if d.hasFlag("progress") && d.copied-d.reported >= progressInterval {
			d.reported = d.copied
			fmt.Fprintf(d.stderr, "\r%s", d.progressLine())
		}
	}
}

func (d *dd) progressLine() string {
	return fmt.Sprintf("%d bytes copied, %.3f s", d.copied, d.host.worldTimeSince(d.startedAt).Seconds())
}

// printSummary prints the error of the copy, if any, and then the totals. It returns dd's exit status as an error.
func (d *dd) printSummary(err error) error {
	if d.reported > 0 {
		fmt.Fprintln(d.stderr)
	}
	status := 0
	if err != nil {
		status = d.printError(err)
	}
	if !d.hasFlag("none") {
		records := fmt.Sprintf("%d+%d records", d.copied/d.blockSize, min(1, d.copied%d.blockSize))
		fmt.Fprintf(d.stderr, "%s in\n%s out\n%s\n", records, records, d.progressLine())
	}
	return exitWith(status)
}
