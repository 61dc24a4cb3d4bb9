package rescuehost

import (
	"bytes"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
)

// runCat continues after a file that it cannot open, and fails at the end.
func runCat(c *call) error {
	if !c.argsMatch("...") {
		return c.unsupported()
	}
	status := 0
	for _, name := range operandsOrStdin(c.args) {
		r, err := c.open(name)
		if err != nil {
			status = c.printError(fileError(1, name, err))
			continue
		}
		if _, err := copyBuffered(c.stdout, r); err != nil {
			return err
		}
	}
	return exitWith(status)
}

// runTee copies its input to stdout and to process substitutions.
func runTee(c *call) error {
	writers := []io.Writer{c.stdout}
	for _, name := range c.args {
		if !isProcessSubstitution(name) {
			return c.unsupported()
		}
		pipe, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return fileError(1, name, err)
		}
		defer pipe.Close()
		writers = append(writers, pipe)
	}
	_, err := copyBuffered(io.MultiWriter(writers...), c.cancelable(c.stdin))
	return err
}

// filterLines reads all lines of stdin, passes them to f, and prints the result.
func (c *call) filterLines(f func(lines []string) []string) error {
	lines, err := readLines(c.stdin)
	if err != nil {
		return err
	}
	return c.printLines(f(lines))
}

func runTac(c *call) error {
	if !c.argsMatch("") {
		return c.unsupported()
	}
	return c.filterLines(func(lines []string) []string {
		slices.Reverse(lines)
		return lines
	})
}

func runSort(c *call) error {
	if !c.argsMatch("-u") {
		return c.unsupported()
	}
	return c.filterLines(func(lines []string) []string {
		slices.Sort(lines)
		return slices.Compact(lines)
	})
}

func runCut(c *call) error {
	if !c.argsMatch("-d * -f 1") {
		return c.unsupported()
	}
	return c.filterLines(func(lines []string) []string {
		for i, line := range lines {
			lines[i], _, _ = strings.Cut(line, c.args[1])
		}
		return lines
	})
}

// parseCountAndOpen parses the arguments of head and tail, "-n COUNT [FILE]" or "-c COUNT [FILE]", and opens the input.
func (c *call) parseCountAndOpen() (count int, in io.Reader, err error) {
	if !c.argsMatch("-n * ...") && !c.argsMatch("-c * ...") {
		return 0, nil, c.unsupported()
	}
	if count, err = strconv.Atoi(c.args[1]); err != nil || count < 1 {
		return 0, nil, c.unsupported()
	}
	in, err = c.openInput(c.args[2:])
	return count, in, err
}

// runHead stops reading as soon as it has enough, so the command before it may get SIGPIPE.
func runHead(c *call) error {
	count, in, err := c.parseCountAndOpen()
	if err != nil {
		return err
	}
	if c.args[0] == "-c" {
		_, err := copyBuffered(c.stdout, io.LimitReader(in, int64(count)))
		return err
	}

	var lines []string
	err = eachLine(in, func(line string) bool {
		lines = append(lines, line)
		return len(lines) < count
	})
	if err != nil {
		return err
	}
	return c.printLines(lines)
}

func runTail(c *call) error {
	count, in, err := c.parseCountAndOpen()
	if err != nil {
		return err
	}
	switch fromStart := strings.HasPrefix(c.args[1], "+"); {
	case c.args[0] == "-n" && fromStart:
		return c.unsupported()
	case c.args[0] == "-n":
		lines, err := readLines(in)
		if err != nil {
			return err
		}
		return c.printLines(lines[max(0, len(lines)-count):])
	case fromStart:
		_, _ = io.CopyN(io.Discard, in, int64(count-1)) // a shorter input prints nothing
		_, err := copyBuffered(c.stdout, in)
		return err
	}

	var last []byte // the input may be a whole image, so only its end is kept
	_, err = copyBuffered(writerFunc(func(p []byte) (int, error) {
		last = append(last, p[max(0, len(p)-count):]...)
		last = last[max(0, len(last)-count):]
		return len(p), nil
	}), in)
	if err != nil {
		return err
	}
	return c.printf("%s", last)
}

// runTr deletes a set of characters, keeps only the printable ones, or replaces one character with another.
func runTr(c *call) error {
	unescape := strings.NewReplacer(`\n`, "\n", `\r`, "\r").Replace
	var edit func(p []byte) []byte
	switch {
	case c.argsMatch("-cd [:print:]"):
		edit = func(p []byte) []byte { return slices.DeleteFunc(p, func(b byte) bool { return b < ' ' || b > '~' }) }
	case c.argsMatch("-d *") && !strings.ContainsAny(unescape(c.args[1]), `-[\`): // no ranges, classes or other escapes
		set := unescape(c.args[1])
		edit = func(p []byte) []byte {
			return slices.DeleteFunc(p, func(b byte) bool { return strings.IndexByte(set, b) >= 0 })
		}
	case c.argsMatch("* *") && len(unescape(c.args[0])) == 1 && len(unescape(c.args[1])) == 1:
		edit = func(p []byte) []byte {
			return bytes.ReplaceAll(p, []byte(unescape(c.args[0])), []byte(unescape(c.args[1])))
		}
	default:
		return c.unsupported()
	}

	_, err := copyBuffered(writerFunc(func(p []byte) (int, error) {
		_, err := c.stdout.Write(edit(p))
		return len(p), err
	}), c.cancelable(c.stdin))
	return err
}
