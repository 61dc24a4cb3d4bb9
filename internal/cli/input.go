package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// Wherever a command reads a text, "@FILE" names a file, and "-" or "@-" stdin. Any other value is the text itself, or the name of
// a file if the flag or argument is for files. All input goes through openInput.

const stdinName = "-"

// inputPath returns the file that a flag or argument for files names, or "-". A file whose name starts with @ keeps its name.
func inputPath(value string) string {
	if _, err := os.Lstat(value); err == nil || value == "@" {
		return value
	}
	return strings.TrimPrefix(value, "@")
}

// openInput opens a file, or stdin for "-".
func (p *program) openInput(path string) (io.ReadCloser, error) {
	if path != stdinName {
		return os.Open(path)
	}
	if p.stdinTaken {
		return nil, errStdinTaken
	}
	p.stdinTaken = true
	if p.IsInteractive() {
		p.Notef("enter the text, then press Ctrl-D on an empty line")
	}
	return io.NopCloser(p.In), nil
}

var errStdinTaken = &term.UsageError{Text: "stdin is specified twice, but can be read only once", Hint: "use - for one input, and @FILE for the others"}

// readInput reads a file, or stdin for "-". Ctrl-C interrupts it.
func (p *program) readInput(path string) ([]byte, error) {
	in, err := p.openInput(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	text, err := term.ReadInterruptibly(p.interrupted, func() ([]byte, error) { return io.ReadAll(in) })
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(p.Err)
	}
	return text, err
}

// inputError turns an error of readInput into a usage error. flag is "" for an argument.
func inputError(err error, flag, path, hint string) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	u := &term.UsageError{Text: err.Error(), Hint: cmp.Or(hintOf(err), directoryHint(path), hint)}
	if flag != "" {
		u.Text = "--" + flag + ": " + u.Text
	}
	return u
}

// directoryHint suggests a YAML file inside name, for a user who gave a directory. Otherwise it returns "".
func directoryHint(name string) string {
	if all, err := filepath.Glob(filepath.Join(name, "*.yaml")); err == nil && len(all) > 0 {
		return "specify a file in it, such as " + all[0]
	}
	return ""
}

// readFlagFile returns the text of the file that a flag for files names.
func (p *program) readFlagFile(flag, value string) (string, error) {
	return p.readFlagText(flag, "@"+inputPath(value))
}

// readFlagText returns a flag's value, or the contents of a file or stdin if the value names one.
func (p *program) readFlagText(flag, value string) (string, error) {
	if value == redactedText {
		return "", &term.UsageError{Text: fmt.Sprintf("--%s: %s is a placeholder for redacted text", flag, redactedText), Hint: "pass the actual text"}
	}
	isFreeText := slices.Contains(freeTextFlags, flag)
	if value == stdinName && isFreeText {
		p.Notef("note: the value is a dash; @- reads it from stdin")
		return value, nil
	}
	if !namesInput(value) {
		p.sensitiveArgs = append(p.sensitiveArgs, value)
		return value, checkMissingAtSign(flag, value)
	}

	path := strings.TrimPrefix(value, "@")
	text, err := p.readInput(path)
	if err == nil && value == stdinName && len(text) == 0 { // an empty patch would remove the saved one
		err = errors.New("stdin is empty")
	}
	if err != nil {
		return "", inputError(err, flag, path, "pass @FILE for a file, - or @- for stdin, or the text itself")
	}
	if !isFreeText {
		text = incoming.Normalize(text)
	}
	return string(text), nil
}

func namesInput(value string) bool { return value == stdinName || strings.HasPrefix(value, "@") }

// freeTextFlags are the flags whose values may be arbitrary text. Scripts have always been able to set them to a dash.
var freeTextFlags = []string{"value", "set", "meta", "overlay-option"}

// checkMissingAtSign returns an error if value looks like a file name without its @. Flags for arbitrary values are exempt.
func checkMissingAtSign(flag, value string) error {
	if slices.Contains(freeTextFlags, flag) || !regexp.MustCompile(`^[^\s:{}]+\.(ya?ml|json)$`).MatchString(value) {
		return nil
	}
	return &term.UsageError{Text: fmt.Sprintf("--%s: %q is a file name, not its contents", flag, value), Hint: "did you mean @" + value + "?"}
}

const inputKey = "reads input"

// markInputFlags declares flags for short texts, such as tokens and keys. A value that names a file or stdin is replaced with its
// contents before the command runs.
func markInputFlags(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		must(flags.SetAnnotation(name, inputKey, nil))
		flags.Lookup(name).Usage += "; also @FILE, or - for stdin"
	}
}

// readInputFlags reads the flags of markInputFlags.
func (p *program) readInputFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if _, marked := f.Annotations[inputKey]; !marked || err != nil || !namesInput(value) {
			return
		}
		if _, missing := os.Stat(value[1:]); missing != nil && strings.HasSuffix(f.Name, "password") && value != stdinName && value != "@-" {
			return // a password may start with @
		}
		if value, err = p.readFlagText(f.Name, value); err != nil {
			return
		}
		if value = strings.TrimSpace(value); value == "" { // it must not count as a flag that was left out
			err = &term.UsageError{Text: fmt.Sprintf("--%s: %s is empty", f.Name, f.Value), Hint: "pass @FILE for a file, - for stdin, or the text itself"}
			return
		}
		err = f.Value.Set(value)
	})
	return err
}

// readSecret prompts without echo at a terminal, and reads all of stdin otherwise.
func (p *program) readSecret(ctx context.Context, flag, what string) (string, error) {
	if p.IsInteractive() {
		return p.PromptSecret(ctx, what+": ")
	}
	text, err := p.readInput(stdinName)
	secret := strings.TrimSpace(string(text))
	if err == nil && secret == "" {
		err = errors.New("stdin is empty")
	}
	if err != nil {
		return "", inputError(err, flag, stdinName, "for example: pass show hetzner | talos-manager …")
	}
	return secret, nil
}
