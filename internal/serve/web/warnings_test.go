package web_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func TestAWarningShowsWhereAPatchIsWrittenPlannedAndUsed(t *testing.T) {
	t.Parallel()
	const (
		label   = "machine:\n  nodeLabels:\n    node-role.kubernetes.io/db: ''\n"
		warning = "a worker cannot self-assign the label node-role.kubernetes.io/db"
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
	for _, path := range []string{at, "/servers/" + f.servers[1].ID + "/config", "/clusters/" + f.cluster.ID + "/upgrade?ask=now&talos=" + f.cluster.TalosVersion} {
		l.get(t, path, http.StatusOK).assertText(t, "line 3", warning, way)
	}
}

func TestTheWarningsOfManyServersArriveByTheStreamOrOnRequest(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	const warning = "a worker cannot self-assign the label"
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	cluster, err := l.app.Manager.CreateCluster(t.Context(), "admin", client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.5:6443", TalosVersion: "v1.13.3", KubernetesVersion: "v1.36.0"})
	must(t, err)
	servers := make([]fleet.Server, 101)
	for i := range servers {
		servers[i] = fleet.Server{ProviderID: fmt.Sprint(i), Name: fmt.Sprint("worker-", i), Architecture: fleet.AMD64, IPv4: fmt.Sprint("10.0.0.", i+1)}
	}
	l.storeServers(t, robot, servers...)
	for _, s := range servers {
		_, err := l.store.Assign(t.Context(), l.serverNamed(t, s.Name).ID, fleet.Assignment{ClusterID: cluster.ID, Role: fleet.Worker, InstallDisk: "eui.0000000000000001"})
		must(t, err)
	}

	layer := patches.LayerRef{Scope: fleet.ScopeRole, Owner: cluster.ID, Role: fleet.Worker}
	label := fleet.Patch{Name: "label", Text: "machine:\n  nodeLabels:\n    node-role.kubernetes.io/db: ''\n"}
	_, err = l.app.Manager.AddPatch(t.Context(), "admin", layer, label, -1, patches.SaveOptions{})
	must(t, err)

	p := l.get(t, page.LayerURL(layer, "", nil), http.StatusOK)
	p.assertText(t, "Used by 101 servers of prod", "Check now")
	waitForEvent(t, l.openStream(t, p), "patch", warning)
	l.get(t, page.LayerURL(layer, "", url.Values{"ask": {"now"}}), http.StatusOK).assertText(t, warning)
}
