package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
)

// The test goes by clicks alone from the link that a manager without HOST and password prints to five Ready nodes on a simulated
// Hetzner. Each server has two disks, and both hold data on one of them. A second browser watches the installs.
func TestAClusterIsMadeByClicks(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5, 0)
	full := l.machines[4]
	for _, disk := range full.Disks {
		if err := rescuehost.WriteRAIDMember(disk, 0, 100<<30, "rescue:0", 1, 2); err != nil {
			t.Fatal(err)
		}
	}
	seeded := full.Disks[1].BytesWritten()
	p, link, madePassword := startWithoutSettings(t, l)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	b := webtest.Open(t, p.url, webtest.Options{})
	b.Navigate(link)
	if place := webtest.Eval[string](b, "location.href + document.referrer"); place != p.url+"/" {
		t.Errorf("after the link, address and referrer are %q", place)
	}
	makeFirstCluster(t, b, l)

	onlooker := webtest.Open(t, p.url, webtest.Options{})
	onlooker.Navigate(link)
	onlooker.WaitForText("This link has been used or has expired", "The password is in the file")
	takeScreenshots(onlooker, "used-link")
	onlooker.Type("#password", madePassword)
	onlooker.ClickText("Log in")
	onlooker.WaitForText("Overview")
	onlooker.Navigate(b.Path())
	b.WaitForText("Write the image")
	takeScreenshots(b, "installs")
	l.waitForAllReady(ctx, t, p.client)
	for _, each := range []*webtest.Tab{b, onlooker} { // neither was reloaded
		each.WaitForText("5 of 5 done", clusterName+" is healthy", "Download kubeconfig", "Production checklist")
	}
	takeScreenshots(b, "installed")
	b.ClickText("Open " + clusterName)
	b.WaitForText("Healthy", "5 nodes", "control-plane-2")
	takeScreenshots(b, "first-cluster")
	b.ClickText("Operations")
	b.Click("tbody a[href^='/operations/']")
	b.WaitForText("Done")
	takeScreenshots(b, "operation")
	b.ClickText("Overview")
	b.WaitUntil("the guide is gone", "!document.body.innerText.includes('Your first cluster')")
	takeScreenshots(b, "overview")
	b.ClickText("Servers")
	takeScreenshots(b, "servers")
	b.ClickText("worker-1")
	takeScreenshots(b, "server")
	l.changeSettingsByClicks(t, b, p.client)
	l.rebootByClicks(t, b, p.client)
	l.assertSingleEtcdCluster(ctx, p.client)

	if n := full.Disks[1].BytesWritten() - seeded; n > 0 {
		t.Errorf("%d bytes were written to the disk with data that was not ticked", n)
	}
	if _, code, _ := strings.Cut(link, "="); strings.Count(p.out.String(), code) != 1 {
		t.Error("the code of the link is in the log")
	}
	l.machines = l.machines[:4] // the others, whose disks were blank
	l.assertImageWrittenOnce()
}

// startWithoutSettings starts a manager without HOST and password. It returns the path of its login link, and the password that it made.
func startWithoutSettings(t *testing.T, l *lab) (p *managerProcess, link, madePassword string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	p = newSimulatedManager(t, l, "HOST=", "BASIC_AUTH_PASSWORD=", "DATA_DIR="+dir)
	p.launch()
	eventually(t, "serve prints a link", func() bool {
		link = strings.TrimSpace(regexp.MustCompile(`/login\?code=\w+\n`).FindString(p.out.String()))
		return link != ""
	})

	text, err := os.ReadFile(filepath.Join(dir, "password"))
	if err != nil {
		t.Fatal(err)
	}
	madePassword = strings.TrimSpace(string(text))
	if p.client, err = client.New(client.Options{URL: p.url, Password: madePassword}); err != nil {
		t.Fatal(err)
	}
	p.waitForAPI()
	return p, link, madePassword
}

// makeFirstCluster goes from the guide to the start of the installs, and counts the clicks.
func makeFirstCluster(t *testing.T, b *webtest.Tab, l *lab) {
	t.Helper()
	typeInto := func(css, text string) { // typing is not counted
		webtest.Eval[bool](b, fmt.Sprintf("(document.querySelector(%q).focus(), true)", css))
		b.SendKeys(text)
	}
	b.WaitForText("Your first cluster")
	takeScreenshots(b, "guide")
	before := b.Clicks()
	typeInto("#guide-user", l.login.User)
	typeInto("#guide-password", l.login.Password)
	b.ClickText("List my servers")
	for range l.machines {
		b.Click("input[name=server]:not(:checked)")
	}
	takeScreenshots(b, "wizard")
	b.ClickText("Restart 5 servers and inspect their disks")

	b.WaitForText("5 servers done in", "Choose a disk", "there is no one-time code")
	b.Click(".disk-pick.deletes input")
	b.WaitForText("Will be deleted", l.machines[4].Disks[0].Serial)
	takeScreenshots(b, "disks")
	typeInto("#wizard-start-confirm", clusterName)
	takeScreenshots(b, "plan")
	b.ClickText("Install Talos on 5 servers")
	b.WaitForText("of 5 done")
	if clicks := b.Clicks() - before; clicks > 9 {
		t.Errorf("the first cluster took %d clicks, want at most 9", clicks)
	}
}

// takeScreenshots saves the page in light, dark and phone variants if SCREENSHOTS names a directory, as in make screenshots.
func takeScreenshots(b *webtest.Tab, name string) {
	dir := os.Getenv("SCREENSHOTS")
	if dir == "" {
		return
	}
	for variant, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}} {
		b.Emulate(o)
		b.Screenshot(filepath.Join(dir, name+"-"+variant+".webp"))
	}
	b.Emulate(webtest.Options{})
}

// waitForAllReady waits until the manager reports every server as a ready node.
func (l *lab) waitForAllReady(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	eventually(t, "all nodes are Ready", func() bool {
		all, err := c.Servers(ctx, client.ServerFilter{})
		if err != nil || len(all.Items) != len(l.machines) {
			return false
		}
		for _, s := range all.Items {
			if s.State != "ready" {
				return false
			}
		}
		return true
	})
}
