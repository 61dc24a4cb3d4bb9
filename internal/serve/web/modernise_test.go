package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

func TestAnOldPatchIsPutInItsNewForm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addProdWithServers(t, "control-plane-1")
	ctx := t.Context()
	_, err := l.app.Manager.SaveConfig(ctx, "admin", fleet.Config{Name: "base"})
	must(t, err)
	_, err = l.app.Manager.UpdateCluster(ctx, "admin", c.ID, client.ClusterChange{Config: ptr("base")})
	must(t, err)
	ref := patches.LayerRef{Scope: fleet.ScopeConfig, Owner: "base"}
	const old = "# tuned for search\nmachine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n"
	_, err = l.app.Manager.SetLayer(ctx, "admin", ref, fleet.Contents{Patches: []fleet.Patch{{Name: "search", Text: old}}}, patches.SaveOptions{})
	must(t, err)

	p := l.get(t, "/modernise", http.StatusOK)
	p.assertText(t, "search", "Config base", "Deprecated")
	l.get(t, "/modernise?version=v1.9.0", http.StatusOK).assertText(t, "All patches are up to date")
	at := "/modernise?" + url.Values{"layer": {"config/base"}, "patch": {"search"}, "version": {"v1.14.1"}, "all": {"true"}}.Encode()
	p = l.get(t, at, http.StatusOK)
	p.assertText(t, "Patch search of config base", "Equivalent", "vm.max_map_count", "SysctlConfig", "# tuned for search", "control-plane-1", "patch migrate config/base search --talos-version v1.14.1 --all")
	if l.layerOf(t, ref).PatchText("search") != old {
		t.Fatal("looking has changed the patch")
	}
	p = l.submit(t, p, "/modernise/patch", url.Values{"why": {"1.14"}}, http.StatusOK)
	p.assertText(t, "Patch search of config base was migrated to Talos v1.14.1")
	if text := l.layerOf(t, ref).PatchText("search"); !strings.Contains(text, "kind: SysctlConfig") || !strings.Contains(text, "# tuned for search") {
		t.Errorf("the patch is\n%s", text)
	}
	l.get(t, "/modernise", http.StatusOK).assertText(t, "All patches are up to date")
	l.get(t, at, http.StatusOK).assertText(t, "Nothing to do")
}

func TestAnyTextIsModernised(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/modernise", http.StatusOK)
	fill := url.Values{"text": {"machine:\r\n  network:\r\n    hostname: node-1\r\n"}, "version": {"v1.14.1"}}
	p = l.submit(t, p, "/modernise/text", fill, http.StatusOK)
	p.assertText(t, "HostnameConfig", "hostname: node-1", "Equivalent", "is now HostnameConfig")
	fill.Set("version", "v1.10.0")
	l.submit(t, p, "/modernise/text", fill, http.StatusOK).assertText(t, "Nothing to do")
	l.submit(t, p, "/modernise/text", url.Values{"text": {"machine: ["}}, http.StatusUnprocessableEntity).assertText(t, "machine: [")
	l.submit(t, p, "/modernise/text", url.Values{"text": {""}}, http.StatusUnprocessableEntity).assertText(t, "no patch to migrate")
}
