package web_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// notedFleet leaves out account cloud, server web-1 and the patches of the control planes.
const notedFleet = `{kind: Account, name: robot, provider: hetzner_robot, user: "` + robotUser + `", password: {secret: robot}}
--- {kind: Notifier, name: ops, via: webhook, address: {secret: ops}}
--- {kind: Schematic, name: storage, customization: {extraKernelArgs: [quiet]}}
--- {kind: Rule, name: databases, match: db, labels: {tier: db}}
---
kind: Config
name: base
variables: {zone: a}
patches:
  - {name: sysctls, patch: {machine: {sysctls: {vm.swappiness: "1"}}}}
  - {name: inotify, patch: {machine: {sysctls: {fs.inotify.max_user_watches: "99999"}}}}
---
kind: Cluster
name: prod
endpoint: https://198.51.100.7:6443
workers: {patches: [{name: maps, patch: {machine: {sysctls: {vm.max_map_count: "262144"}}}}]}
policy: {channel: patch, windows: ["Sat 02:00-06:00"]}
gates: {nodes: {}}
backups: {to: FOLDER, recipient: RECIPIENT}
---
kind: Server
name: db-1
cluster: prod
role: worker
variables: {rack: r7}
patches: [{name: ports, patch: {machine: {sysctls: {net.core.somaxconn: "4096"}}}}]
`

// applyNotedFleet applies notedFleet from a file whose name looks like HTML.
func (l *lab) applyNotedFleet(t *testing.T) {
	t.Helper()
	l.addProdWithServers(t, "db-1", "web-1")
	chat := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(chat.Close)
	_, err := l.store.CreateNotifier(t.Context(), fleet.Notifier{Name: "ops", Kind: fleet.Webhook, Address: chat.URL})
	must(t, err)
	_, recipient, err := backup.GenerateKey()
	must(t, err)

	text := strings.NewReplacer("FOLDER", t.TempDir(), "RECIPIENT", recipient).Replace(notedFleet)
	_, err = l.app.Files.Apply(t.Context(), "test", client.FleetFiles{Files: []client.File{{Name: "<b>.yaml", Text: text}}})
	must(t, err)
}

func TestPagesSayWhatFilesHad(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.applyNotedFleet(t)

	const undoes = ". The next apply reverts changes "
	const here, it, them = undoes + "made here.", undoes + "to it.", undoes + "to them."
	const exceptSecret = undoes + "made here, except to secrets that the files only reference."
	for path, want := range map[string][]string{
		"/accounts":                           {"1" + exceptSecret},
		"/notifiers":                          {"2" + exceptSecret},
		"/schematics/storage/edit":            {"3" + here},
		"/rules/databases":                    {"4" + here},
		"/configs/base/settings":              {"6" + here},
		"/configs/base/variables":             {"8: zone" + it},
		"/configs/base":                       {"10: inotify, sysctls" + them},
		"/configs/base/edit?patch=inotify":    {"11" + here},
		"/configs/base/edit":                  nil,
		"/layers/cluster/prod":                nil,
		"/layers/role/prod?role=controlplane": nil,
		"/layers/role/prod?role=worker":       {"16: maps" + it},
		"/clusters/prod/settings":             {"17" + here, "18: nodes" + it, "13" + here},
		"/clusters/prod/backup-plan":          {"19" + exceptSecret},
		"/servers/db-1/assign":                {"21" + here},
		"/servers/db-1/config":                {"26: ports" + it, "25: rack" + it},
		"/servers/web-1/assign":               nil,
	} {
		var got []string
		for _, note := range l.get(t, path, http.StatusOK).byClass("file-note") {
			got = append(got, strings.TrimPrefix(textOf(note), "Managed by <b>.yaml, line "))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has the notes %q, want %q", path, got, want)
		}
	}
}

func TestTheExportIsDownloadedWithoutSecrets(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	if !l.get(t, "/settings", http.StatusOK).linksTo("/settings/fleet.yaml") {
		t.Error("the settings have no link to the export")
	}

	r, err := l.browser.Get(l.server.URL + "/settings/fleet.yaml")
	must(t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(t, err)
	if got := r.Header.Get("Content-Disposition"); got != `attachment; filename="fleet.yaml"` {
		t.Errorf("the download is %q", got)
	}
	if text := string(body); !strings.Contains(text, "name: robot") || strings.Contains(text, robotPassword) || strings.Contains(text, cloudToken) {
		t.Errorf("the export is\n%s", text)
	}
}
