package cli

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func dialLoopbackOnly(ctx context.Context, network, address string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(address); host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func TestMain(m *testing.M) {
	testHookDial = dialLoopbackOnly
	testscript.Main(m, map[string]func(){
		"talos-manager": func() {
			if dir := os.Getenv("KEPT_DIR"); dir != "" {
				runWorker(dir)
			}
			os.Exit(Run("v0.9.0", os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
		},
	})
}

// The scripts run the program as a user would, each against its own manager.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata", RequireExplicitExec: true, Setup: setup, Cmds: commands(),
		UpdateScripts: os.Getenv("UPDATE_SCRIPTS") != "",
	})
}

func TestEveryCommandExplainsItself(t *testing.T) {
	p := newSilentProgram()
	n := 0
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			visit(sub)
		}
		if c.HasSubCommands() || c.Name() == "help" || c.Name() == "completion" {
			return
		}
		n++
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: what it does in short: %q", c.CommandPath(), c.Short)
		}
		if !isHidden(c) && !strings.Contains(c.Example, c.CommandPath()) { // examples never show former names
			t.Errorf("%s: no example of it", c.CommandPath())
		}
		if c.Args == nil {
			t.Errorf("%s: it takes anything", c.CommandPath())
		}
		if c.LocalNonPersistentFlags().Lookup("url") != nil {
			t.Errorf("%s: its flag --url hides the one that says which manager it is for", c.CommandPath())
		}
	}
	visit(p.root())

	if n < 45 {
		t.Errorf("only %d commands", n)
	}
}

// Shells complete the names of records and the values of enums.
func TestNamesAndEnumValuesAreCompleted(t *testing.T) {
	flags := strings.Fields("account architecture cluster config disk-policy kind layer location output problem provider publish role schematic server sort state subject talos-version vswitch")
	arguments := strings.Fields("ACCOUNT CLUSTER CONFIG LAYER OPERATION RECIPE RULE SCHEMATIC SERVER TOKEN")
	p := newSilentProgram()
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			visit(sub)
		}
		c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
			_, known := c.GetFlagCompletionFunc(f.Name)
			_, file := f.Annotations[cobra.BashCompFilenameExt]
			_, folder := f.Annotations[cobra.BashCompSubdirsInDir]
			if slices.Contains(flags, f.Name) && !f.Hidden && !known && !file && !folder && c.Name() != "render" { // render takes names that do not exist yet
				t.Errorf("%s --%s is not completed", c.CommandPath(), f.Name)
			}
		})
		for _, word := range strings.Fields(c.Use)[1:] {
			if slices.Contains(arguments, strings.Trim(word, "[].")) && c.ValidArgsFunction == nil && c.ValidArgs == nil {
				t.Errorf("%s %s is not completed", c.CommandPath(), word)
			}
		}
	}
	visit(p.root())
}

func TestEveryKindHasItsExitCode(t *testing.T) {
	for _, c := range []struct {
		why  string
		err  error
		want int
	}{
		{"wrong usage", &term.UsageError{Text: "x"}, 2},
		{"the manager says it is invalid", &client.Error{Kind: client.Invalid}, 3},
		{"we say it is invalid", fleet.Errorf(fleet.Invalid, "x"), 3},
		{"not found", &client.Error{Kind: client.NotFound}, 4},
		{"conflict", &client.Error{Kind: client.Conflict}, 5},
		{"refused", fleet.Errorf(fleet.Refused, "x"), 6},
		{"not logged in", &client.Error{Kind: client.Unauthorized}, 7},
		{"not allowed", &client.Error{Kind: client.Forbidden}, 7},
		{"does not answer", &client.Error{Kind: client.Unavailable}, 8},
		{"budget used up", &client.Error{Kind: client.Exhausted}, 9},
		{"it continues after --timeout", &waitTimeoutError{}, 8},
		{"an operation failed", &client.Error{Kind: client.OperationFailed}, 10},
		{"an operation waits for a person", &progress.NeedsInputError{}, 11},
		{"a bug", os.ErrInvalid, 1},
	} {
		if got := exitCode(c.err); got != c.want {
			t.Errorf("%s: %d, want %d", c.why, got, c.want)
		}
	}
}

// A rejection may name the request field that would make it succeed. The command must have a flag for that field.
func TestCommandsHaveTheFlagsThatErrorsSuggest(t *testing.T) {
	p := newSilentProgram()
	root := p.root()
	for flag, commands := range map[string]string{
		"next-install": "cluster update,config update,layer revert,layer publish,patch add,patch update,patch move,patch on,patch off,patch remove,recipe apply,server edit,variable set,variable unset",
		"modernise":    "config create,config update,config render,patch add,patch update,server assign",
	} {
		for command := range strings.SplitSeq(commands, ",") {
			c, rest, err := root.Find(strings.Fields(command))
			if err != nil || len(rest) > 0 || c.Flags().Lookup(flag) == nil {
				t.Errorf("%s has no --%s: %v", command, flag, err)
			}
		}
	}
}

func TestDurationsAreShort(t *testing.T) {
	for want, d := range map[string]time.Duration{
		"0s": -time.Second, "59s": 59 * time.Second, "119s": 119 * time.Second, "2m": 2 * time.Minute, "3m7s": 187 * time.Second,
		"2m30s": 150 * time.Second, "5m10s": 310 * time.Second,
		"42m": 42*time.Minute + 3*time.Second, "179m": 179 * time.Minute, "3h": 3 * time.Hour, "47h": 47 * time.Hour, "3d": 80 * time.Hour,
	} {
		if got := term.FormatDuration(d); got != want {
			t.Errorf("%s: %s, want %s", d, got, want)
		}
	}
}

func TestSizesUseDecimalUnits(t *testing.T) {
	for want, n := range map[string]int64{"0 B": 0, "999 B": 999, "1 kB": 1000, "512 GB": 512e9, "1.9 TB": 1.92e12, "67.3 GB": 67.3e9} {
		if got := fleet.FormatBytes(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

func TestACredentialOfTheEnvironmentFitsItsProvider(t *testing.T) {
	env := map[string]string{"HCLOUD_TOKEN": "t", "HETZNER_WEBSERVICE_USER": "u", "HETZNER_WEBSERVICE_PASSWORD": "p"}
	for _, c := range []struct {
		why      string
		in, want client.NewAccount
	}{
		{"a Cloud account is the default", client.NewAccount{}, client.NewAccount{Provider: "hetzner_cloud", Token: "t"}},
		{"a user means Robot", client.NewAccount{User: "me"}, client.NewAccount{Provider: "hetzner_robot", User: "me", Password: "p"}},
		{"the provider decides", client.NewAccount{Provider: "hetzner_robot"}, client.NewAccount{Provider: "hetzner_robot", User: "u", Password: "p"}},
		{"flags win", client.NewAccount{Token: "mine"}, client.NewAccount{Provider: "hetzner_cloud", Token: "mine"}},
	} {
		got := c.in
		if creds.FillFromEnv(&got, func(name string) string { return env[name] }); got != c.want {
			t.Errorf("%s: %+v", c.why, got)
		}
	}
}

func TestControlCharactersDoNotReachTheTerminal(t *testing.T) {
	for in, want := range map[string]string{"a\x1b[2Jb": "a?[2Jb", "a\tb\nc": "a b\nc", "\u009bx": "?x", "é–世": "é–世"} {
		if got := term.StripControlChars(in); got != want {
			t.Errorf("%q: %q", in, got)
		}
	}
}

// A suggested command may stay in a log for a long time. If it is pasted, the program asks for the hidden parts.
func TestHintsRepeatNoSecrets(t *testing.T) {
	p := &program{sensitiveArgs: []string{"opensesame", "{a: b}", "\xe4bc"}, token: "tm_1"}
	for arg, want := range map[string]string{
		"opensesame": "…", "passphrase=opensesame": "passphrase=…", "-p{a: b}": "-p…", "--patch={a: b}": "--patch=…", "--token=tm_1": "--token=…", "\xe4bc": "…",
		"cluster/opensesame": "cluster/opensesame",
	} {
		if got := p.redactArg(arg); got != want {
			t.Errorf("%q is shown as %q, want %q", arg, got, want)
		}
	}
	if _, err := p.readFlagText("value", "…"); exitCode(err) != 2 {
		t.Errorf("it is taken for a value: %v", err)
	}
}

func newSilentProgram() *program {
	return &program{Terminal: term.Terminal{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}}
}
