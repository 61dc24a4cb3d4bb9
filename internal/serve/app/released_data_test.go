package app

import (
	"bytes"
	"compress/gzip"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
)

// Each release leaves a data folder in testdata/released: what it stored after a demo and some changes by hand, its key, and
// what its API said of it. Every later one opens that whole, and says the same.
func TestReleasedDataOpensWhole(t *testing.T) {
	dirs, err := filepath.Glob("testdata/released/*/talos-manager.db.gz")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	for _, packed := range dirs {
		dir := filepath.Dir(packed)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := openReleased(t, dir)
				advanceToLastEvent(t, a)
				if os.Getenv("RELEASED") == filepath.Base(dir) {
					writeAnswers(t, a, filepath.Join(dir, "answers.json"))
				}
				checkAnswers(t, a, dir)
			})
		})
	}
}

// advanceToLastEvent sets the clock to the time of the recording, so that its invitations, approvals and usage
// samples never expire.
func advanceToLastEvent(t *testing.T, a *App) {
	t.Helper()
	last, err := a.Store.Events(t.Context(), store.EventFilter{Limit: 1, Since: time.Now().Add(time.Hour)})
	if err != nil || len(last) == 0 {
		t.Fatalf("the recording has no event: %v", err)
	}
	time.Sleep(time.Until(last[0].At) + time.Minute)
}

// checkAnswers compares what the API says now with what a release said.
func checkAnswers(t *testing.T, a *App, dir string) {
	t.Helper()
	var answers map[string]any
	read(t, filepath.Join(dir, "answers.json"), &answers)
	if len(answers) < 38 {
		t.Errorf("only %d answers are kept", len(answers))
	}
	for address, was := range answers {
		_, is := ask(t, a, address)
		for _, lost := range missing(address, was, is) {
			t.Error(lost)
		}
	}
}

// ask gets an answer of the API: its status, and its JSON or text.
func ask(t *testing.T, a *App, address string) (int, any) {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, address, nil)
	r.SetBasicAuth("admin", "x")
	w := httptest.NewRecorder()
	a.Handler.ServeHTTP(w, r)
	if !strings.Contains(w.Header().Get("Content-Type"), "json") {
		return w.Code, w.Body.String()
	}
	var answer any
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
		t.Errorf("%s: %v", address, err)
	}
	if list, ok := answer.(map[string]any); ok && strings.HasSuffix(address, "/addons") {
		list["items"] = storedAddons(list["items"])
	}
	return w.Code, answer
}

// storedAddons leaves out what is not stored: the add-ons that this program offers, and what Kubernetes says of pods.
func storedAddons(items any) []any {
	stored := []any{}
	all, _ := items.([]any)
	for _, item := range all {
		if addon, _ := item.(map[string]any); addon["state"] != "available" {
			delete(addon, "problems")
			stored = append(stored, addon)
		}
	}
	return stored
}

// records are the lists of the API, and what else it says of each item that needs no node, provider or factory.
var records = map[string][]string{
	"clusters": {
		"", "/access", "/backup-plan", "/backups", "/drills", "/gates", "/approval", "/firewall", "/workers",
		"/addons", "/cost", "/usage", "/usage/history", "/usage/history?range=24h", "/usage/history?range=30d",
	},
	"servers":  {"", "/machine-config", "/usage/history"},
	"accounts": {""}, "configs": {""}, "cost": nil, "drafts": nil, "events": nil,
	"notifiers": nil, "operations": {"", "/log"}, "rules": nil, "schematics": {""}, "ssh-key": nil, "tokens": nil,
	"vswitches": nil, "audit": nil, "extensions": nil, "groups": nil, "orders": nil, "people": {""},
}

// writeAnswers keeps what the API says of all records, for a release that is added.
func writeAnswers(t *testing.T, a *App, file string) {
	t.Helper()
	answers := map[string]any{}
	keep := func(address string) any {
		status, answer := ask(t, a, address)
		if status == http.StatusOK {
			answers[address] = answer
		}
		return answer
	}
	layers := map[string]string{"clusters": "cluster", "configs": "config", "servers": "server"}
	for list, parts := range records {
		all, _ := keep("/api/v1/" + list).(map[string]any)
		items, _ := all["items"].([]any)
		for _, item := range items {
			id, _ := item.(map[string]any)["id"].(string)
			for _, part := range parts {
				keep("/api/v1/" + list + "/" + id + part)
			}
			if scope := layers[list]; scope != "" {
				keep("/api/v1/layers/" + scope + "/" + id)
				keep("/api/v1/layers/" + scope + "/" + id + "/revisions")
			}
		}
	}
	text, err := json.Marshal(answers)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The program of the next release backs up the database of a manager that runs. That one has to start again on both.
func TestABackupLeavesTheTablesAsTheyAre(t *testing.T) {
	s := nowhere(t, released(t, "testdata/released/39d8bdb"))
	file := filepath.Join(t.TempDir(), "backup.db")
	if _, err := CreateBackup(t.Context(), s, file); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{filepath.Join(s.DataDir, store.FileName), file} {
		db, err := sql.Open("sqlite", file)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var version int
		if err := db.QueryRowContext(t.Context(), "SELECT MAX(version) FROM schema_versions").Scan(&version); err != nil || version != 10 {
			t.Errorf("%s has version %d of the tables, %v", file, version, err)
		}
	}
}

// released is a copy of a folder.
func released(t *testing.T, dir string) (to string) {
	t.Helper()
	to = t.TempDir()
	packed, err := os.ReadFile(filepath.Join(dir, "talos-manager.db.gz"))
	if err != nil {
		t.Fatal(err)
	}

	unpack, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(unpack)
	if err != nil {
		t.Fatal(err)
	}

	key, err := os.ReadFile(filepath.Join(dir, "seal.key"))
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"talos-manager.db": data, "seal.key": key} {
		if err := os.WriteFile(filepath.Join(to, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	return to
}

// openReleased opens a copy of a folder. Nobody is called.
func openReleased(t *testing.T, dir string) *App {
	t.Helper()
	nowhere := "http://127.0.0.1:1"
	settings, err := Read(map[string]string{
		"data-dir": released(t, dir), "password": "x", "host": "http://127.0.0.1:18080", "robot-url": nowhere, "cloud-url": nowhere, "factory-url": nowhere,
		"audit-webhook": nowhere, "chart-mirror": nowhere,
	}, func(string) string { return "" }, "")
	if err != nil {
		t.Fatal(err)
	}

	a, err := New(t.Context(), settings, Options{Version: "test", Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("nobody is called in this test")
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func read(t *testing.T, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// reworded maps released display text to its current wording.
var reworded = strings.NewReplacer(
	" is called ", " is named ",
	"finds a server by the name of its node", "finds servers by node name",
	"give the server the same name", "rename the server to match",
	"leads to the control planes, as that of a load balancer does", "routes to the control planes, such as through a load balancer",
	"what our last install wrote", "data from the previous install",
	"answers 501", "returns 501",
	"Robot's firewall on", "Robot firewall on",
	"The Cloud's firewall on", "Cloud firewall on",
	"cannot name all sources", "cannot list all sources",
	"to all, and only Talos keeps strangers out", "to any source; only Talos restricts access",
	"a node's forged address can enter the pods' tunnel", "a spoofed node address can enter the pod tunnel",
	"lets UDP answers in only at ports from 32768 on. DNS and time of nodes", "allows UDP replies only on ports 32768 and above. Node DNS and NTP",
	"ask an outside DNS server themselves", "query external DNS servers directly",
)

// missing lists what was said and is not any more. More may be said, and a condition in other words.
func missing(at string, was, is any) (out []string) {
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for name, v := range was {
			if strings.HasSuffix(at, " condition") && (name == "word" || name == "why") {
				continue
			}
			out = append(out, missing(at+" "+name, v, now[name])...)
		}
	case []any:
		now, _ := is.([]any)
		if len(now) != len(was) {
			return []string{fmt.Sprintf("%s has %d items, had %d", at, len(now), len(was))}
		}
		for i, v := range was {
			out = append(out, missing(fmt.Sprint(at, " ", i), v, now[i])...)
		}
	case float64:
		// The last digits of a sum depend on the order of its terms.
		now, ok := is.(float64)
		isFraction := was != math.Trunc(was) || now != math.Trunc(now)
		if isRounded := isFraction && math.Abs(now-was) <= 1e-12*math.Abs(was); !ok || now != was && !isRounded {
			out = append(out, fmt.Sprintf("%s is %.200v, was %v", at, is, was))
		}
	default:
		if text, ok := was.(string); ok && text != is {
			was = reworded.Replace(text)
		}
		if text, is := was.(string); is { // what stands for a secret was another word in machine configs
			was = strings.NewReplacer("** redacted **", "[secret]", "KiogcmVkYWN0ZWQgKio=", "W3NlY3JldF0=").Replace(text)
		}
		if was != is {
			out = append(out, fmt.Sprintf("%s is %.200v, was %.200v", at, is, was))
		}
	}

	return out
}
