package web_test

import (
	"testing"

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
