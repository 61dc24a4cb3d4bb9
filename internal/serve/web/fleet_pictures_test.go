package web_test

import (
	"net/http"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// The pages of 300 servers in mid-install, some of them failed, fit the screen. make screenshots also saves them.
func TestPicturesOfAFleet(t *testing.T) {
	tier.Integration(t, tier.Browser)
	t.Parallel()
	l := newLab(t)
	c := l.addInstallingFleet(t, 300)
	l.get(t, "/clusters/"+c.ID, http.StatusOK).assertText(t, "300 nodes")

	dir := screenshotDir()
	b := l.openTab(t, webtest.Options{}, "/")
	for name, path := range map[string]string{"fleet": "/", "fleet-installs": "/installs", "fleet-cluster": "/clusters/" + c.ID} {
		for look, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}} {
			if o.Dark && dir == "" {
				continue // it has the layout of the light one
			}
			b.Emulate(o)
			b.Navigate(path)
			if dir != "" {
				b.Screenshot(dir + "/" + name + "-" + look + ".webp")
			}
			assertFitsScreen(b, t, o.Phone)
		}
	}
}
