package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
)

func TestAWarningShowsWhereAPatchIsWrittenPlannedAndUsed(t *testing.T) {
	t.Parallel()
	const (
		label   = "machine:\n  nodeLabels:\n    node-role.kubernetes.io/db: ''\n"
		warning = "a worker may not give itself the label node-role.kubernetes.io/db"
		way     = "rule create --match NAME --label node-role.kubernetes.io/db="
	)
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	at, patch := "/configs/"+f.config.ID, url.Values{"do": {"add"}, "name": {"label"}, "text": {label}}

	got := postForJSON[editorResponse](t, l, at+"/check", patch).Problems
	if len(got) != 1 || got[0].Severity != "warning" || got[0].Line != 3 || !strings.Contains(got[0].Message, warning) {
		t.Errorf("the editor: %+v", got)
	}
	l.submit(t, l.get(t, at+"/edit", http.StatusOK), at+"/plan", patch, http.StatusOK).assertText(t, "Warning for fabric-worker-1, fabric-worker-2", warning, way)

	l.addPatch(t, f, fleet.Patch{Name: "label", Text: label}, patches.SaveOptions{})
	for _, page := range []string{at, "/servers/" + f.servers[1].ID + "/config", "/clusters/" + f.cluster.ID + "/upgrade?ask=now&talos=" + f.cluster.TalosVersion} {
		l.get(t, page, http.StatusOK).assertText(t, "line 3", warning, way)
	}
}
