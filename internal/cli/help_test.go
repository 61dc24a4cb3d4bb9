package cli

import (
	"bytes"
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// stdoutOf runs a command that needs no manager.
func stdoutOf(t *testing.T, args ...string) string {
	t.Helper()
	var out, stderr bytes.Buffer
	if code := Run("", args, strings.NewReader(""), &out, &stderr); code != 0 {
		t.Fatalf("%v: exit code %d: %s", args, code, &stderr)
	}
	return out.String()
}

func TestEveryHelpFitsATerminalAndNamesPagesThatExist(t *testing.T) {
	t.Parallel()
	pagePattern := regexp.MustCompile(`docs/[\w/-]+\.md`)
	for _, c := range allCommands((&program{}).root()) {
		var help strings.Builder
		writeHelp(&help, c, 80)
		for line := range strings.SplitSeq(help.String(), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s: too long: %s", c.CommandPath(), line)
			}
		}
		for _, page := range pagePattern.FindAllString(help.String(), -1) {
			if _, err := os.Stat("../../" + page); err != nil {
				t.Errorf("%s: %v", c.CommandPath(), err)
			}
		}
	}
}

// The examples are checked as the help prints them, with their line breaks.
func TestExamplesHaveValidCommandsAndFlags(t *testing.T) {
	t.Parallel()
	substitutionPattern, n := regexp.MustCompile(`\$\([^)]*\)`), 0
	for _, c := range allCommands((&program{}).root()) {
		if isHidden(c) {
			continue
		}
		for line := range strings.Lines(strings.ReplaceAll(wrapExamples(c.Example, 80), "\\\n", " ")) {
			if strings.Contains(line, "…") || strings.Contains(line, "...") {
				t.Errorf("%s: an example cannot be typed: %s", c.CommandPath(), line)
			}
			line = substitutionPattern.ReplaceAllString(strings.ReplaceAll(line, ">>", ">"), "WORD")
			for _, args := range findInvocations(line) {
				n++
				if err := validateCommandLine(args); err != nil {
					t.Errorf("%s: %s: %v", c.CommandPath(), line, err)
				}
			}
		}
	}
	if n < 200 {
		t.Errorf("only %d examples were found", n)
	}
}

func TestALongExampleIsContinuedOutsideOfQuotes(t *testing.T) {
	t.Parallel()
	got := wrapExamples(`  talos-manager cluster policy prod --window 'Sat 02:00-06:00' --approve`, 50)
	if want := "  talos-manager cluster policy prod \\\n    --window 'Sat 02:00-06:00' --approve"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTextInBackquotesIsNoFlagType(t *testing.T) {
	t.Parallel()
	if help := stdoutOf(t, "serve", "--help"); !strings.Contains(help, "--mirror-logins string ") {
		t.Error(help)
	}
}

func TestUsualWordsWorkAndAreListedAndCompleted(t *testing.T) {
	t.Parallel()
	for usual, own := range map[string]string{
		"token revoke": "token delete", "encryption-key": "seal-key", "patch-set": "config",
	} {
		words := strings.Fields(usual)
		parent, word := words[:len(words)-1], words[len(words)-1]
		if c, rest, err := (&program{}).root().Find(words); err != nil || len(rest) > 0 || c.CommandPath() != "talos-manager "+own {
			t.Errorf("%s is %s, %v", usual, c.CommandPath(), err)
		}
		if help := stdoutOf(t, "help", cmp.Or(strings.Join(parent, " "), "all")); !strings.Contains(help, word+")") {
			t.Errorf("%s is not listed:\n%s", usual, help)
		}
		if completions := stdoutOf(t, slices.Concat([]string{"__complete"}, parent, []string{word[:2]})...); !strings.Contains(completions, word+"\t") {
			t.Errorf("%s is not completed:\n%s", usual, completions)
		}
	}
	if completions := stdoutOf(t, "__complete", "notifier", "a"); !strings.HasPrefix(completions, "add\t") {
		t.Errorf("after an alias:\n%s", completions)
	}
}
