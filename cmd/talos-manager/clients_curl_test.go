package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/skip"
)

var (
	consoleBlockPattern = regexp.MustCompile("(?ms)^```console\n(.*?)^```")
	commandPattern      = regexp.MustCompile(`(?m)^\$ (.*(?:\n    .*)*)`) // continuation lines are indented
)

// testRESTDocs runs the commands of docs/rest-api.md in order in one shell, as a reader would.
func (cs *clientSuite) testRESTDocs(t *testing.T) {
	for _, tool := range []string{"bash", "curl", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			skip.UnlessCI(t, "%v: install %s", err, tool)
		}
	}
	page, err := os.ReadFile("../../docs/rest-api.md")
	if err != nil {
		t.Fatal(err)
	}
	script := "set -e -o pipefail\n"
	for _, block := range consoleBlockPattern.FindAllStringSubmatch(string(page), -1) {
		for _, command := range commandPattern.FindAllStringSubmatch(block[1], -1) {
			script += command[1] + "\n"
		}
	}

	dir := t.TempDir()
	if err := os.Symlink(cs.dir, filepath.Join(dir, "talos-manager-demo")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-v", "-c", script)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "\nsucceeded\n") || !strings.Contains(string(out), `"kind":"refused"`) {
		t.Errorf("%v\n%s", err, out)
	}
}
