package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// seedExtensionPages gives prod and one of its nodes extensions, which the pages of both then show.
func (l *lab) seedExtensionPages(t testing.TB) []string {
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	e := managetest.AddExtension(t, l.app.Manager, "an-agent-with-a-name-that-is-far-too-long-for-a-phone", "v1.0.0-rc.1")
	must(t, l.store.SetExtension(t.Context(), fleet.ScopeCluster, c.ID, e.Digest))
	must(t, l.store.SetExtension(t.Context(), fleet.ScopeServer, l.serverNamed(t, "server-1").ID, managetest.AddExtension(t, l.app.Manager, "hello", "v2").Digest))
	return []string{"/clusters/prod/extension/upload"}
}

func TestAnUploadedExtensionLeadsToItsPlan(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 1)
	upload := func(at string, file []byte, want int) *parsedPage {
		return l.upload(t, at+"/extension/upload", file, url.Values{}, want)
	}
	at := "/clusters/" + c.ID
	l.get(t, at+"/extension/install", http.StatusOK).assertText(t, "Install an extension on prod", "Upload and validate")

	upload(at, make([]byte, 2*page.MaxFormBytes), http.StatusUnprocessableEntity).assertText(t, "not a tar, tar.gz or zip archive")
	faulty := managetest.ExtensionArchive(t, "hello", "v1", managetest.WithFile(t, "rootfs/etc/<b>", "x"), managetest.WithFile(t, "rootfs/usr/lib/modules/a.ko", "x"))
	upload(at, faulty.Bytes(), http.StatusUnprocessableEntity).
		assertText(t, "The extension was rejected", "rootfs/etc/<b>: extensions cannot have files at this path", "only kernel modules that were signed", "Upload and validate")

	first := managetest.AddExtension(t, l.app.Manager, "hello", "v1")
	changed := managetest.ExtensionArchive(t, "hello", "v1", managetest.WithFile(t, "rootfs/usr/local/share/a", "x")).Bytes()
	for _, at := range []string{at, "/servers/" + nodes[1].ID} {
		p := upload(at, changed, http.StatusOK)
		second, err := l.store.Extension(t.Context(), "hello")
		must(t, err)
		p.assertText(t, "Uploaded hello v1. No node has changed yet", "v1 was already uploaded with different files, as "+first.ID(), "Plan", second.ID())
		l.get(t, at+"/extension/upload", http.StatusOK).assertText(t, "Previous uploads", first.ID(), second.ID())
	}
}

func TestClustersAndServersShowTheirExtensions(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 9)
	l.addRunningCluster(t, robot, "other", 1, 0)
	v1, v2 := managetest.AddExtension(t, l.app.Manager, "hello", "v1"), managetest.AddExtension(t, l.app.Manager, "hello", "v2")
	must(t, l.store.SetExtension(ctx, fleet.ScopeCluster, c.ID, v1.Digest))
	for i, v := range nodes {
		if i >= 3 {
			must(t, l.store.SetExtension(ctx, fleet.ScopeServer, v.ID, v2.Digest))
		}
		if i > 0 {
			must(t, l.store.SetNodeImage(ctx, v.ID, fleet.NodeImage{OwnExtensions: []string{v1.ID()}}))
		}
	}

	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "hello v1 On 2 of 3 nodes Remove…", "hello v2 On 0 of 7 nodes Only for prod-w-", "and 2 more")
	l.get(t, "/servers/"+nodes[1].ID, http.StatusOK).assertText(t, "hello v1 Installed From cluster prod Status and logs of ext-hello")
	l.get(t, "/servers/"+nodes[3].ID, http.StatusOK).assertText(t, "hello v2 Version mismatch Remove…")
	l.get(t, "/clusters/prod/upgrade?talos=current", http.StatusOK).assertText(t, "Current version Only the schematic and the extensions change")
	l.get(t, "/clusters/other/extension/remove", http.StatusOK).assertText(t, "other has no custom extensions")
	if text := l.get(t, "/clusters/other", http.StatusOK).text(); strings.Contains(text, "Custom extensions") {
		t.Errorf("a cluster without extensions has their card: %s", text)
	}
	for path, want := range map[string]bool{"/clusters/prod": true, "/clusters/other": false, "/servers/" + nodes[1].ID: false, "/servers/" + nodes[3].ID: true} {
		if got := strings.Contains(l.get(t, path, http.StatusOK).text(), "Remove extension…"); got != want {
			t.Errorf("%s offers to remove an extension: %v", path, got)
		}
	}
}

func TestTheRemedyForAWaitingServiceFillsInTheRecipe(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.addRunningCluster(t, robot, "prod", 1, 0)
	link := page.RemedyLinks([]fleet.Remedy{fleet.ServiceConfigCommand("prod", "hello")})[0].Value

	p := l.submit(t, l.get(t, link, http.StatusOK), "/recipes/extension-service-config", url.Values{"p_environment": {"A=1"}}, http.StatusOK)
	p.assertText(t, "hello-config", `name: "hello"`, "cluster prod")
}
