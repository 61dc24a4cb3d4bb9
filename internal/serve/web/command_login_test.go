//go:build unix

package web_test

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/cli"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// runCommand runs the command line with the test's context file, and returns all that it printed.
func runCommand(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if code := cli.Run("test", args, strings.NewReader(""), &out, &out); code != wantCode {
		t.Fatalf("%s ends with %d:\n%s", args, code, &out)
	}
	return out.String()
}

// startLogin runs talos-manager login, and returns the link that it prints or opens, its input, and its exit code.
func startLogin(t *testing.T, links io.Reader, messages io.Writer, args ...string) (link string, _ io.Writer, exit <-chan int) {
	t.Helper()
	in, input := io.Pipe()
	code := make(chan int, 1)
	go func() { code <- cli.Run("test", append([]string{"login"}, args...), in, io.Discard, messages) }()
	for lines := bufio.NewScanner(links); link == "" && lines.Scan(); {
		if _, query, ok := strings.Cut(lines.Text(), "/oauth/authorize"); ok {
			link = "/oauth/authorize" + query
		}
	}
	return link, input, code
}

func TestTheCommandLineLogsInThroughTheBrowser(t *testing.T) {
	l, dir := newLab(t), t.TempDir()
	t.Setenv("TALOS_MANAGER_CONFIG", filepath.Join(dir, "contexts.yaml"))
	t.Setenv("TALOS_MANAGER_URL", "")
	t.Setenv("TALOS_MANAGER_TOKEN", "")
	tab := webtest.Open(t, l.server.URL, webtest.Options{})
	wantLogins := func(n int) {
		t.Helper()
		if all, err := l.store.Tokens(t.Context()); err != nil || len(all) != n {
			t.Errorf("the manager has %d tokens, want %d: %v", len(all), n, err)
		}
	}

	// The command opens the link with BROWSER, and gets the code by a redirect.
	pipe := filepath.Join(dir, "links")
	must(t, syscall.Mkfifo(pipe, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "browser"), []byte(`echo "$1" > `+pipe), 0o600))
	t.Setenv("BROWSER", "sh "+filepath.Join(dir, "browser"))
	opened, err := os.OpenFile(pipe, os.O_RDWR, 0)
	must(t, err)
	defer opened.Close()
	link, _, exit := startLogin(t, opened, t.Output(), "--url", l.server.URL)
	tab.Navigate(link)
	tab.Type("#password", password)
	tab.SendKeys("\r")
	tab.WaitForText("requests access as admin")
	tab.ClickText("Authorize CLI")
	tab.WaitForText("You can close this tab")
	tab.IgnoreErrors("a request to http://127.0.0.1:", "status of 400") // the browser asks the command for an icon
	if code := <-exit; code != 0 {
		t.Fatalf("login ends with %d", code)
	}
	if out := runCommand(t, 0, "whoami"); !strings.Contains(out, "administrator with secrets globally") {
		t.Errorf("whoami:\n%s", out)
	}

	// If the browser fails, the person pastes the code. The new login replaces the first.
	t.Setenv("BROWSER", "false")
	printed, messages, err := os.Pipe()
	must(t, err)
	defer printed.Close()
	defer messages.Close()
	link, input, exit := startLogin(t, printed, messages)
	page := l.submit(t, l.get(t, link, http.StatusOK), link, nil, http.StatusOK)
	_, err = io.WriteString(input, textOf(page.byID("login-code"))+"\n")
	must(t, err)
	if code := <-exit; code != 0 {
		t.Fatalf("login with a pasted code ends with %d", code)
	}
	wantLogins(1)

	runCommand(t, 0, "logout")
	wantLogins(0)
	if out := runCommand(t, 7, "whoami"); !strings.Contains(out, "talos-manager login") {
		t.Errorf("whoami after logout:\n%s", out)
	}
}
