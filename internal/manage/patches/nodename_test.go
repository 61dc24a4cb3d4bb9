package patches_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Earlier releases saved patches that rename a node. Such a patch no longer reaches a node, but it blocks nothing and can be removed.
func TestAStoredPatchThatRenamesANodeCanBeRemoved(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	s := ok(l.Store.Server(ctx, "worker-1"))(t)
	stored := fleet.Contents{Patches: []fleet.Patch{{Name: "name", Text: "machine: {network: {hostname: db-3}}"}}}
	must(t, l.Store.Edit(ctx, "save as an earlier release", nil, func(e *store.Edit) error {
		_, err := e.SaveLayer(ctx, store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: s.ID, Contents: stored, Verb: store.VerbSave, Actor: "test"})
		return err
	}))

	_, err := l.Renderer.MachineConfig(ctx, s)
	refused(t, "its machine config", err, fleet.Invalid, `server worker-1, patch "name": line 1`, "${hostname}")
	if broken := ok(l.BrokenConfigs(ctx))(t); len(broken) != 1 {
		t.Errorf("broken are %+v", broken)
	}
	if cfg := ok(l.Renderer.MachineConfigUnchecked(ctx, s))(t); !strings.Contains(string(cfg.YAML), "hostname: db-3") {
		t.Error("a backup lacks the patch")
	}
	if layer, _, err := l.Layer(ctx, onServer("worker-1")); err != nil || layer.PatchText("name") != stored.PatchText("name") {
		t.Errorf("its layer: %+v, %v", layer, err)
	}
	ok(l.AddPatch(ctx, "test", onServer("worker-1"), fleet.Patch{Name: "swap", Text: sysctl("vm.swappiness", "1")}, -1, patches.SaveOptions{}))(t)

	ok(l.RemovePatch(ctx, "test", onServer("worker-1"), "name", patches.SaveOptions{}))(t)
	if !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "hostname: worker-1") {
		t.Error("it does not have its name back")
	}
}
