// Package term prints the results of commands as tables, JSON, YAML or JSONPath, and prompts the user. Results go to
// stdout; notes and prompts go to stderr. It knows no commands or flags, and never calls the manager.
package term

import (
	"fmt"
	"io"
	"time"
)

// Terminal holds the standard streams of a command, which may also be files or pipes, and the format of its results.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Now      func() time.Time
	Output   string // table, json, yaml or jsonpath
	Format   Format

	abandonedLine <-chan readResult[string] // the read of a prompt that was withdrawn
}

// Format holds the details of --output. Its kind is Terminal.Output.
type Format struct {
	Template  string   // of jsonpath
	Wide      bool     // tables show all columns, even if they do not fit
	Columns   []string // a list has only these columns
	OnlyNames bool
	NoHeaders bool
}

// Print prints v as JSON, YAML or JSONPath, or calls render for the table format.
func (tm *Terminal) Print(v any, render func(t *Table)) error {
	if tm.Output != "table" {
		return tm.PrintData(v)
	}
	t := tm.ResultTable(tm.Now())
	render(t)
	return t.Flush()
}

// ResultTable returns a table on stdout in the chosen format.
func (tm *Terminal) ResultTable(now time.Time) *Table {
	t := NewTable(tm.Out)
	t.Width, t.Now, t.Wide = tm.TableWidth(), now, tm.Format.Wide
	t.isForScripts = tm.Format.OnlyNames || len(tm.Format.Columns) > 0
	return t
}

// TableWidth returns the width that tables must fit into, or 0 if there is no limit.
func (tm *Terminal) TableWidth() int {
	if tm.Format.Wide || tm.Format.OnlyNames {
		return 0
	}
	return Width(tm.Out)
}

// Notef prints a status line to stderr. Scripts should rely on the exit code instead.
func (tm *Terminal) Notef(format string, args ...any) { fmt.Fprintf(tm.Err, format+"\n", args...) }

// NoteWrapped prints text to stderr in lines that fit a terminal.
func (tm *Terminal) NoteWrapped(text string) {
	tm.Notef("%s", WrapWords(StripControlChars(text), MaxTextWidth, SplitKeepingCommands))
}

// NoteIfEmpty prints "no WHAT" and a hint to stderr if a table has no rows.
func (tm *Terminal) NoteIfEmpty(count int, what, hint string) {
	if count > 0 || tm.Output != "table" {
		return
	}
	fmt.Fprintf(tm.Err, "no %s\n", what)
	if hint != "" {
		fmt.Fprintf(tm.Err, "hint: %s\n", hint)
	}
}

// NoteTimeZone names the time zone on stderr before log lines are printed.
func (tm *Terminal) NoteTimeZone(lineCount int) {
	if lineCount > 0 && tm.Output == "table" {
		tm.Notef("times are in %s", localZoneName(tm.Now()))
	}
}
