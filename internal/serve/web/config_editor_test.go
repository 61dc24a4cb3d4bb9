package web_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// postForJSON posts a form as the editor does and decodes the response.
func postForJSON[T any](t testing.TB, l *lab, address string, form url.Values) (out T) {
	t.Helper()
	r, err := l.browser.PostForm(l.server.URL+address, form)
	must(t, err)
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK || r.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("%s: %s, %s", address, r.Status, r.Header.Get("Content-Type"))
	}
	must(t, json.NewDecoder(r.Body).Decode(&out))
	return out
}

type editorResponse struct {
	From  int
	Items []struct {
		Label, Insert, Detail, Kind string
		About                       *struct{ Title string }
	}
	About *struct {
		Title, Type        string
		Notes, Description []string
	}
	Problems []struct {
		Line, Column                               int
		Severity, Message, Instead, Servers, Patch string
		Where, Href                                string
	}
}

func TestTheEditorCompletesFieldsValuesAndVariables(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	at := "/configs/" + f.config.ID
	place := func(text, line, column string) url.Values {
		return url.Values{"text": {text}, "line": {line}, "column": {column}}
	}
	for _, tc := range []struct {
		why, text, line, column, label, insert, kind string
		from                                         int
	}{
		{"a field", "machine:\n  sysc", "2", "7", "sysctls", "sysctls:", "property", 3},
		{"a value", "machine:\n  install:\n    wipe: t", "3", "12", "true", "true", "value", 11},
		{"a variable", "machine:\n  env:\n    A: ${hostn", "3", "15", "${hostname}", "${hostname}", "variable", 8},
	} {
		got := postForJSON[editorResponse](t, l, at+"/complete", place(tc.text, tc.line, tc.column))
		if len(got.Items) == 0 || got.From != tc.from || got.Items[0].Label != tc.label || got.Items[0].Insert != tc.insert || got.Items[0].Kind != tc.kind {
			t.Errorf("%s: %+v", tc.why, got)
		}
	}

	about := postForJSON[editorResponse](t, l, at+"/hover", place("machine:\n  sysctls:\n", "2", "5")).About
	if about == nil || about.Title != "machine.sysctls" || len(about.Description) == 0 {
		t.Errorf("explained as %+v", about)
	}
	if got := postForJSON[editorResponse](t, l, at+"/hover", place("# nothing\n", "1", "3")); got.About != nil {
		t.Errorf("explained as %+v", got.About)
	}
	r, err := l.browser.PostForm(l.server.URL+at+"/complete", place("a", "7", "1"))
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "no such position in the text")
}

// Typed text gets the same checks as a save, on every server, with the location and a suggested fix.
func TestTheEditorReportsWhatWouldBeRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	l.addPatch(t, f, fleet.Patch{Name: "mtu", Text: "machine: {network: {interfaces: [{interface: eth0, dhcp: true, mtu: 1400}]}}\n"}, patches.SaveOptions{})
	at := "/configs/" + f.config.ID
	check := func(text string) editorResponse {
		return postForJSON[editorResponse](t, l, at+"/check", url.Values{"do": {"add"}, "name": {"new"}, "text": {text}})
	}
	if got := check(sysctls); len(got.Problems) != 0 {
		t.Errorf("fine: %+v", got.Problems)
	}

	if got := check(""); len(got.Problems) != 0 {
		t.Errorf("empty: %+v", got.Problems)
	}
	got := check("machine:\n  network:\n    interfaces:\n      - interface: eth0\n        mtu: ${hostname}\n")
	if p := got.Problems; len(p) != 2 || p[0].Severity != "warning" || p[1].Line != 5 || p[1].Column != 14 || p[1].Severity != "error" || !strings.Contains(p[1].Servers, "fabric-worker-2") {
		t.Errorf("on servers: %+v", got.Problems)
	}

	got = check("clusterName: home\nnodes: []\n")
	if p := got.Problems; len(p) == 0 || !strings.Contains(p[0].Message, "it is a talhelper talconfig.yaml") || !strings.Contains(p[0].Instead, "talhelper genconfig") {
		t.Errorf("another tool's: %+v", got.Problems)
	}
	got = check("apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {a: b}\n")
	if p := got.Problems; len(p) == 0 || p[0].Line != 2 || !strings.Contains(p[0].Message, "requires Talos v1.14") || !strings.Contains(p[0].Instead, "machine.nodeLabels") {
		t.Errorf("too new: %+v", got.Problems)
	}

	if got := postForJSON[editorResponse](t, l, at+"/check", url.Values{"do": {"patch"}, "patch": {"gone"}, "name": {"gone"}, "text": {sysctls}}); len(got.Problems) != 1 || !strings.Contains(got.Problems[0].Message, "has no patch") {
		t.Errorf("a patch that is gone: %+v", got.Problems)
	}
}

// Without JavaScript, a patch is rejected with its line, corrected, previewed and saved.
func TestAPatchIsWrittenWithoutJavaScript(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	b := l.openTab(t, webtest.Options{NoScript: true}, "/configs/"+f.config.ID+"/edit")
	b.Click("#patch-name")
	b.SendKeys("sysctls")
	b.Click("#patch-text")
	b.SendKeys("machine:\r  sysctls: [1]\r")
	b.ClickText("Preview changes")
	b.WaitForText("would break all 3 servers that use it", "line 2")
	b.WaitUntil("what was typed is kept", `document.querySelector("#patch-text").value.includes("sysctls: [1]")`)
	b.Click("#patch-text")
	webtest.Eval[bool](b, `(document.querySelector("#patch-text").select(), true)`)
	b.SendKeys("machine:\r  sysctls:\r    vm.max_map_count: '262144'\r")
	b.ClickText("Preview changes")
	b.WaitForText("This changes the machine config of 3 servers", "vm.max_map_count")
	b.ClickText("Save for 3 servers")
	b.WaitForText("Saved: Add patch sysctls")
}

// The committed editor bundle matches a build from its sources and the lock file.
func TestTheEditorIsBuiltFromItsSources(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	tools := filepath.Join("..", "..", "..", "tools", "web")
	if _, err := os.Stat(filepath.Join(tools, "node_modules", "esbuild")); err != nil {
		tier.Missing(t, "esbuild is not installed: run npm ci in tools/web")
	}

	built := filepath.Join(t.TempDir(), "editor.min.js")
	build := exec.Command("node", "build.mjs", "--out", built)
	build.Dir = tools
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the editor: %v\n%s", err, out)
	}

	got, err := os.ReadFile(built)
	must(t, err)
	committed, err := os.ReadFile(filepath.Join("page", "assets", "editor.min.js"))
	must(t, err)
	if !bytes.Equal(got, committed) {
		t.Error("internal/serve/web/page/assets/editor.min.js is not what tools/web builds: run npm ci && npm run build there, and commit it")
	}

	lock, err := os.ReadFile(filepath.Join(tools, "package-lock.json"))
	must(t, err)
	if bytes.Contains(lock, []byte(`"resolved"`)) {
		t.Error("package-lock.json names a registry: npm config set omit-lockfile-registry-resolved true, and lock again")
	}
}
