// Package cli implements the command line, talos-manager NOUN VERB, with one file per noun. Commands talk to a running manager
// through package client, except serve and demo, which run one; up may start one first.
//
// Results go to stdout and everything else to stderr. -o json and -o yaml print the stable types of package client, while tables
// are for people. An error ends with a hint where possible, and the exit code reflects its kind (see exitCode). The package
// makes no decisions of its own: it leaves them to the manager.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
)

// Run runs one command and returns its exit code. If version is empty, the version from the build info is used.
func Run(version string, args []string, in io.Reader, out, err io.Writer) int {
	if len(args) == 1 && args[0] == chart.WorkerFlag {
		return chart.RunWorker(in, out)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the program at once
	p := &program{
		Terminal: term.Terminal{In: in, Out: out, Err: err, Now: time.Now},
		build:    readBuildInfo(version), args: args, interrupted: ctx.Done(),
	}
	root := p.root()
	root.SetArgs(nounFirst(root, args))
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(err)
	cmd, failure := root.ExecuteContextC(ctx)
	return p.reportError(ctx, wrapFlagError(cmd, failure))
}

// wrapFlagError turns cobra's untyped errors about missing or conflicting flags into usage errors.
func wrapFlagError(cmd *cobra.Command, err error) error {
	if err == nil || !strings.HasPrefix(err.Error(), "required flag(s)") && !strings.Contains(err.Error(), "flags in the group") {
		return err
	}
	return &term.UsageError{Text: fmt.Sprintf("%s: %v", cmd.CommandPath(), err), Hint: cmd.CommandPath() + " --help"}
}

// program holds the state of one invocation.
type program struct {
	term.Terminal

	build         buildInfo
	args          []string        // the command line as given
	interrupted   <-chan struct{} // closed by Ctrl-C
	cmd           *cobra.Command
	sensitiveArgs []string          // inline texts, which may be secret
	chosenServers map[string]string // IDs that the user chose for ambiguous names
	asker         *progress.Asker

	stdinTaken bool // by a text

	agent string // replaces client.CommandAgent; set it before newClient

	// Global flags.
	url, token, context string

	watch     *listWatch        // set during --watch
	collected *client.List[any] // set while a show command gathers the JSON of several names
}

// reportError prints err with its hints and returns the exit code.
func (p *program) reportError(ctx context.Context, err error) int {
	if err == nil {
		return 0
	}
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
		return 130 // the shell convention for SIGINT
	}
	if status, ok := errors.AsType[term.ExitStatus](err); ok { // the reason has already been printed
		return int(status)
	}
	all := unjoin(err)
	for i, e := range all {
		if slices.ContainsFunc(all[:i], func(earlier error) bool { return earlier.Error() == e.Error() && hintOf(earlier) == hintOf(e) }) {
			continue // a wrong flag fails for each of several servers
		}
		fmt.Fprintf(p.Err, "error: %s\n", strings.TrimSpace(term.StripControlChars(e.Error())))
		if hint := strings.TrimPrefix(hintOf(e)+p.suggestCommand(e), ": "); hint != "" {
			fmt.Fprintf(p.Err, "hint: %s\n", term.StripControlChars(hint))
		}
	}
	return exitCode(all[0])
}

// suggestCommand returns a hint suffix that repeats the command with the flag that resolves err, or "" if there is no such flag.
func (p *program) suggestCommand(err error) string {
	suggested := fleet.SuggestedFieldOf(err)
	if e, ok := errors.AsType[*client.Error](err); ok {
		suggested = e.Way
	}
	flag := map[string]string{"modernise": "--migrate", "nextInstall": "--next-install"}[suggested]
	if flag == "" {
		return ""
	}
	if p.cmd.Name() == "migrate" { // the patch is in the form of a pending upgrade
		flag = "--draft"
	}
	if p.cmd.Flags().Lookup(strings.TrimPrefix(flag, "--")) == nil {
		return ""
	}
	if suggested == "nextInstall" {
		return ". To save it: " + p.commandLineWith(flag)
	}
	return ": " + p.commandLineWith(flag)
}

// commandLineWith returns the current command line plus flags, quoted for a shell and with secrets hidden.
func (p *program) commandLineWith(flags ...string) string {
	words := []string{"talos-manager"}
	for _, a := range slices.Concat(p.args, flags) {
		words = append(words, term.QuoteForShell(p.redactArg(a)))
	}
	return strings.Join(words, " ")
}

// redactArg replaces possibly secret texts in arg with a placeholder, which the user fills in again.
func (p *program) redactArg(arg string) string {
	arg = strings.ToValidUTF8(arg, "�")
	for _, text := range append(p.sensitiveArgs, p.token) {
		if text != "" { // match it alone, after a flag or variable name, or within a list of them
			arg = regexp.MustCompile(`(^-\w|^|=)`+regexp.QuoteMeta(strings.ToValidUTF8(text, "�"))+`([,"]|$)`).ReplaceAllString(arg, "${1}"+redactedText+"${2}")
		}
	}
	return arg
}

// redactedText replaces a possibly secret text in a suggested command.
const redactedText = "…"

// unjoin flattens the result of errors.Join, so that each error can be printed with its own hint.
func unjoin(err error) []error {
	many, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	parts := many.Unwrap()
	if strings.Join(lists.Map(parts, error.Error), "\n") != err.Error() { // a single error with several %w
		return []error{err}
	}
	var all []error
	for _, e := range parts {
		all = append(all, unjoin(e)...)
	}
	return all
}

func hintOf(err error) string {
	if o, ok := errors.AsType[*waitTimeoutError](err); ok {
		return "follow it: " + progress.FollowCommand(progress.IDs(o.ops))
	}
	if e, ok := errors.AsType[*progress.NeedsInputError](err); ok {
		return e.Hint
	}
	return clierr.HintOf(err)
}

// exitCode maps an error to its exit code. exitCodesHelp lists the same codes.
func exitCode(err error) int {
	if _, ok := errors.AsType[*term.UsageError](err); ok {
		return 2
	}
	if _, ok := errors.AsType[*waitTimeoutError](err); ok {
		return 8
	}
	if _, ok := errors.AsType[*progress.NeedsInputError](err); ok {
		return 11
	}

	kind := client.Kind(fleet.KindOf(err))
	if e, ok := errors.AsType[*client.Error](err); ok {
		kind = e.Kind
	}
	switch kind {
	case client.Invalid:
		return 3
	case client.NotFound:
		return 4
	case client.Conflict:
		return clierr.ConflictExitCode
	case client.Refused:
		return 6
	case client.Unauthorized, client.Forbidden:
		return 7
	case client.Unavailable:
		return 8
	case client.Exhausted:
		return 9
	case client.OperationFailed:
		return 10
	}

	return 1
}

// expectArgs returns a validator for the named positional arguments. A last name that ends in "..." means one or more, and a
// name in brackets is optional.
func expectArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		required := lists.Filter(names, func(name string) bool { return !strings.HasPrefix(name, "[") })
		maxArgs := len(names)
		for _, n := range names {
			if strings.HasSuffix(n, "...") {
				maxArgs = len(args)
			}
		}
		u := &term.UsageError{Hint: cmd.UseLine() + "; see --help"}
		switch {
		case len(args) < len(required):
			u.Text = fmt.Sprintf("%s: %s is missing", cmd.CommandPath(), strings.TrimSuffix(required[len(args)], "..."))
		case len(args) > maxArgs:
			u.Text = fmt.Sprintf("%s: unexpected argument %q", cmd.CommandPath(), args[maxArgs])
		default:
			return nil
		}
		return u
	}
}
