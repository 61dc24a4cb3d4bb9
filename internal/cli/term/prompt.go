package term

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// IsInteractive reports whether stdin is a terminal.
func (tm *Terminal) IsInteractive() bool { return IsTerminal(tm.In) }

// IsTerminal reports whether stream is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Prompt prints a question and reads one line from the terminal. An empty answer is an error.
func (tm *Terminal) Prompt(ctx context.Context, question string) (string, error) {
	return requireAnswer(tm.PromptOptional(ctx, question))
}

// PromptOptional is like Prompt, but returns "" for Enter. Ctrl-D is still an error, so that it never accepts a default.
func (tm *Terminal) PromptOptional(ctx context.Context, question string) (string, error) {
	fmt.Fprint(tm.Err, StripControlChars(question))
	line := tm.abandonedLine // a second read would compete with it for the answer
	if tm.abandonedLine = nil; line == nil {
		line = startRead(tm.readLine)
	}
	select {
	case <-ctx.Done():
		tm.abandonedLine = line
		fmt.Fprintln(tm.Err)
		return "", context.Canceled
	case r := <-line:
		return strings.TrimSpace(r.value), r.err
	}
}

func (tm *Terminal) readLine() (string, error) {
	line, err := bufio.NewReader(tm.In).ReadString('\n') // a terminal passes one line at a time, so no input is lost
	switch {
	case line != "": // text typed before Ctrl-D counts as an answer
		return line, nil
	case errors.Is(err, io.EOF):
		return "", ErrNoAnswer
	}
	return "", err
}

// DiscardTypeAhead drops what was typed at a terminal before a question that nobody could expect.
func (tm *Terminal) DiscardTypeAhead() {
	select {
	case <-tm.abandonedLine:
		tm.abandonedLine = nil
	default:
	}
	_ = flushInput(int(tm.In.(*os.File).Fd())) // it fails only if the terminal is gone, and then so does the read
}

// ErrNoAnswer means that the user gave no answer to a prompt.
var ErrNoAnswer = &UsageError{Text: "no answer, nothing was done"}

func requireAnswer(text string, err error) (string, error) {
	if text == "" && err == nil {
		return "", ErrNoAnswer
	}
	return text, err
}

// PromptSecret reads a line from the terminal without echo. An empty answer is an error.
func (tm *Terminal) PromptSecret(ctx context.Context, question string) (string, error) {
	return requireAnswer(tm.PromptOptionalSecret(ctx, question))
}

// PromptOptionalSecret is like PromptSecret, but returns "" for Enter.
func (tm *Terminal) PromptOptionalSecret(ctx context.Context, question string) (string, error) {
	fd := int(tm.In.(*os.File).Fd())
	before, err := term.MakeRaw(fd) // before the prompt, so that fast typing is not echoed either
	if err != nil {
		return "", err
	}
	text, err := tm.awaitAnswer(ctx, func() (string, error) {
		return term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{tm.In, tm.Err}, "").ReadPassword(question)
	})
	if restoreErr := term.Restore(fd, before); restoreErr != nil {
		return "", restoreErr
	}
	if errors.Is(err, io.EOF) { // in raw mode, Ctrl-C arrives as EOF instead of a signal
		fmt.Fprintln(tm.Err)
		return "", ExitStatus(130)
	}
	return text, err
}

// awaitAnswer calls read and returns the trimmed text. Ctrl-C interrupts it.
func (tm *Terminal) awaitAnswer(ctx context.Context, read func() (string, error)) (string, error) {
	text, err := ReadInterruptibly(ctx.Done(), read)
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(tm.Err)
	}
	return strings.TrimSpace(text), err
}

type readResult[T any] struct {
	value T
	err   error
}

// startRead calls read in a goroutine. If nobody takes the result, the goroutine ends with the program.
func startRead[T any](read func() (T, error)) <-chan readResult[T] {
	done := make(chan readResult[T], 1)
	go func() {
		v, err := read()
		done <- readResult[T]{v, err}
	}()
	return done
}

// ReadInterruptibly calls read and gives up when stopped is closed.
func ReadInterruptibly[T any](stopped <-chan struct{}, read func() (T, error)) (T, error) {
	select {
	case <-stopped:
		var none T
		return none, context.Canceled
	case r := <-startRead(read):
		return r.value, r.err
	}
}

// ConfirmYes asks a yes-or-no question at a terminal. Any answer but yes is an error.
func (tm *Terminal) ConfirmYes(ctx context.Context, question string) error {
	answer, err := tm.Prompt(ctx, question+" [y/N] ")
	if err != nil {
		return err
	}
	switch strings.ToLower(answer) {
	case "y", "yes":
		return nil
	case "n", "no":
		return &UsageError{Text: "nothing was done"}
	}
	return &UsageError{Text: fmt.Sprintf("%q is not y or yes: nothing was done", answer)}
}

// ConfirmLoss states what will be lost and has the user type its name, which check judges. Without a terminal it requires --yes.
func (tm *Terminal) ConfirmLoss(ctx context.Context, confirmed bool, loss string, check func(typed string) error) error {
	switch {
	case confirmed:
		return nil
	case !tm.IsInteractive():
		return fleet.Errorf(fleet.Refused, "%s will be lost: confirmation required, but there is no terminal", loss).WithHint("add --yes to confirm")
	}
	typed, err := tm.Prompt(ctx, loss+" will be lost.\nType its name to continue: ")
	if err != nil {
		return err
	}
	return check(typed)
}

// ConfirmLossIfInteractive only prints a note without a terminal. It is for commands that scripts have always run unprompted.
func (tm *Terminal) ConfirmLossIfInteractive(ctx context.Context, confirmed bool, loss, name string) error {
	if !confirmed && !tm.IsInteractive() {
		tm.Notef("note: %s will be lost; pass --yes to acknowledge this", loss)
		return nil
	}
	return tm.ConfirmLoss(ctx, confirmed, loss, func(typed string) error { return CheckTypedName(typed, name) })
}

// CheckTypedName returns a usage error unless the user typed name.
func CheckTypedName(typed, name string) error {
	if typed != name {
		return &UsageError{Text: fmt.Sprintf("%q is not %s: nothing was done", typed, name)}
	}
	return nil
}
