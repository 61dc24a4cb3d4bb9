package web_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos 1.14 accepts a file without a reboot but writes it only at the next boot. An apply therefore reboots that node, and no
// other server.
func TestAPlanCountsTheNodesThatAnApplyWouldReboot(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	upgraded := f.cluster
	upgraded.TalosVersion, upgraded.ConfigForm = "v1.14.1", f.cluster.TalosVersion
	must(t, l.store.PatchCluster(t.Context(), f.cluster, upgraded))
	must(t, l.store.SetState(t.Context(), f.servers[1].ID, fleet.Known, fleet.Ready))

	at := "/configs/" + f.config.ID
	patch := url.Values{"name": {"motd"}, "text": {"machine: {files: [{path: /var/etc/motd, op: create, permissions: 0o644, content: hello}]}"}}
	l.submit(t, l.get(t, at+"/edit", http.StatusOK), at+"/plan", patch, http.StatusOK).assertText(t, "3 servers; 1 node will reboot when you apply it")
}

func TestAHalfDoneUpgradeOfKubernetesShows(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	must(t, l.store.SetKubernetesVersions(t.Context(), f.cluster, "v1.36.0", "v1.36.1", fleet.KubernetesUpgrade{Version: "v1.36.1", Components: []string{fleet.APIServer}}))
	for _, at := range []string{"/clusters", "/clusters/" + f.cluster.ID} {
		l.get(t, at, http.StatusOK).assertText(t, "v1.36.0, v1.36.1 requested (partially upgraded to v1.36.1)")
	}
}
