package cli

import (
	"bytes"
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// hintFollower runs the commands that the program suggests, in one simulated world for all hints. A table (testdata/hints/*.txt)
// has one paragraph per hint, whose lines begin with:
//
//	$ a command that must succeed; a trailing "< FILE" is its stdin
//	! a command that must fail and print a hint
//	> a command from the last output, run as printed; "*" matches an ID. Placeholders are filled in after " ; ": NAME=prod
//	? the same, for a command that lists problems and therefore fails
//	" other text that the last output must contain
//	= the failed command is run again and must succeed
//	+ an environment variable, until the end of the paragraph: NAME=value
//	@ an action of a step in the last shown operation, like the script command journal: ask, fail, log, succeed.
//	  $ID is that operation's ID, $BEFORE the ID of the previous one
//	& from here on, the engine runs operations
//	~ the last shown operation must reach this state
type hintFollower struct {
	app        *app.App
	lastFailed string // the last command that failed
	lastOutput string
	id         string // of the last shown operation
	previousID string // of the operation shown before it
	followed   []followedHint
}

// followedHint is an output and the command from it that the test ran.
type followedHint struct{ text, command string }

// matches reports whether the followed hint comes from site s. It ignores line breaks, because tables wrap hints.
func (f followedHint) matches(s hintSite) bool {
	return slices.ContainsFunc(s.pattern.FindAllString(strings.Join(strings.Fields(f.text), " "), -1), func(m string) bool { return strings.Contains(m, f.command) })
}

// Every hint works: its command runs as printed, and then the failed command succeeds.
func TestHintsAreFollowedAsWritten(t *testing.T) {
	tier.Integration(t, tier.Slow)
	hints, elsewhere := findHintSites(t, (&program{Terminal: term.Terminal{In: strings.NewReader("")}}).root()), untestableHints(t)
	tables, err := filepath.Glob("testdata/hints/*.txt")
	if err != nil {
		t.Fatal(err)
	}

	var paragraphs []string
	for _, file := range tables {
		paragraphs = append(paragraphs, strings.Split(read(t, file), "\n\n")...)
	}
	p, ran := newHintFollower(t), 0
	for _, paragraph := range paragraphs {
		title, lines, _ := strings.Cut(strings.TrimSpace(paragraph), "\n")
		t.Run(strings.TrimPrefix(title, "# "), func(t *testing.T) {
			ran++
			for line := range strings.Lines(lines) {
				p.execLine(t, strings.TrimSpace(line))
			}
		})
	}

	if t.Failed() || ran < len(paragraphs) { // -run has selected some
		return
	}
	for _, s := range hints {
		here := slices.ContainsFunc(p.followed, func(f followedHint) bool { return f.matches(s) })
		if i := slices.IndexFunc(elsewhere, func(e string) bool { return strings.Contains(s.text, e) }); here == (i >= 0) {
			t.Errorf("%s: this hint is to be followed in testdata/hints, or to stand in not-here: one of both\n\t%s", s.where, s.text)
		}
	}
}

// untestableHints returns fragments of the hints that this test cannot follow. The file gives the reasons.
func untestableHints(t *testing.T) (all []string) {
	for line := range strings.Lines(read(t, "testdata/hints/not-here")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			all = append(all, line)
		}
	}
	return all
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// newHintFollower starts a manager and provides the files of testdata/hints/files.
func newHintFollower(t *testing.T) *hintFollower {
	t.Helper()
	cloud := hetzner.Token("hints")
	sim, err := simulator.New(simulator.Options{
		World: world.Options{Speed: 200, WallClock: true},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{{User: "#ws+hints", Password: "secret"}}},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: cloud}}},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(sim.Close)
	for _, name := range []string{"cp-1", "worker-1", "worker-2"} {
		sim.AddCloud(cloud, name)
		sim.AddDedicated("#ws+hints", "metal-"+name)
	}

	edge := sim.AddCloud(hetzner.Token("others"), "edge-1") // in a project that the manager does not know
	sim.Cloud.AddLoadBalancer(cloud, "api", 0, 6443)
	a, err := newTestApp(t.Cleanup, sim)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { a.Engine.Stop(context.Background()) })
	server := httptest.NewServer(httpd.WithBrowserSecurity(a.Handler))
	t.Cleanup(server.Close)
	_, token, err := a.Access.NewToken(t.Context(), "admin", "hints", time.Time{})
	if err != nil {
		t.Fatal(err)
	}

	secrets, err := sharedSecrets()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/hints/files")); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{"bundle.yaml": string(secrets), "password": password, "cloud-token": cloud, "robot-password": "secret"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	t.Chdir(dir)
	for name, value := range map[string]string{"TALOS_MANAGER_URL": server.URL, "TALOS_MANAGER_TOKEN": token, "TALOS_MANAGER_CONFIG": filepath.Join(dir, "contexts.yaml"), "HOME": dir, "MANAGER": server.URL, "EDGE": edge.IPv4.String(), "HCLOUD_TOKEN": ""} {
		t.Setenv(name, value)
	}
	return &hintFollower{app: a}
}

// execLine executes one line of a table.
func (f *hintFollower) execLine(t *testing.T, line string) {
	t.Helper()
	kind, rest, _ := strings.Cut(line, " ")
	switch kind {
	case "$":
		if code := f.run(t, rest); code != 0 {
			t.Fatalf("%s\nends with %d:\n%s", rest, code, f.lastOutput)
		}
	case "!":
		if f.lastFailed = rest; f.run(t, rest) == 0 {
			t.Fatalf("%s\nsucceeds:\n%s", rest, f.lastOutput)
		}
	case "=":
		if code := f.run(t, f.lastFailed); code != 0 {
			t.Fatalf("%s\nstill ends with %d:\n%s", f.lastFailed, code, f.lastOutput)
		}
	case ">", "?":
		if code := f.runSuggested(t, rest); (code == 0) != (kind == ">") {
			t.Fatalf("%s\nwas told, and ends with %d:\n%s", rest, code, f.lastOutput)
		}
	case `"`:
		if !strings.Contains(f.lastOutput, rest) {
			t.Fatalf("nobody tells %q:\n%s", rest, f.lastOutput)
		}
	case "+":
		name, value, _ := strings.Cut(rest, "=")
		t.Setenv(name, os.Expand(value, f.lookupVar))
	case "@":
		args := splitShellWords(os.Expand(rest, f.lookupVar))
		if err := simulateStep(f.app, args[0], f.id, args[1:]...); err != nil {
			t.Fatal(err)
		}
	case "~":
		f.waitForState(t, f.id, fleet.OperationState(rest))
	case "&":
		if err := f.app.Engine.Start(context.Background()); err != nil {
			t.Fatal(err)
		}
	default:
		t.Fatalf("what is %q?", line)
	}
}

func (f *hintFollower) waitForState(t *testing.T, id string, state fleet.OperationState) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var o fleet.Operation
	err := wait.Until(ctx, "operation "+id+" to be "+string(state), 10*time.Millisecond, func(ctx context.Context) (reached bool, err error) {
		o, err = f.app.Store.Operation(ctx, id)
		return o.State == state, err
	})
	if err != nil {
		t.Fatalf("%v: it is %s at %q: %s", err, o.State, o.Step, o.Error)
	}
}

// runSuggested finds a command in the last output, runs it and returns its exit code.
func (f *hintFollower) runSuggested(t *testing.T, want string) int {
	t.Helper()
	want, filled, _ := strings.Cut(want, " ; ")
	pattern := strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, "[a-z0-9]+")
	command := regexp.MustCompile(pattern).FindString(f.lastOutput)
	if command == "" {
		t.Fatalf("nobody tells %q:\n%s", want, f.lastOutput)
	}
	hint := followedHint{f.lastOutput, command}
	for _, pair := range splitShellWords(filled) {
		old, replacement, _ := strings.Cut(pair, "=")
		if !strings.Contains(command, old) {
			t.Fatalf("there is no %s in %s", old, command)
		}
		command = strings.ReplaceAll(command, old, replacement)
	}
	f.followed = append(f.followed, hint)
	return f.run(t, strings.TrimPrefix(command, "talos-manager "))
}

// run runs a command line as a shell would.
func (f *hintFollower) run(t *testing.T, line string) int {
	t.Helper()
	line, file, redirected := strings.Cut(line, " < ")
	var in, out bytes.Buffer
	if redirected {
		in.WriteString(read(t, file))
	}
	code := Run("v1.2.3", splitShellWords(os.Expand(line, f.lookupVar)), &in, &out, &out)
	f.lastOutput = out.String()
	if id := regexp.MustCompile(`\b[0-9a-v]{20}\b`).FindString(f.lastOutput); id != "" && id != f.id {
		f.id, f.previousID = id, f.id
	}
	return code
}

func (f *hintFollower) lookupVar(name string) string {
	switch name {
	case "ID":
		return f.id
	case "BEFORE":
		return f.previousID
	}
	return os.Getenv(name)
}

// splitShellWords splits a line into words and removes the quotes.
func splitShellWords(line string) (all []string) {
	for _, m := range regexp.MustCompile(`(?:[^\s'"]|'[^']*'|"[^"]*")+`).FindAllString(line, -1) {
		all = append(all, regexp.MustCompile(`'([^']*)'|"([^"]*)"`).ReplaceAllString(m, "$1$2"))
	}
	return all
}
