package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
)

// The test goes by clicks alone from an empty manager and its guide to five Ready nodes on a simulated Hetzner. It accepts what
// the pages propose and uses no outside knowledge. The dedicated servers have two disks, with none chosen, and the install of
// the first control plane, whose address is the endpoint, stops. A second browser watches, and the first is reloaded halfway.
func TestAClusterIsMadeByClicks(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, 2)
	first := l.machines[0]
	first.SetFaults(func(f *world.Faults) { f.WrongHostKey = true }) // another machine answers at its address
	p := newSimulatedManager(t, l)
	p.start()
	b := openLoggedInTab(t, p)
	b.WaitForText("From nothing to the first cluster")
	takeScreenshots(b, "guide")
	b.Type("#guide-account-name", "robot")
	b.Type("#guide-account-user", l.login.User)
	b.Type("#guide-account-password", l.login.Password)
	b.ClickText("Try and add")
	b.WaitForText("3 servers known")

	b.ClickText("Settings")
	b.ClickText("Accounts")
	b.ClickText("Add an account")
	b.Type("#account-name", "cloud")
	b.Click("input[name=provider][value=hetzner_cloud]")
	b.Type("#account-token", l.token)
	b.ClickText("Try and add")
	b.WaitUntil("two accounts", "document.querySelectorAll('.card.account').length === 2")
	b.ClickText("Overview")
	b.WaitForText("5 servers known")
	b.Type("#guide-cluster-name", clusterName)
	b.ClickText("Create the cluster")
	b.ClickText("Assign them to " + clusterName)
	b.ClickText("Install Talos…")
	b.WaitForText("Install Talos on 5 servers")
	b.ClickText("Go on to the disks")
	b.WaitForText("What may be overwritten")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	takeScreenshots(b, "disks")
	b.ClickText("Go on to boot and config")
	b.ClickText("Show the plan")
	b.WaitForText("5 servers done in")
	takeScreenshots(b, "plan")
	b.Click("form[action='/install/start'] button.danger")
	onlooker := openLoggedInTab(t, p)
	onlooker.Navigate(b.Path())
	onlooker.WaitForText("control-plane-1", "worker-2")
	b.WaitForText("2 servers ask on which disk to install", "SSH answers with a host key that was not expected")
	b.Reload()
	takeScreenshots(b, "installs")
	b.ClickText("Install each on its smallest disk")
	b.WaitForText("Answered: 2 servers")
	first.SetFaults(func(f *world.Faults) { f.WrongHostKey = false })
	b.ClickText("Retry")
	b.WaitForText("Tried again at", "On which disk is Talos to be installed?")
	b.ClickText("Install on " + first.Disks[0].Name)
	l.waitForAllReady(ctx, t, p.client)
	for _, each := range []*webtest.Tab{b, onlooker} { // neither was reloaded
		each.WaitForText("5 done")
	}
	b.ClickText("Clusters")
	b.ClickText(clusterName)
	b.WaitForText("3 of 3 ready", "2 of 2 ready")
	takeScreenshots(b, "cluster")
	b.ClickText("Nodes")
	b.ClickText("Ask the nodes now")
	b.WaitForText("5 of 5 nodes answered", "3 members", "control-plane-2")
	takeScreenshots(b, "nodes")
	b.ClickText("Operations")
	b.Click("tbody a[href^='/operations/']")
	b.WaitForText("Done", "Timeline")
	takeScreenshots(b, "operation")
	b.ClickText("Overview")
	b.WaitUntil("the guide is gone", "!document.body.innerText.includes('From nothing to the first cluster')")
	takeScreenshots(b, "overview")
	b.ClickText("Servers")
	takeScreenshots(b, "servers")
	b.ClickText("worker-1")
	takeScreenshots(b, "server")
	l.changeSettingsByClicks(t, b, p.client)
	l.rebootByClicks(t, b, p.client)
	l.assertImageWrittenOnce()
	l.assertSingleEtcdCluster(ctx, p.client)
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

func openLoggedInTab(t *testing.T, p *managerProcess) *webtest.Tab {
	t.Helper()
	b := webtest.Open(t, p.url, webtest.Options{})
	b.Navigate("/")
	b.Type("#password", password)
	b.ClickText("Log in")
	b.WaitForText("Overview")
	return b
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
