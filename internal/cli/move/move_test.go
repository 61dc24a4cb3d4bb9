package move

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The tests of cmd/talos-manager move a manager over SSH. These cover the decisions that they do not reach.

func newPlan() *Plan {
	return &Plan{
		HTTPS: HTTPS{ACMEEmail: "ops@example.com", Listen: ":443"}, Server: "root@tools", URL: "https://manager.example.com", hostname: "manager.example.com",
		addresses: []netip.Addr{netip.MustParseAddr("203.0.113.7")}, usedPorts: []string{"1388"},
	}
}

// checkError fails unless err contains want, or is nil if want is empty.
func checkError(t *testing.T, why string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err)+fleet.HintOf(err), want) {
		t.Errorf("%s: %v, want %q", why, err, want)
	}
}

func TestAnUnfitServerIsRefused(t *testing.T) {
	for _, c := range []struct {
		why   string
		facts facts
		want  string
	}{
		{"it fits", nil, ""},
		{"Alpine", facts{"systemd": nil}, "systemd"},
		{"no tar", facts{"missing": {"tar"}}, "is missing these commands: tar"},
		{"a unit of the user's", facts{"unit": {"0123"}}, "has its own"},
		{"a web server", facts{"port": {"0016", "01BB"}}, "port 443 is in use"},
		{"a full disk", facts{"free-data": {"600000"}}, "614 MB free in /var/lib, and the manager needs 650 MB"},
	} {
		f := facts{"system": {"Linux"}, "systemd": {"yes"}, "free-data": {"700000"}, "free-program": {"1"}}
		maps.Copy(f, c.facts)
		p := newPlan()
		checkError(t, c.why, errors.Join(p.checkServer(f), p.checkRoom(f, &dataCopy{size: 100e6, dbSize: 100e6})), c.want)
	}
}

func TestOnlyHTTPSNamesAreAccepted(t *testing.T) {
	for host, want := range map[string]string{
		"Manager.example.com": "https://manager.example.com", "https://manager.example.com:8443/": "https://manager.example.com:8443",
		"": "", "http://manager.example.com": "", "manager.example.com/path": "", "me@manager.example.com": "", "a\nLISTEN=:80": "",
	} {
		if got, err := parseHost(host); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", host, got, err)
		}
	}
}

func TestTheListenAddressMustFitHTTPS(t *testing.T) {
	for _, c := range []struct {
		email, listen, publicPort, refusal string
		warns                              bool
	}{
		{listen: "127.0.0.1:8080"},
		{listen: "10.0.0.2:8080"},
		{listen: ":8080", warns: true},
		{listen: "95.216.0.10:8080", warns: true},
		{email: "ops@example.com", listen: ":443", publicPort: "443"},
		{email: "ops@example.com", listen: ":443", publicPort: "8443", refusal: "has port 8443"},
	} {
		p := newPlan()
		p.HTTPS = HTTPS{ACMEEmail: c.email, Listen: c.listen}
		if checkError(t, c.listen, p.checkHTTPS(c.publicPort), c.refusal); len(p.Warnings) > 0 != c.warns {
			t.Errorf("%s: the warnings are %q", c.listen, p.Warnings)
		}
	}
}

func TestFlagsAreComparedWithTheServersSettings(t *testing.T) {
	there := facts{"HOST": {`"https://old.example.com"`, "Manager.example.com"}, "LISTEN": {`":443"`}, "ACME_EMAIL": {`"ops@example.com"`}}
	for _, c := range []struct {
		host  string
		https HTTPS
		want  string
	}{
		{"manager", HTTPS{}, ""},
		{"manager", HTTPS{ACMEEmail: "ops@example.com"}, ""},
		{"old", HTTPS{}, `HOST from "https://manager.example.com" to "https://old.example.com"`},
		{"manager", HTTPS{Listen: ":8080"}, `ACME_EMAIL from "ops@example.com" to "", LISTEN from ":443" to ":8080"`},
	} {
		if got := strings.Join(findEdits(there, "https://"+c.host+".example.com", c.https), ", "); got != c.want {
			t.Errorf("%s %+v: %s", c.host, c.https, got)
		}
	}
}

func TestAManagerInAContainerGetsNoSignal(t *testing.T) {
	checkError(t, "another namespace", terminate(app.Running{PID: os.Getpid(), Namespace: "pid:[1]"}), "stop it manually")
}

func TestAnotherArchitectureNeedsTheSameVersion(t *testing.T) {
	machine, arch := "aarch64", "arm64"
	if runtime.GOARCH == "arm64" {
		machine, arch = "x86_64", "amd64"
	}
	for _, c := range []struct{ why, here, there, want string }{
		{"it is installed", "v1.2.0", "v1.2.0", ""},
		{"another one is installed", "v1.2.0", "v1.1.0", "TARGETS=linux/" + arch + " make release"},
		{"builds without a version may differ", "development", "development", "--binary"},
	} {
		m := &Move{Options: Options{Build: Build{Version: c.here}}}
		file, err := m.chooseProgram(facts{"machine": {machine}, "version": {`{"client": {"version": "` + c.there + `"}}`}})
		checkError(t, c.why, err, c.want)
		if file != "" {
			t.Errorf("%s: it would send %s", c.why, file)
		}
	}
}

func TestNoSettingIsLostSilently(t *testing.T) {
	logins := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(logins, []byte(`{"auths": {}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, value, line, warning, refusal string }{
		{name: "SYNC_EVERY", value: "1h", line: `SYNC_EVERY="1h"`},
		{name: "NODE_LOGS_LISTEN", value: ":5044", line: `NODE_LOGS_LISTEN=":5044"`},
		{name: "MIRROR_LOGINS", value: logins, line: `MIRROR_LOGINS="/var/lib/talos-manager/mirror-logins.json"`},
		{name: "BACKUP_DIR", value: "/home/ada/backups", line: `BACKUP_DIR="/var/lib/talos-manager/backups"`, warning: "/home/ada/backups are not moved"},
		{name: "ROBOT_URL", value: "http://127.0.0.1:1", line: `ROBOT_URL="http://127.0.0.1:1"`, warning: "loopback"},
		{name: "NODE_LOGS_LISTEN", value: "10.0.0.2:5044", warning: "is not moved"},
		{name: "MIRROR_LISTEN", value: ":5000", refusal: "port 5000 is in use"},
		{name: "BASIC_AUTH_PASSWORD", value: "caf\xe9", refusal: "not UTF-8"},
		{name: "OTEL_EXPORTER_OTLP_CERTIFICATE", value: "/home/ada/ca.pem", refusal: "refers to a local file"},
	} {
		d := &dataCopy{texts: map[string]string{}, files: map[string]string{}}
		err := d.addSettings(map[string]string{c.name: c.value, "TLS_CERT": "/home/ada/cert.pem", "TRUSTED_PROXIES": "0.0.0.0/0"}, newPlan())
		if checkError(t, c.name, err, c.refusal); err != nil {
			continue
		}

		rest := strings.NewReplacer(c.line+"\n", "", "\n", "").Replace(d.texts["settings"])
		if !strings.Contains(d.texts["settings"], c.line) || rest != `ACME_EMAIL="ops@example.com"HOST="https://manager.example.com"LISTEN=":443"` {
			t.Errorf("%s: the server gets\n%s", c.name, d.texts["settings"])
		}
		if warnings := strings.Join(d.warnings, "\n"); !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") {
			t.Errorf("%s: the warnings are %q", c.name, warnings)
		}
	}
}

func TestRecordsThatAreTiedToThisComputerAreFound(t *testing.T) {
	ctx, s, p := t.Context(), storetest.SQLite(t).Open(t), newPlan()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check := func(last map[string]string, refusal string, warnings ...string) {
		t.Helper()
		var c dataCopy
		checkError(t, "records", c.checkRecords(ctx, s, last, p), refusal)
		for _, want := range warnings {
			if !strings.Contains(strings.Join(c.warnings, "\n"), want) {
				t.Errorf("no warning has %q: %q", want, c.warnings)
			}
		}
	}

	cluster, account, server, install := fleet.NewID(), fleet.NewID(), fleet.NewID(), fleet.NewID()
	must(s.CreateCluster(ctx, fleet.Cluster{ID: cluster, Name: "prod", Endpoint: "https://192.0.2.1:6443", Secrets: []byte("x")}))
	must(s.CreateAccount(ctx, fleet.Account{ID: account, Name: "manual", Provider: fleet.Manual}))
	must(s.AddServer(ctx, fleet.Server{ID: server, AccountID: account, Provider: fleet.Manual, ProviderID: "203.0.113.7:22", Name: "tools", IPv4: "203.0.113.7"}))
	must(nil, s.SetBackupPlan(ctx, fleet.BackupPlan{ClusterID: cluster, Destination: "/home/ada/backups"}))
	must(s.CreateConfig(ctx, fleet.Config{ID: fleet.NewID(), Name: "base", Contents: fleet.Contents{
		Patches: []fleet.Patch{{Name: "logs", Text: "endpoint: tcp://10.0.0.2:5044/"}},
	}}, "ada"))
	must(nil, s.CreateOperation(ctx, fleet.Operation{ID: install, Kind: "server.install", ServerID: server, CreatedAt: time.Now()}, nil))
	check(nil, "are still active: server.install")

	must(nil, s.UpdateAndFence(ctx, install, func(fleet.Operation) (workflow.Change, error) { return workflow.Change{State: fleet.Failed}, nil }))
	check(map[string]string{"NODE_LOGS_LISTEN": ":5044", "HOST": "old.example.com"}, "",
		"lists its new server as tools", "10.0.0.2:5044 in patch logs", "cluster prod stay on the local machine", "did not finish on tools", "request it from https://old.example.com again after a reset")

	must(s.Assign(ctx, server, fleet.Assignment{ClusterID: cluster, Role: fleet.Worker}))
	check(nil, "would erase the manager")

	p.addresses = nil
	kms := map[string]string{"KMS_LISTEN": ":4050"}
	const key = "keys: [{slot: 0, kms: {endpoint: 'https://keys.example.com'}}]"
	check(kms, "", "KMS_LISTEN is set")
	must(nil, s.SetState(ctx, server, fleet.Known, fleet.Ready))
	must(nil, s.SetConfigDrift(ctx, server, 1, "hash", "other hash"))
	check(kms, "unapplied changes")
	must(nil, s.SetVolumeConfig(ctx, server, []byte(key)))
	check(kms, "kms keys in node tools")
	must(s.CreateConfig(ctx, fleet.Config{ID: fleet.NewID(), Name: "disks", Contents: fleet.Contents{Patches: []fleet.Patch{{Name: "keys", Text: key}}}}, "ada"))
	check(kms, "kms keys in patch keys")
	check(nil, "", "kms keys in patch keys")
}

func TestARollbackFindsTheDatabaseAfterAnyCrash(t *testing.T) {
	for _, c := range []struct {
		why, dir string
		files    map[string]string
		refusal  string
	}{
		{why: "before the rename", files: map[string]string{store.FileName: "data"}},
		{why: "after the rename", files: map[string]string{movedDatabase: "data"}},
		{why: "with the directory", dir: store.FileName, files: map[string]string{movedDatabase: "data"}},
		{why: "an earlier release made a new database", files: map[string]string{movedDatabase: "old", store.FileName: "data"}, refusal: "rename moved.db to"},
	} {
		f := folder(t.TempDir())
		err := errors.Join(os.MkdirAll(f.path(c.dir), 0o700), f.writeMark(app.MoveMark{State: app.MoveCopying}))
		for name, text := range c.files {
			err = errors.Join(err, os.WriteFile(f.path(name), []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}

		checkError(t, c.why, f.restore(), c.refusal)
		if text, err := os.ReadFile(f.path(store.FileName)); string(text) != "data" || f.has(app.MoveMarkFile) != (c.refusal != "") {
			t.Errorf("%s: the database has %q, %v; marked: %t", c.why, text, err, f.has(app.MoveMarkFile))
		}
	}
}
