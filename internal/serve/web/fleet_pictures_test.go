package web_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// Takes screenshots of 300 servers in mid-install, some of them failed. Run it with make screenshots.
func TestPicturesOfAFleet(t *testing.T) {
	t.Parallel()
	dir := screenshotDir()
	if dir == "" {
		return
	}
	l := newLab(t)
	c := l.addInstallingFleet(t, 300)
	b := l.openTab(t, webtest.Options{}, "/")
	for name, path := range map[string]string{"fleet": "/", "fleet-installs": "/installs", "fleet-cluster": "/clusters/" + c.ID} {
		for look, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}} {
			b.Emulate(o)
			b.Navigate(path)
			b.Screenshot(dir + "/" + name + "-" + look + ".webp")
		}
	}
}

// Takes screenshots of clusters with made-up usage, because real history takes an hour. The README shows "cluster".
func TestPicturesOfAFleetWithUsage(t *testing.T) {
	t.Parallel()
	dir := screenshotDir()
	if dir == "" {
		return
	}
	for name, size := range map[string]struct{ nodes, down int }{
		"cluster": {6, 0}, "cluster-unsampled": {1, 0}, "cluster-1": {1, 0}, "cluster-down": {6, 1}, "cluster-300": {300, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			robot, _ := l.addAccounts(t)
			c, nodes := l.addRunningCluster(t, robot, "prod", min(size.nodes, 3), max(size.nodes-3, 0))
			l.seedInstalls(t, c, nodes)
			if size.nodes > 3 {
				l.seedPool(t, c, "web", nodes[3:]...)
			}
			l.markOff(t, c, nodes[size.nodes-size.down:]...)
			if name != "cluster-unsampled" {
				l.seedUsage(t, "prod", 5*size.down)
				must(t, l.store.AddBackup(t.Context(), fleet.Backup{ID: fleet.NewID(), ClusterID: c.ID, At: time.Now().Add(-time.Hour)}))
			}
			if name == "cluster" { // makes room for all nodes
				for _, p := range []fleet.Precaution{
					fleet.PrecautionBackup, fleet.PrecautionAlertChannel, fleet.PrecautionRestoreTest, fleet.PrecautionDataCentres,
					fleet.PrecautionSecondPlace,
				} {
					must(t, l.app.Manager.SetPrecautionDismissed(t.Context(), "admin", c, p, true))
				}
			}

			b := l.openTab(t, webtest.Options{}, "/")
			for suffix, path := range map[string]string{"-": "/clusters/prod", "-home-": "/"} {
				b.Navigate(path)
				for look, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}} {
					b.Emulate(o)
					b.SetWidth(1440)
					b.Screenshot(dir + "/" + name + suffix + look + ".webp")
				}
				b.Emulate(webtest.Options{Phone: true, Dark: true})
				b.FullScreenshot(dir + "/" + name + suffix + "phone.webp")
			}
		})
	}
}
