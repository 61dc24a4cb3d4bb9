package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Every command in the README and the manual exists and accepts the flags and arguments shown. Every feature has a page.
func TestCommandsOfTheDocsExist(t *testing.T) {
	t.Parallel()
	pages := []string{"../../README.md"}
	for _, of := range []string{"docs/*/*.md", "docs/development/how-to-add/*.md", "examples/*/*.md"} {
		some, err := filepath.Glob("../../" + of)
		if err != nil || len(some) == 0 {
			t.Fatalf("%s: %v", of, err)
		}
		pages = append(pages, some...)
	}

	n, manual := 0, ""
	for _, page := range pages {
		if page == referencePage { // it has every command, and its examples have their own test
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		manual += string(text)
		for _, line := range commandsInPage(string(text)) {
			for _, args := range findInvocations(line) {
				n++
				if err := validateCommandLine(args); err != nil {
					t.Errorf("%s: %s: %v", filepath.Base(page), line, err)
				}
			}
		}
	}

	if n < 80 {
		t.Errorf("only %d commands were found", n)
	}
	for _, c := range (&program{}).root().Commands() {
		if !c.Hidden && !strings.Contains(manual, "talos-manager "+c.Name()) && !strings.Contains(manual, "`"+c.Name()+" ") {
			t.Errorf("no page has talos-manager %s", c.Name())
		}
	}
}

// validateCommandLine checks a command's name, flags and arguments without running it.
func validateCommandLine(args []string) error {
	p := newSilentProgram()
	root := p.root()
	c, rest, err := root.Find(nounFirst(root, args))
	if err != nil {
		return err
	}
	if err := c.ParseFlags(rest); errors.Is(err, pflag.ErrHelp) {
		return nil
	} else if err != nil {
		return err
	}
	if err := checkCurrentForm(c, args); err != nil {
		return err
	}
	if left := c.Flags().Args(); c.HasSubCommands() && len(left) > 0 {
		return fmt.Errorf("there is no command %q", left[0])
	}
	return c.ValidateArgs(c.Flags().Args())
}

// checkCurrentForm rejects the hidden, former names of commands and flags.
func checkCurrentForm(c *cobra.Command, args []string) error {
	line := strings.Join(args, " ") + " "
	isRenamed := func(r fleet.Rename) bool { return r.Word == "" && strings.HasPrefix(line, r.Released+" ") }
	if isHidden(c) && c.Name() != "credential" || slices.ContainsFunc(fleet.Renames, isRenamed) {
		return errors.New("this is the former name of a command")
	}
	for _, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		name, isFlag := strings.CutPrefix(name, "--")
		if f := c.Flag(name); isFlag && f != nil && (f.Hidden || f.Name != name) {
			return fmt.Errorf("%s is the former name of a flag", arg)
		}
	}
	return nil
}

func isHidden(c *cobra.Command) bool { return c.Hidden || c.HasParent() && isHidden(c.Parent()) }

var (
	consoleBlockPattern  = regexp.MustCompile("(?ms)^```console\n(.*?)^```")
	inlineCommandPattern = regexp.MustCompile("`([^`]*talos-manager [a-z][^`]*)`")
	shellWordPattern     = regexp.MustCompile(`"[^"]*"|'[^']*'|[^\s"']+`)
)

// commandsInPage returns a page's prompt lines, including continuations, and its inline commands.
func commandsInPage(page string) (all []string) {
	for _, block := range consoleBlockPattern.FindAllStringSubmatch(page, -1) {
		for line := range strings.Lines(strings.ReplaceAll(block[1], "\\\n", " ")) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				all = append(all, strings.TrimSpace(command))
			}
		}
	}
	for _, m := range inlineCommandPattern.FindAllStringSubmatch(consoleBlockPattern.ReplaceAllString(page, ""), -1) {
		all = append(all, strings.ReplaceAll(m[1], "\n", " "))
	}
	return all
}

// findInvocations returns the arguments of each call of talos-manager in a shell line.
func findInvocations(line string) (calls [][]string) {
	var call []string
	in, first := false, true
	end := func() {
		if in {
			calls = append(calls, call)
		}
		call, in, first = nil, false, true
	}
	for _, word := range shellWordPattern.FindAllString(line, -1) {
		switch {
		case strings.HasPrefix(word, "#"):
			end()
			return calls
		case slices.Contains([]string{"|", "&", "&&", ";", ">", "<"}, word):
			end()
		case in:
			call = append(call, strings.Trim(word, `"'`))
		case first && word == "talos-manager" || word == "./cmd/talos-manager" || word == "/talos-manager": // the last is its path in the container image
			in = true
		case word != "sudo" && !strings.Contains(word, "="): // otherwise the program name is still to come
			first = false
		}
	}
	end()

	return calls
}
