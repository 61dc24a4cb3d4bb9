package app_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// The test queries everything on a manager whose clusters, patches, variables and accounts hold secrets of every kind. No secret
// may appear, in any encoding, in a response, error, page, event, the log or the database, unless it was explicitly requested.
func TestSecretsOnlyAppearOnRequest(t *testing.T) {
	tier.Integration(t, tier.Slow)
	webhook, posted := startWebhook(t)
	l := newLab(t, map[string]string{"AUDIT_WEBHOOK": webhook})
	l.addAccounts()
	l.addClusters()
	l.addSecretPatches()
	l.install("cp-1", client.InstallOptions{})
	l.backUpAndRotateCAs()
	l.sendInvalidRequests()
	l.getAllRoutes()
	l.crawlPages()
	l.recordEvents()
	l.recordAuditLog(webhook, posted)
	l.output.assertNoSecrets(t, l.secrets)

	l.checkSearchFindsSecrets()
	l.checkRoutesAreAudited()
	l.scanDataFiles()
}

// getAllRoutes requests every GET route in the OpenAPI description.
func (l *lab) getAllRoutes() {
	l.Helper()
	var description struct {
		Paths map[string]map[string]struct{ Parameters []parameter }
	}
	l.must(json.Unmarshal(l.rawRequest("GET", "/openapi.json", nil), &description))
	n := 0
	for path, methods := range description.Paths {
		get, ok := methods["get"]
		if !ok || strings.HasSuffix(path, "/talosconfig") || strings.HasSuffix(path, "/kubeconfig") {
			continue // these hand out cluster credentials by design
		}
		for _, address := range l.routeURLs(path, get.Parameters) {
			l.rawRequest("GET", address, nil)
			n++
		}
	}
	if n < 150 {
		l.Errorf("only %d readings", n)
	}
}

// checkSearchFindsSecrets checks that the search finds each secret in the responses that are meant to contain it.
func (l *lab) checkSearchFindsSecrets() {
	l.Helper()
	ctx := l.Context()
	found := map[string]bool{}
	search := func(text string) {
		for _, s := range l.secrets {
			for _, form := range s.encodings() {
				found[s.what] = found[s.what] || strings.Contains(text, form)
			}
		}
	}
	for _, server := range []string{"cp-1", "worker-1", "metal-cp-1"} {
		m, err := l.MachineConfig(ctx, server, true)
		l.must(err)
		search(m.YAML)
	}

	for _, layer := range l.allLayers() {
		v, err := l.LayerWithSecrets(ctx, layer)
		l.must(err)
		text, err := json.Marshal(v)
		l.must(err)
		search(string(text))
	}

	for _, s := range l.secrets {
		if !found[s.what] && !s.notInConfig {
			l.Errorf("%s is not found where it is handed out: the search proves nothing for it", s.what)
		}
	}

	events, err := l.Events(ctx, client.EventFilter{})
	l.must(err)
	noted := map[string]int{}
	for _, e := range events.Items {
		noted[e.Verb]++
	}

	if noted["server.machine-config"] != 3 || noted["cluster.patches.secrets"] == 0 || noted["config.patches.secrets"] == 0 || noted["server.patches.secrets"] == 0 {
		l.Errorf("what was handed out is not noted: %v", noted)
	}
}

// scanDataFiles checks that the manager's files contain no unsealed secret.
func (l *lab) scanDataFiles() {
	l.Helper()
	files := 0
	l.must(filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "seal.key" {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		files++
		contents := corpus{}
		contents.add("file "+d.Name(), string(text))
		contents.assertNoSecrets(l.T, l.secrets)
		return nil
	}))
	if files == 0 {
		l.Error("there is no database")
	}
}
