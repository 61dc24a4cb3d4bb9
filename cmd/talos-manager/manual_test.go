package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// TestTheManual types the commands of each page as they are printed, on a demo of its own. With -v it shows their output.
//
// A command must end with exit code 0, or with the one that its comment names: "# exit code 6". A block that a demo cannot run
// has the line "<!-- not in the demo: REASON -->" directly above it.
func TestTheManual(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(filepath.Join(manualDir, "*.md"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, path := range paths {
		page := filepath.Base(path)
		if page == "first-cluster.md" { // it starts without a manager, and has its own test
			continue
		}
		t.Run(strings.TrimSuffix(page, ".md"), func(t *testing.T) {
			t.Parallel()
			all := readPage(t, page)
			commands := slices.DeleteFunc(slices.Clone(all), func(c pageCommand) bool { return c.skipped != "" })
			if len(commands) > 0 {
				runOnDemo(t, commands)
			}
			t.Logf("%s: %d commands ran, %d are marked", page, len(commands), len(all)-len(commands))
		})
	}
}

func runOnDemo(t *testing.T, commands []pageCommand) {
	demo := startDemo(t, "--expose", "--speed", "100", "--listen", "127.0.0.1:0")
	demo.waitForOutput(waitTimeout, staysUpMessage)
	demo.out.Reset() // it would hide the failure of a page
	env := demo.readEnv()
	manager, err := client.New(client.Options{URL: env["TALOS_MANAGER_URL"], Token: env["TALOS_MANAGER_TOKEN"]})
	if err != nil {
		t.Fatal(err)
	}

	sh := startShell(t)
	sh.answers = append(sh.answers, nameAnswer(t, manager))
	if err := os.Symlink(demo.dir, filepath.Join(sh.home, "talos-manager-demo")); err != nil {
		t.Fatal(err)
	}
	sh.run(pageCommand{page: commands[0].page, text: ". talos-manager-demo/env.sh"})
	for _, c := range commands {
		sh.run(c)
	}
	checkNoOperationFailed(t, manager)
}

// nameAnswer confirms a question with the first server or cluster that it names.
func nameAnswer(t *testing.T, manager *client.Client) answer {
	return answer{regexp.MustCompile(`to continue: $`), func(screen string) string {
		names := map[string]string{}
		clusters, err := manager.Clusters(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range clusters.Items {
			names[c.Name] = c.Name
		}
		servers, err := manager.Servers(t.Context(), client.ServerFilter{})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range servers.Items {
			node, _, _ := strings.Cut(s.Name, ".")
			names[s.Name], names[node] = s.Name, s.Name
		}

		for word := range strings.FieldsSeq(screen) {
			if name := names[strings.Trim(word, `.,:?"`)]; name != "" {
				return name
			}
		}
		return "" // the command then fails, and the test shows its question
	}}
}

// checkNoOperationFailed gives operations some time to end first. It does not require that: a page may leave a roll-out paused.
func checkNoOperationFailed(t *testing.T, manager *client.Client) {
	t.Helper()
	list := func(states ...string) []client.Operation {
		l, err := manager.Operations(t.Context(), client.OperationFilter{States: states})
		if err != nil {
			t.Fatal(err)
		}
		return l.Items
	}
	deadline := time.Now().Add(20 * time.Second)
	for len(list(client.Pending, client.Running, client.Waiting)) > 0 && time.Now().Before(deadline) {
		time.Sleep(200 * time.Millisecond)
	}

	for _, op := range list("active") {
		t.Logf("%s of %s is still %s at %q", op.Kind, op.Subject(), op.State, op.Step)
	}
	for _, op := range list(client.Failed) {
		t.Errorf("%s of %s failed at %q: %s", op.Kind, op.Subject(), op.Step, op.Error)
	}
}
