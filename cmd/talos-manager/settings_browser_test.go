package main

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// changeSettingsByClicks saves a patch and applies it to all nodes that lack it. It then removes the patch and accepts the
// running config into the settings.
func (l *lab) changeSettingsByClicks(t *testing.T, b *webtest.Tab, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	cluster, err := c.Cluster(ctx, clusterName)
	if err != nil {
		t.Fatal(err)
	}
	layer := client.LayerRef{Scope: client.ScopeCluster, Owner: cluster.ID}
	if _, err := c.AddPatch(ctx, layer, client.NewPatch{Patch: client.Patch{Name: "swap", Text: "machine: {sysctls: {vm.swappiness: \"1\"}}"}}); err != nil {
		t.Fatal(err)
	}

	b.Navigate("/layers/cluster/" + cluster.ID)
	b.WaitForText("5 nodes do not run the saved machine config yet")
	takeScreenshots(b, "not-applied")
	b.ClickText("Apply to 5 nodes…")
	b.WaitForText("Effective on apply: machine.sysctls", "A node that needs a reboot is drained first")
	takeScreenshots(b, "apply")
	b.ClickText("Apply machine config to 5 nodes")
	eventually(t, "all nodes run the settings", func() bool {
		now, err := c.Layer(ctx, layer)
		return err == nil && len(now.NotOn) == 0
	})

	if _, err := c.RemovePatch(ctx, layer, "swap", client.LayerSave{}); err != nil {
		t.Fatal(err)
	}
	worker, err := c.Server(ctx, "worker-1")
	if err != nil {
		t.Fatal(err)
	}
	b.Navigate("/servers/" + worker.ID + "/config")
	b.ClickText("Check for drift")
	b.WaitForText("The node is out of sync", "only on the node")
	takeScreenshots(b, "differs")
	b.ClickText("Accept running config…")
	b.WaitForText("all 5 nodes match")
	takeScreenshots(b, "accept")
	b.ClickText("Accept and save")
	b.WaitForText("Updated cluster " + clusterName)
	if now, err := c.Layer(ctx, layer); err != nil || len(now.NotOn) > 0 || len(now.Patches) != 1 {
		t.Errorf("the settings are %+v, %v", now, err)
	}
}
