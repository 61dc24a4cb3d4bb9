package cli

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func TestEveryListAndShowHasTheHabitsOfKubectl(t *testing.T) {
	t.Parallel()
	root := (&program{}).root()
	for _, path := range otherLists {
		if c, rest, err := root.Find(strings.Fields(path)); err != nil || len(rest) > 0 || !isList(c) {
			t.Errorf("there is no list %s", path)
		}
	}

	for _, c := range allCommands(root) {
		path := c.CommandPath()
		lists := strings.HasPrefix(c.Short, "List ") && c.Name() != "get" && !c.HasSubCommands()
		if lists && (c.Flags().ShorthandLookup("w") == nil || c.Flags().Lookup("no-headers") == nil) {
			t.Errorf("%s lacks the flags of lists: add it to otherLists", path)
		}
		getIsTaken := path == "talos-manager cluster backup list" || path == "talos-manager patch list" // as released
		if c.Name() == "list" && c.HasAlias("get") == getIsTaken {
			t.Errorf("%s has the aliases %v", path, c.Aliases)
		}
		takesNames := c.Use != "show" && c.Use != "show CLUSTER [POOL]"
		if c.Name() == "show" && (!c.HasAlias("describe") || takesNames && c.ValidateArgs([]string{"a", "b", "c"}) != nil) {
			t.Errorf("%s is not describe, or takes only one name", path)
		}

		var words []string
		for _, sub := range c.Commands() {
			words = append(append(words, sub.Name()), sub.Aliases...)
		}
		if slices.Sort(words); len(slices.Compact(slices.Clone(words))) < len(words) {
			t.Errorf("%s has a word for two commands: %v", path, words)
		}
	}
}

func TestTheVerbMayComeFirst(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"get servers -o wide":            "server list -o wide",
		"get -w nodes db-1":              "server list -w db-1",
		"--context cluster get configs":  "config list --context cluster",
		"describe server/db-1":           "server show db-1",
		"get machineconfig db-1":         "machine-config show db-1",
		"get vswitches":                  "vswitch list",
		"get alert-channels":             "alert-channel list",
		"get backups prod":               "cluster backup list prod",
		"describe rule db":               "rule describe db",
		"node ls":                        "server ls",
		"node logs get kubelet":          "node logs get kubelet",
		"cluster backup get prod":        "cluster backup get prod",
		"server reboot get":              "server reboot get",
		"get pods":                       "get pods",
		"__complete get server":          "__complete get server",
		"__complete describe servers db": "__complete server show db",
	} {
		if got := strings.Join(nounFirst((&program{}).root(), strings.Fields(typed)), " "); got != want {
			t.Errorf("%s becomes %s, want %s", typed, got, want)
		}
	}
}

func TestWatchPrintsWhatChanges(t *testing.T) {
	t.Parallel()
	type record struct{ Name, State string }
	down := errors.New("it does not answer")
	rounds := []any{
		[]record{{"a", "busy"}, {"b", "free"}},
		[]record{{"a", "busy"}, {"b", "free"}}, // only older
		down,
		down,
		[]record{{"a", "done"}, {"b", "free"}},
		[]record{{"a", "done"}},
	}
	for _, c := range []struct {
		why, output string
		rounds      []any
		want        string
		fails       bool
	}{
		{"a table", "table", rounds, "NAME  STATE  AGE\na     busy   0s\nb     free   0s\nerror: it does not answer\na     done   8s\nb is no longer listed\n", false},
		{"a change in another column is none", "columns=name", rounds, "NAME\na\nb\nerror: it does not answer\nb is no longer listed\n", false},
		{"a template", "jsonpath={[*].State}", rounds, "busy free\nerror: it does not answer\ndone free\ndone\n", false},
		{"it never worked", "table", rounds[2:], "", true},
		{"the token was revoked", "name", []any{rounds[0], &client.Error{Kind: client.Unauthorized}, rounds[4]}, "a\nb\n", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			p := &program{Terminal: term.Terminal{Out: &out, Err: &out, Now: time.Now, Output: c.output}, cmd: &cobra.Command{Use: "list"}}
			if err := p.parseOutputFormat(); err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			created, left := time.Now(), c.rounds

			err := p.watchList(ctx, func() error {
				round := left[0]
				if left = left[1:]; len(left) == 0 {
					stop()
				}
				if err, ok := round.(error); ok {
					return err
				}
				return p.show(round, func(t *term.Table) {
					t.Row("NAME", "STATE", "AGE")
					for _, r := range round.([]record) {
						t.Row(r.Name, r.State, t.Age(created))
					}
				})
			})
			if out.String() != c.want || (err != nil) != c.fails {
				t.Errorf("%s: %v after\n%s", c.why, err, &out)
			}
		})
	}
}

// cmdCheckLists implements "lists ARGUMENT=VALUE…". It runs every list in each format, with these values for required arguments.
func cmdCheckLists(ts *testscript.TestScript, _ bool, values []string) {
	for _, c := range allCommands((&program{}).root()) {
		if !isList(c) {
			continue
		}
		args := strings.Fields(c.CommandPath())[1:]
		for _, pair := range values {
			if name, value, _ := strings.Cut(pair, "="); strings.Contains(c.Use, " "+name) {
				args = append(args, value)
			}
		}
		lines := func(flags ...string) []string {
			ts.Check(ts.Exec("talos-manager", slices.Concat(args, flags)...))
			return slices.Collect(strings.Lines(ts.ReadFile("stdout")))
		}

		if len(lines("-o", "jsonpath={@}")) != 1 {
			ts.Fatalf("%v has no jsonpath", args)
		}
		wide := lines("-o", "wide")
		if len(wide) == 0 {
			continue
		}
		title, _, _ := strings.Cut(wide[0], "  ")
		names, column := lines("-o", "name"), lines("-o", "columns="+title, "--no-headers")
		if len(names) != len(wide)-1 || len(column) != len(names) || slices.Contains(names, "-\n") {
			ts.Fatalf("%v has the rows %q, the names %q, and the first column %q", args, wide, names, column)
		}
	}
}

func TestAShowCommandWithoutNamesCompletesNothing(t *testing.T) {
	t.Parallel()
	cmd := subcommand(subcommand((&program{}).root(), "audit"), "show")
	if got, _ := cmd.ValidArgsFunction(cmd, nil, ""); len(got) > 0 {
		t.Errorf("got %q, want no completions", got)
	}
}
