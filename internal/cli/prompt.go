package cli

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

// isInteractive reports whether stdin is a terminal.
func (p *program) isInteractive() bool { return isTerminalFile(p.in) }

func isTerminalFile(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// prompt prints a question and reads one line from the terminal. An empty answer is an error.
func (p *program) prompt(ctx context.Context, question string) (string, error) {
	return requireAnswer(p.promptOptional(ctx, question))
}

// promptOptional is like prompt, but returns "" for Enter. Ctrl-D is still an error, so that it never accepts a default.
func (p *program) promptOptional(ctx context.Context, question string) (string, error) {
	fmt.Fprint(p.err, stripControlChars(question))
	line := p.abandonedLine // a second read would compete with it for the answer
	if p.abandonedLine = nil; line == nil {
		line = startRead(p.readLine)
	}
	select {
	case <-ctx.Done():
		p.abandonedLine = line
		fmt.Fprintln(p.err)
		return "", context.Canceled
	case r := <-line:
		return strings.TrimSpace(r.value), r.err
	}
}

func (p *program) readLine() (string, error) {
	line, err := bufio.NewReader(p.in).ReadString('\n') // a terminal passes one line at a time, so no input is lost
	switch {
	case line != "": // text typed before Ctrl-D counts as an answer
		return line, nil
	case errors.Is(err, io.EOF):
		return "", errNoAnswer
	}
	return "", err
}

// discardTypeAhead drops what was typed at a terminal before a question that nobody could expect.
func (p *program) discardTypeAhead() {
	select {
	case <-p.abandonedLine:
		p.abandonedLine = nil
	default:
	}
	_ = flushInput(int(p.in.(*os.File).Fd())) // it fails only if the terminal is gone, and then so does the read
}

var errNoAnswer = &usageError{text: "no answer, nothing was done"}

func requireAnswer(text string, err error) (string, error) {
	if text == "" && err == nil {
		return "", errNoAnswer
	}
	return text, err
}

// promptSecret reads a line from the terminal without echo. An empty answer is an error.
func (p *program) promptSecret(ctx context.Context, question string) (string, error) {
	return requireAnswer(p.promptOptionalSecret(ctx, question))
}

func (p *program) promptOptionalSecret(ctx context.Context, question string) (string, error) {
	fd := int(p.in.(*os.File).Fd())
	before, err := term.MakeRaw(fd) // before the prompt, so that fast typing is not echoed either
	if err != nil {
		return "", err
	}
	text, err := p.awaitAnswer(ctx, func() (string, error) {
		return term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{p.in, p.err}, "").ReadPassword(question)
	})
	if restoreErr := term.Restore(fd, before); restoreErr != nil {
		return "", restoreErr
	}
	if errors.Is(err, io.EOF) { // in raw mode, Ctrl-C arrives as EOF instead of a signal
		fmt.Fprintln(p.err)
		return "", exitStatus(130)
	}
	return text, err
}

// awaitAnswer calls read and returns the trimmed text. Ctrl-C interrupts it.
func (p *program) awaitAnswer(ctx context.Context, read func() (string, error)) (string, error) {
	text, err := readInterruptibly(ctx.Done(), read)
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(p.err)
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

// readInterruptibly calls read and gives up when stopped is closed.
func readInterruptibly[T any](stopped <-chan struct{}, read func() (T, error)) (T, error) {
	select {
	case <-stopped:
		var none T
		return none, context.Canceled
	case r := <-startRead(read):
		return r.value, r.err
	}
}

// confirmYes asks a yes-or-no question at a terminal. Any answer but yes is an error.
func (p *program) confirmYes(ctx context.Context, question string) error {
	answer, err := p.prompt(ctx, question+" [y/N] ")
	if err != nil {
		return err
	}
	switch strings.ToLower(answer) {
	case "y", "yes":
		return nil
	case "n", "no":
		return &usageError{text: "nothing was done"}
	}
	return &usageError{text: fmt.Sprintf("%q is not y or yes: nothing was done", answer)}
}

// confirmLoss states what will be lost and has the user type its name, which check judges. Without a terminal it requires --yes.
func (p *program) confirmLoss(ctx context.Context, confirmed bool, loss string, check func(typed string) error) error {
	switch {
	case confirmed:
		return nil
	case !p.isInteractive():
		return fleet.Errorf(fleet.Refused, "%s will be lost, and nobody is at a terminal to confirm it", loss).WithHint("add --yes if you want that")
	}
	typed, err := p.prompt(ctx, loss+" will be lost.\nType its name to continue: ")
	if err != nil {
		return err
	}
	return check(typed)
}

// confirmLossIfInteractive only prints a note without a terminal. It is for commands that scripts have always run unprompted.
func (p *program) confirmLossIfInteractive(ctx context.Context, confirmed bool, loss, name string) error {
	if !confirmed && !p.isInteractive() {
		p.notef("note: %s will be lost; --yes says that you know it", loss)
		return nil
	}
	return p.confirmLoss(ctx, confirmed, loss, func(typed string) error { return checkTypedName(typed, name) })
}

// readSecret prompts without echo at a terminal, and reads all of stdin otherwise.
func (p *program) readSecret(ctx context.Context, flag, what string) (string, error) {
	if p.isInteractive() {
		return p.promptSecret(ctx, what+": ")
	}
	text, err := p.readInput(stdinName)
	secret := strings.TrimSpace(string(text))
	if err == nil && secret == "" {
		err = errors.New("stdin is empty")
	}
	if err != nil {
		return "", inputError(err, flag, stdinName, "as in: pass show hetzner | talos-manager …")
	}
	return secret, nil
}
