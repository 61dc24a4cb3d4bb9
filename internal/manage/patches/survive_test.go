package patches_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// A running node would never boot again with different encryption. Plan and save both reject the change, and suggest saving it
// for the next install. For servers that are not nodes, it is an ordinary patch.
func TestEncryptionOfNodesThatRunIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	const guide = "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}, ephemeral: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}}}\n"
	ctx, p := t.Context(), fleet.Patch{Name: "disks", Text: guide}
	plan := func(next bool) patches.Plan {
		change := layerChange(onCluster("prod"), p)
		change.NextInstall = next
		return ok(l.Plan(ctx, change, patches.PlanOptions{}))(t)
	}
	if result := plan(false); result.Refusal != nil || len(result.Broken) != 0 {
		t.Errorf("servers without Talos: %v, %+v", result.Refusal, result.Broken)
	}
	l.SetServerState(t, "worker-1", fleet.Ready)
	result := plan(false)
	refused(t, "plan", result.Refusal, fleet.Invalid, "would break server worker-1: the node is running: STATE is unencrypted on disk", "--next-install")
	if len(result.Broken) != 1 || len(result.Groups) != 1 || result.Groups[0].Servers[0].Name != "control-plane-1" {
		t.Errorf("plan: %+v, broken %+v", describeGroups(result), result.Broken)
	}
	_, err := l.AddPatch(ctx, "test", onCluster("prod"), p, -1, patches.SaveOptions{})
	refused(t, "save", err, fleet.Invalid, "never come back", "--next-install")

	if result := plan(true); result.Refusal != nil || len(result.Broken) != 0 {
		t.Errorf("for the next install: %v, %+v", result.Refusal, result.Broken)
	}
	ok(l.AddPatch(ctx, "test", onCluster("prod"), p, -1, patches.SaveOptions{NextInstall: true}))(t)
	ok(l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "more", Text: sysctl("vm.a", "1")}, -1, patches.SaveOptions{}))(t)
	_, err = l.RemovePatch(ctx, "test", onCluster("prod"), "disks", patches.SaveOptions{})
	refused(t, "taken away", err, fleet.Invalid, "no key would be configured to unlock it", "--next-install")
}

// The node's actual disks count, not the settings saved for its next install. Those can be reverted until a disk is created with
// them, whatever else is saved in between.
func TestEncryptionForTheNextInstallCanBeTakenBack(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	l.SetServerState(t, "worker-1", fleet.Ready)
	ctx, s := t.Context(), ok(l.Store.Server(t.Context(), "worker-1"))(t)
	observeVolumes := func() { // its volumes now match the records
		runs := ok(l.Renderer.MachineConfig(ctx, s))(t).YAML
		must(t, l.Store.SetVolumeConfig(ctx, s.ID, ok(patches.StableVolumeSettings(runs, runs))(t)))
	}
	observeVolumes()

	more := fleet.Patch{Name: "more", Text: sysctl("vm.a", "1")}
	disks := fleet.Patch{Name: "disks", Text: "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n"}
	ok(l.AddPatch(ctx, "test", onCluster("prod"), disks, -1, patches.SaveOptions{NextInstall: true}))(t)
	ok(l.AddPatch(ctx, "test", onCluster("prod"), more, -1, patches.SaveOptions{}))(t)
	without := layerChange(onCluster("prod"), more)
	if result := ok(l.Plan(ctx, without, patches.PlanOptions{}))(t); result.Refusal != nil || len(result.Broken) > 0 {
		t.Errorf("plan: %v, %+v", result.Refusal, result.Broken)
	}
	ok(l.RemovePatch(ctx, "test", onCluster("prod"), "disks", patches.SaveOptions{}))(t)

	ok(l.AddPatch(ctx, "test", onCluster("prod"), disks, -1, patches.SaveOptions{NextInstall: true}))(t)
	observeVolumes()
	if result := ok(l.Plan(ctx, without, patches.PlanOptions{}))(t); result.Refusal == nil || len(result.Broken) != 1 {
		t.Errorf("plan for an encrypted disk: %v, %+v", result.Refusal, result.Broken)
	}
	_, err := l.RemovePatch(ctx, "test", onCluster("prod"), "disks", patches.SaveOptions{})
	refused(t, "the disk is encrypted now", err, fleet.Invalid, "EPHEMERAL is encrypted on disk", "--next-install")

	ok(l.RemovePatch(ctx, "test", onCluster("prod"), "disks", patches.SaveOptions{NextInstall: true}))(t)
	ok(l.AddPatch(ctx, "test", onCluster("prod"), disks, -1, patches.SaveOptions{}))(t) // matches the disk
}

// A volume with user data is rejected the same way, with a hint that suits it.
func TestEncryptionOfAVolumeWithDataIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	const data = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: '!system_disk'}, minSize: 10GiB}\n"
	l.setPatches(t, onCluster("prod"), fleet.Patch{Name: "data", Text: data})
	l.SetServerState(t, "worker-1", fleet.Ready)

	encrypt := func(p *fleet.Patch) { p.Text += "encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n" }
	_, err := l.UpdatePatch(t.Context(), "test", onCluster("prod"), "data", encrypt, patches.SaveOptions{})
	refused(t, "save", err, fleet.Invalid, "wipe it with talosctl wipe disk", "--next-install")
	ok(l.RemovePatch(t.Context(), "test", onCluster("prod"), "data", patches.SaveOptions{}))(t)
	p := fleet.Patch{Name: "data", Text: data}
	encrypt(&p)
	ok(l.AddPatch(t.Context(), "test", onCluster("prod"), p, -1, patches.SaveOptions{}))(t)
}
