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
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

// sharedDemos lists pages that run on one demo, in this order, because each demo costs four seconds of processor time. No page
// may depend on an earlier one, and pages that damage the cluster come last. Every other page gets a demo of its own.
var sharedDemos = [][]string{
	{
		"guides/troubleshooting", "guides/alerts", "guides/extensions", "getting-started/install-manager",
		"guides/other-providers", "guides/manager", "guides/logs", "guides/registry-cache", "guides/disaster-recovery",
	},
	{
		"reference/rest-api", "guides/security", "guides/audit-log", "guides/firewall", "guides/cloud-servers",
		"guides/node-pools", "guides/usage-and-cost",
	},
	{
		"guides/sso", "guides/users-and-rbac", "guides/bare-metal", "guides/import-cluster",
		"guides/storage-and-network", "guides/approvals",
	},
	{"guides/upgrades", "guides/nodes"},
}

// TestTheManual types the commands of each page as they are printed, on a demo. With -v it shows their output.
//
// Every command must exit with 0, unless a comment such as "# exit code 6" says otherwise. The test skips a block if the line
// above it is "<!-- not in the demo: REASON -->".
func TestTheManual(t *testing.T) {
	t.Parallel()
	binaryPath(t)
	ran, marked := 0, 0
	for _, pages := range groupPages(t) {
		var demo *demoProcess
		for _, page := range pages {
			passed := t.Run(page, func(pageTest *testing.T) {
				all := readPage(pageTest, page+".md")
				commands := slices.DeleteFunc(slices.Clone(all), func(c pageCommand) bool { return c.skipped != "" })
				if len(commands) > 0 {
					if demo == nil {
						demo = startDemo(t, "--expose", "--speed", "100", "--listen", "127.0.0.1:0")
						demo.t = pageTest
						demo.waitForOutput(waitTimeout, staysUpMessage)
						demo.out.Reset() // it would hide the failure of a page
					}
					runOnDemo(pageTest, demo, commands)
				}
				ran, marked = ran+len(commands), marked+len(all)-len(commands)
			})
			if demo != nil && (!passed || page == pages[len(pages)-1]) { // a failed page must not make the next one fail
				demo.cmd.Process.Kill() //nolint:errcheck // it may have ended
				demo = nil
			}
		}
	}
	t.Logf("%d commands ran, %d are marked as not in the demo", ran, marked)
}

// groupPages returns the names of all pages, grouped by demo.
func groupPages(t *testing.T) [][]string {
	paths, err := filepath.Glob(filepath.Join(manualDir, "*", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	groups := slices.Clone(sharedDemos)
	for _, path := range paths {
		page := strings.TrimSuffix(strings.TrimPrefix(path, manualDir+"/"), ".md")
		hasOwnTest := page == "getting-started/first-cluster" || page == "reference/cli"
		if !hasOwnTest && !slices.Contains(slices.Concat(sharedDemos...), page) {
			groups = append(groups, []string{page})
		}
	}
	return groups
}

func runOnDemo(t *testing.T, demo *demoProcess, commands []pageCommand) {
	demo.t = t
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
	writeReaderProgram(t, filepath.Join(sh.home, "my-program"))
	sh.run(pageCommand{page: commands[0].page, text: ". talos-manager-demo/env.sh"})
	for _, c := range commands {
		sh.run(c)
	}
	checkNoOperationFailed(t, manager)
}

// writeReaderProgram writes the static program that the reader of extensions.md has. Simulated nodes never run it, so a header is enough.
func writeReaderProgram(t *testing.T, path string) {
	t.Helper()
	program, err := os.ReadFile(filepath.Join(managetest.ExtensionDir(t, "hello", "v1.0.0"), "rootfs-amd64/usr/local/lib/containers/hello/hello"))
	if err == nil {
		err = os.WriteFile(path, program, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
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
