package api_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

// shareName makes "worker-1" the name of one server of cluster prod, and the node name of another.
func (l *lab) shareName() {
	l.Helper()
	l.addClusterWithControlPlane()
	for _, names := range [][2]string{{"worker-1", "old"}, {"metal-worker-1", "worker-1"}} {
		_, err := l.AssignServer(l.Context(), names[0], client.AssignmentChange{Cluster: new("prod"), Hostname: &names[1]})
		l.must(err)
	}
}

func (l *lab) assertAmbiguous(method, path, body string) {
	l.Helper()
	resp, e := l.rawRequest(method, path, body, "Authorization", "Bearer "+l.token, "Content-Type", "application/json")
	a := e.Error.Ambiguous
	if resp.StatusCode != http.StatusConflict || a == nil || a.Name != "worker-1" || len(a.Servers) != 2 {
		l.Errorf("%s %s %s: %d %s", method, path, body, resp.StatusCode, e.Error.Message)
		return
	}
	for _, s := range a.Servers {
		if !strings.Contains(e.Error.Message, s.Name+" (node "+s.Node+" of cluster prod, "+s.Address) || !strings.Contains(e.Error.Hint, s.ID) {
			l.Errorf("%s %s: %s is not named in full: %s; %s", method, path, s.Name, e.Error.Message, e.Error.Hint)
		}
	}
}

// Only the resolver knows that a name means two servers, so a route that reports it also knows every other way to name one.
func TestEveryRouteRefusesANameThatMeansTwoServers(t *testing.T) {
	l := newLab(t)
	l.shareName()
	resp, _ := l.rawRequest("GET", "/openapi.json", "", "Authorization", "Bearer "+l.token)
	text, err := io.ReadAll(resp.Body)
	l.must(err)
	var description struct {
		Paths map[string]map[string]struct {
			Parameters  []struct{ Name, In string }
			RequestBody any
		}
	}
	l.must(json.Unmarshal(text, &description))

	bodies := map[string]string{ // by the end of the path, if an empty body is invalid
		"power": `{"state": "on"}`, "power/preview": `{"state": "on"}`, "ssh": `{"key": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}`,
		"machine-config/preview": `{"edit": {"from": "a", "to": "b"}}`,
		"machine-config":         `{"from": "a", "to": "b"}`, "disk-window": `{"lasts": "1h"}`, "patches": `{"patch": {"name": "a", "text": "{}"}}`,
		"patches/{name}": `{"off": true}`, "variables/{name}": `{"value": "a"}`,
	}
	fill := strings.NewReplacer("{ref}", "worker-1", "{scope}", "server", "{owner}", "worker-1", "{name}", "own", "{revision}", "abcdef", "{id}", "kubelet", "{do}", "restart")
	takesServer, count := regexp.MustCompile(`/(?:(?:servers|nodes)/\{ref\}|layers/\{scope\}/\{owner\})/?(.*)`), 0
	for path, methods := range description.Paths {
		for method, o := range methods {
			method, body := strings.ToUpper(method), ""
			match := takesServer.FindStringSubmatch(path)
			if match != nil {
				if o.RequestBody != nil {
					if body = bodies[match[1]]; body == "" {
						body = "{}"
					}
					if strings.HasSuffix(path, "{owner}/revert") {
						body = `{"revision": "abcdef"}`
					}
				}
				query := map[string]string{"file": "?path=/etc/hosts", "log": "?source=kubelet", "machine-config/diff": "?with=cp-1", "diff": "?from=a&to=b"}[match[1]]
				l.assertAmbiguous(method, fill.Replace(path)+query, body)
				count++
			}
			for _, p := range o.Parameters {
				if p.In == "query" && slices.Contains([]string{"server", "node", "with", "target"}, p.Name) {
					l.assertAmbiguous(method, strings.ReplaceAll(path, "{ref}", "cp-1")+"?"+p.Name+"=worker-1", "")
				}
			}
		}
	}
	if count < 60 {
		t.Errorf("only %d routes take a server", count)
	}

	for _, c := range [][2]string{
		{"/servers/install", `{"servers": ["cp-1", "worker-1"]}`},
		{"/servers/install-plan", `{"servers": ["worker-1"]}`},
		{"/plan", `{"servers": ["worker-1"], "running": true}`},
		{"/plan", `{"assign": [{"server": "worker-1"}]}`},
		{"/plan", `{"publish": [{"scope": "server", "owner": "worker-1"}]}`},
		{"/clusters/prod/adopt", `{"servers": ["worker-1"]}`},
		{"/clusters/prod/adopt", `{"nodes": ["worker-1"], "talosconfig": "x"}`},
		{"/clusters/prod/access", `{"opens": "talos", "nodes": ["worker-1"]}`},
		{"/clusters/prod/recover", `{"lost": "worker-1"}`},
		{"/clusters/prod/reboot", `{"nodes": "cp-1,worker-1"}`},
		{"/clusters/prod/upgrade/preview", `{"nodes": "worker-1"}`},
		{"/clusters/prod/etcd/defragment", `{"member": "worker-1"}`},
		{"/servers/cp-1/replace", `{"with": "worker-1"}`},
	} {
		l.assertAmbiguous("POST", "/api/v1"+c[0], c[1])
	}
	l.assertAmbiguous("PUT", "/api/v1/clusters/prod/policy", `{"channel": "patch", "windows": ["Sat 02:00-06:00"], "canary": "worker-1"}`)
	if all, err := l.Operations(t.Context(), client.OperationFilter{}); err != nil || len(all.Items) > 0 {
		t.Errorf("operations were started: %v, %v", all.Items, err)
	}
}

func TestHintsNameAServerByIDIfItsNameIsShared(t *testing.T) {
	l := newLab(t)
	l.shareName()
	old, err := l.Server(t.Context(), "old")
	l.must(err)
	_, err = l.StartOperation(t.Context(), "server.drain", "old", nil)
	hint := fmt.Sprint(err)
	if e, ok := err.(*client.Error); ok {
		hint = e.Hint
	}
	if old.Arg() != old.ID || !strings.Contains(hint, " "+old.ID) || strings.Contains(hint, "worker-1") {
		t.Errorf("commands call it %s; hint %q", old.Arg(), hint)
	}
}
