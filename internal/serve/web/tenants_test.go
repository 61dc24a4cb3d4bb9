package web_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// ask sends a request with a token, and returns the status and the text of the answer. Of a stream it reads the first events.
func (l *lab) ask(t *testing.T, token string, r tenantRequest) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), r.method, l.server.URL+r.path, strings.NewReader(r.body))
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(r.path, "/api/") {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := l.newBrowser(t).Do(req) // its cookies carry the message of a form to the next page
	must(t, err)
	defer resp.Body.Close()

	var body []byte
	isStream := resp.Header.Get("Content-Type") == "text/event-stream"
	for chunk := make([]byte, 8192); err == nil && !(isStream && len(body) > len(": hello\n\n") && bytes.HasSuffix(body, []byte("\n\n"))); {
		var n int
		n, err = resp.Body.Read(chunk)
		body = append(body, chunk[:n]...)
	}
	if err != nil && err != io.EOF {
		t.Fatalf("%v: %v", r, err)
	}
	return resp.StatusCode, fmt.Sprintln(resp.Request.URL, resp.Header["Content-Disposition"]) + unzip(t, body)
}

// unzip returns the names and contents of the files in a ZIP archive. Any other body is returned as it is.
func unzip(t *testing.T, body []byte) (text string) {
	if !bytes.HasPrefix(body, []byte("PK")) {
		return string(body)
	}
	archive, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
	must(t, err)
	for _, f := range archive.File {
		file, err := f.Open()
		must(t, err)
		content, err := io.ReadAll(file)
		must(t, err)
		text += f.Name + "\n" + string(content)
	}
	return text
}

// visit sends requests as own, follows the links of pages, and fails on any trace of other. It returns all answers.
func (l *lab) visit(t *testing.T, own, other tenant, requests []tenantRequest) string {
	var all strings.Builder
	seen := map[string]bool{}
	for i := 0; i < len(requests); i++ {
		r, sent := requests[i].with(own, other)
		status, answer := l.ask(t, own.token, r)
		for _, ref := range sent { // an answer may repeat what the request said
			if ref != other.refs["text"] {
				answer = strings.ReplaceAll(answer, ref, "")
			}
		}
		for _, trace := range other.traces() {
			if at := strings.Index(answer, trace); at >= 0 {
				t.Errorf("%v shows %s: …%s…", r, trace, answer[max(0, at-100):min(len(answer), at+100)])
				break
			}
		}
		if status == http.StatusInternalServerError {
			t.Errorf("%v: %d %.300s", r, status, answer)
		}

		if requests[i].namesOther() && (isRead(r) || strings.HasPrefix(r.path, "/api/")) { // a form always leads to a page
			missing, _ := requests[i].with(own, ghost())
			if want, text := l.ask(t, own.token, missing); status != want {
				t.Errorf("%v: %d %.300s\nbut for a record that does not exist: %d %.300s", r, status, answer, want, text)
			}
		} else if isRead(r) {
			requests = append(requests, newLinks(answer, seen)...)
		}
		all.WriteString(answer)
	}
	return all.String()
}

func isRead(r tenantRequest) bool { return r.method == http.MethodGet }

func TestTwoPeopleSeeNothingOfEachOther(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	apple, walnut := l.addTenants(t)
	api, pages := l.apiRequests(t), pageRequests()
	reads := func(all []tenantRequest) []tenantRequest {
		return slices.DeleteFunc(slices.Clone(all), func(r tenantRequest) bool { return !isRead(r) })
	}
	lists := slices.DeleteFunc(reads(slices.Concat(api, pages)), func(r tenantRequest) bool { return strings.ContainsAny(r.path, "<=") })

	// Others come first, and fill all that requests share.
	l.get(t, "/", http.StatusOK).assertText(t, "apple-cluster", "walnut-cluster")
	for _, r := range lists {
		if _, answer := l.ask(t, walnut.token, r); strings.Contains(answer, apple.word) {
			t.Errorf("%v shows the other: %s", r, answer)
		}
	}
	_, before := l.ask(t, walnut.token, tenantRequest{"POST", "/api/v1/fleet/export", "{}"})

	for surface, requests := range map[string][]tenantRequest{"the API": api, "the pages": pages} {
		seen := l.visit(t, apple, walnut, reads(requests))
		for _, own := range strings.Fields("cluster server config schematic rule extension vswitch patch draft-patch source event question log line") {
			if !strings.Contains(seen, "apple-"+own) {
				t.Errorf("%s never show apple-%s", surface, own)
			}
		}
	}
	l.visit(t, apple, walnut, slices.DeleteFunc(slices.Concat(api, pages), isRead))

	if _, after := l.ask(t, walnut.token, tenantRequest{"POST", "/api/v1/fleet/export", "{}"}); after != before || !strings.Contains(after, "walnut-rule") {
		t.Errorf("the other's records were\n%s\nand are\n%s", before, after)
	}
	l.get(t, "/", http.StatusOK).assertText(t, "walnut-cluster")
}

func TestChecksOfTheWholeFleetHoldForOneCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	apple, walnut := l.addTenants(t)
	ctx := t.Context()
	anna, err := client.New(client.Options{URL: l.server.URL, Token: apple.token})
	must(t, err)
	expect := func(r tenantRequest, want string) {
		t.Helper()
		if answer := l.visit(t, apple, walnut, []tenantRequest{r}); !strings.Contains(answer, want) {
			t.Errorf("%v: want %q in %s", r, want, answer)
		}
	}

	_, err = anna.CancelOperation(ctx, apple.refs["operation"])
	must(t, err)
	must(t, l.store.SetFacts(ctx, l.serverNamed(t, "walnut-new").ID, l.serverNamed(t, "apple-new").Facts))
	expect(tenantRequest{"POST", "/api/v1/servers/install-plan", `{"servers": ["apple-new"]}`}, "a server outside your clusters have the same SMBIOS UUID")
	expect(tenantRequest{"GET", "/api/v1/servers?problem=uuid", ""}, "apple-new")

	// A policy goes on waiting for a hidden cluster.
	policy, err := l.app.Manager.SetPolicy(ctx, "admin", "apple-cluster", client.Policy{Channel: "patch", Windows: []string{"Sat 02:00-06:00"}, CanaryCluster: "walnut-cluster"})
	must(t, err)
	expect(tenantRequest{"PUT", "/api/v1/clusters/<cluster>/policy", `{"channel": "patch", "windows": ["Sat 02:00-06:00"], "approve": true}`}, `"approve":true`)
	if saved, err := l.store.Policy(ctx, policy.ClusterID); err != nil || saved.CanaryCluster != policy.CanaryCluster {
		t.Errorf("the policy is now %+v, %v", saved, err)
	}

	// A secret of a hidden cluster is redacted too.
	const secret = "Tr0ub4dor-and-three-more-words"
	_, err = l.app.Manager.AddPatch(ctx, "admin", fleet.LayerRef{Scope: fleet.ScopeCluster, Owner: "walnut-cluster"},
		fleet.Patch{Name: "login", Text: "machine: {registries: {config: {r.example.com: {auth: {username: u, password: " + secret + "}}}}}"}, -1, patches.SaveOptions{})
	must(t, err)
	redact, err := l.app.Manager.Renderer.RedactFunc(rights.WithScope(ctx, rights.Scope{Limited: true, ClusterIDs: []string{policy.ClusterID}}))
	must(t, err)
	if text := redact([]byte("a log has " + secret)); bytes.Contains(text, []byte(secret)) {
		t.Errorf("not redacted: %s", text)
	}

	// A server that is given away is out of sight at once, and its new cluster does not get its earlier logs.
	follow, err := http.NewRequestWithContext(ctx, http.MethodGet, l.server.URL+"/api/v1/logs/follow", nil)
	must(t, err)
	follow.Header.Set("Authorization", "Bearer "+apple.token)
	stream, err := l.newBrowser(t).Do(follow)
	must(t, err)
	defer stream.Body.Close()
	expect(tenantRequest{"PATCH", "/api/v1/servers/<server>/assignment", `{"cluster": "", "force": true}`}, `"name":"apple-server"`)
	expect(tenantRequest{"GET", "/api/v1/configs/<config>", ""}, "no config")
	_, err = l.app.Manager.Assign(ctx, "admin", "apple-server", client.AssignmentChange{Cluster: ptr("walnut-cluster"), Role: ptr(client.Worker)})
	must(t, err)
	if _, logs := l.ask(t, walnut.token, tenantRequest{"GET", "/api/v1/logs", ""}); strings.Contains(logs, "apple-line") || !strings.Contains(logs, "walnut-line") {
		t.Errorf("the new cluster sees %s", logs)
	}
	l.startLogReceiver(t)(appendLogLine(nil, "apple-server", "kubelet", "info", time.Now(), "walnut-later"))
	if logs, err := io.ReadAll(stream.Body); err != nil || bytes.Contains(logs, []byte("walnut")) || !bytes.Contains(logs, []byte("apple-line")) {
		t.Errorf("the old cluster's stream ends with %v after %s", err, logs)
	}
}
