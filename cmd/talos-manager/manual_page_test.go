package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

const manualDir = "../../docs"

// pageCommand is a line of a console block that begins with "$ ", with its continuation lines and here-documents.
type pageCommand struct {
	page     string
	line     int
	text     string
	exitCode int    // 0, unless a comment says "exit code N"
	skipped  string // the reason in the marker above its block
}

func (c pageCommand) String() string { return fmt.Sprintf("docs/%s:%d\n$ %s", c.page, c.line, c.text) }

var (
	markerPattern   = regexp.MustCompile(`^<!-- not in the demo: (\S.*) -->$`)
	exitCodePattern = regexp.MustCompile(`(?m)\s#.*\bexit code (\d+)`)
)

// readPage returns the commands of a page in docs/, such as "guides/nodes.md", including those of marked blocks.
func readPage(t *testing.T, page string) []pageCommand {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(manualDir, page))
	if err != nil {
		t.Fatal(err)
	}
	commands, err := parsePage(page, string(text))
	if err != nil {
		t.Fatalf("docs/%s:%v", page, err)
	}
	return commands
}

// parsePage returns errors that begin with a line number.
func parsePage(page, text string) ([]pageCommand, error) {
	var commands []pageCommand
	lines, reason := append(strings.Split(text, "\n"), ""), ""
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		language, isFence := strings.CutPrefix(line, "```")
		switch {
		case reason != "" && line != "```console":
			return nil, fmt.Errorf("%d: a marker must be directly above a console block", i)
		case line == "```sh", line == "```bash", line == "```shell":
			return nil, fmt.Errorf("%d: write commands in a console block, so that they are tested", i+1)
		case isFence:
			block := readBlock(lines[i:])
			if language == "console" {
				found, err := parseBlock(block, pageCommand{page: page, line: i + 2, skipped: reason})
				if err != nil {
					return nil, err
				}
				commands = append(commands, found...)
			}
			i, reason = i+len(block)+1, ""
		case strings.HasPrefix(line, "<!--") && strings.Contains(line, "demo"):
			m := markerPattern.FindStringSubmatch(line)
			if m == nil {
				return nil, fmt.Errorf("%d: a marker needs a reason: <!-- not in the demo: REASON -->", i+1)
			}
			reason = m[1]
		}
	}
	return commands, nil
}

// readBlock returns the lines between the fence in lines[0] and the next one, without the indentation of the fence.
func readBlock(lines []string) (block []string) {
	indent, _, _ := strings.Cut(lines[0], "```")
	for _, line := range lines[1:] {
		if strings.TrimSpace(line) == "```" {
			break
		}
		block = append(block, strings.TrimPrefix(line, indent))
	}
	return block
}

// parseBlock returns the commands of a console block. start has the fields that they share, and the block's first line.
func parseBlock(block []string, start pageCommand) (commands []pageCommand, err error) {
	for i := 0; i < len(block); i++ {
		c, isCommand := start, false
		if c.text, isCommand = strings.CutPrefix(block[i], "$ "); !isCommand {
			continue // output
		}
		c.line += i

		err := checkSyntax(c.text)
		for isIncomplete(err) && i+1 < len(block) {
			i++
			c.text += "\n" + block[i]
			err = checkSyntax(c.text)
		}
		if err != nil {
			return nil, fmt.Errorf("%d: %w", c.line, err)
		}

		if m := exitCodePattern.FindStringSubmatch(c.text); m != nil {
			c.exitCode, _ = strconv.Atoi(m[1])
		}
		commands = append(commands, c)
	}
	return commands, nil
}

var errContinued = errors.New(`the last line ends with \`)

func checkSyntax(command string) error {
	if strings.HasSuffix(command, `\`) {
		return errContinued
	}
	_, err := syntax.NewParser().Parse(strings.NewReader(command+"\n"), "")
	return err
}

func isIncomplete(err error) bool {
	// The parser does not count a here-document with a quoted delimiter as incomplete.
	return errors.Is(err, errContinued) || syntax.IsIncomplete(err) || err != nil && strings.Contains(err.Error(), "unclosed here-document")
}

func TestCommandsAreReadFromAPage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why, page string
		want      []pageCommand
		problem   string
	}{
		{why: "output is no command", page: "~console\n$ a\nit's out\n$ b  # exit code 6\n~", want: []pageCommand{{line: 2, text: "a"}, {line: 4, text: "b  # exit code 6", exitCode: 6}}},
		{why: "a here-document", page: "~console\n$ cat <<'EOF'\n$ a\n\nEOF\nout\n~", want: []pageCommand{{line: 2, text: "cat <<'EOF'\n$ a\n\nEOF"}}},
		{why: "continuation lines", page: "~console\n$ a \\\n  'b\nc' |\n  d\nout\n~", want: []pageCommand{{line: 2, text: "a \\\n  'b\nc' |\n  d"}}},
		{why: "a block in a list", page: "1. x\n   ~console\n   $ a\n   ~", want: []pageCommand{{line: 3, text: "a"}}},
		{why: "another language", page: "~yaml\n$ a\n~"},
		{why: "a marker covers one block", page: "<!-- not in the demo: S3 -->\n~console\n$ a\n~\n~console\n$ b\n~", want: []pageCommand{{line: 3, text: "a", skipped: "S3"}, {line: 6, text: "b"}}},
		{why: "a marker without a reason", page: "<!-- not in the demo: -->\n~console\n~", problem: "1: a marker needs a reason"},
		{why: "a marker without a block", page: "<!-- not in the demo: S3 -->\n\n~console\n~", problem: "1: a marker must be directly above"},
		{why: "a block that would not be run", page: "~sh\na\n~", problem: "1: write commands in a console block"},
		{why: "an open quote", page: "~console\n$ a 'b\n~", problem: "2: "},
	} {
		got, err := parsePage("", strings.ReplaceAll(c.page, "~", "```"))
		if !reflect.DeepEqual(got, c.want) || (err != nil) != (c.problem != "") || err != nil && !strings.HasPrefix(err.Error(), c.problem) {
			t.Errorf("%s: %#v, %v", c.why, got, err)
		}
	}
}
