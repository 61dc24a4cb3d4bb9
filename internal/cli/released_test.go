package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Scripts of users call commands by what earlier releases named them. Each release adds its list to testdata/released:
// RELEASED=FILE writes today's.
func TestReleasedCommandsAndFlagsStay(t *testing.T) {
	root := newSilentProgram().root()
	today := surface(root)
	if file := os.Getenv("RELEASED"); file != "" {
		if err := os.WriteFile(file, []byte(strings.Join(today, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	files, err := filepath.Glob("testdata/released/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		released := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(released) < 400 {
			t.Errorf("%s has only %d lines", file, len(released))
		}
		for _, line := range released {
			if !stillParses(root, line) {
				t.Errorf("%s had %q: it is gone, or takes something else", filepath.Base(file), line)
			}
		}
	}
}

// stillParses reports whether a line of a released surface has the same meaning today, under any name.
func stillParses(root *cobra.Command, line string) bool {
	line, name, isAlias := strings.Cut(line, " = ")
	line, flag, isFlag := strings.Cut(line, " --")
	path := strings.Fields(line)[1:]
	cmd, rest, err := root.Find(path)
	switch {
	case err != nil || len(rest) > 0:
		return false
	case isAlias:
		return cmd.Name() == name || cmd.HasAlias(name)
	case isFlag:
		name, takes, _ := strings.Cut(flag, " ")
		f := cmd.Flag(name)
		return f != nil && (takes == f.Value.Type() || takes == f.Value.Type()+" "+f.Shorthand)
	}
	return true
}

// surface lists every command with its other names, and every flag with what it takes.
func surface(c *cobra.Command) []string {
	out := []string{c.CommandPath()}
	for _, alias := range c.Aliases {
		out = append(out, c.Parent().CommandPath()+" "+alias+" = "+c.Name())
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		out = append(out, strings.TrimRight(fmt.Sprintf("%s --%s %s %s", c.CommandPath(), f.Name, f.Value.Type(), f.Shorthand), " "))
	})
	for _, sub := range c.Commands() {
		out = append(out, surface(sub)...)
	}
	return out
}
