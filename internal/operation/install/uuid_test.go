package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// uuidFromMeta returns the UUID override in the META partition of a machine's first disk.
func uuidFromMeta(t *testing.T, m *world.Machine) string {
	t.Helper()
	meta, err := world.ReadMeta(m.Disks[0])
	if err != nil {
		t.Fatal(err)
	}
	return meta[world.MetaUUIDOverride]
}

// encryptByNodeID adds a patch that encrypts the disks of all nodes with a nodeID key.
func encryptByNodeID(t *testing.T, l *operationtest.Lab, c fleet.Cluster) {
	t.Helper()
	const text = "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}, ephemeral: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}}}\n"
	ref := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}
	if _, err := l.Manager.AddPatch(t.Context(), "test", ref, fleet.Patch{Name: "disk-encryption", Text: text}, -1, patches.SaveOptions{}); err != nil {
		t.Fatal(err)
	}
}

// A UUID from which Talos cannot derive a disk key is overridden in META, once for all installs of the server.
func TestABadUUIDIsOverriddenByMETAOnceAndForAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		encryptByNodeID(t, l, c)
		m := l.Machine(t, "worker-1")
		m.UUID = "00000000-0000-0000-0000-d050996b1234"
		l.StartEngine(t, workflow.Options{})
		plane := l.StartInstall(t, "control-plane-1")
		refused := l.Wait(t, l.StartInstall(t, "worker-1").ID, 30*time.Second)
		if refused.State != fleet.Failed || !strings.Contains(refused.Error, "mostly one character") || !strings.Contains(refused.Hint, "mail to send") || !strings.Contains(refused.Hint, "--override-uuid") {
			t.Fatalf("%s: %s; hint: %s", refused.State, refused.Error, refused.Hint)
		}
		override := install.Options{OverrideUUID: true, Wipe: true}
		op, err := l.InstallOps.Install(t.Context(), "test", "worker-1", override)
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, plane.ID)
		op = l.WaitSuccess(t, op.ID)
		s := l.Server(t, "worker-1")
		if s.UUIDOverride == "" || fleet.CheckUUID(s.Name, s.UUIDOverride) != nil || s.NodeUUID() != s.UUIDOverride || s.LastNodeUUID != s.UUIDOverride {
			t.Fatalf("the override is %q, it ran as %q", s.UUIDOverride, s.LastNodeUUID)
		}
		wantLogInOrder(t, l, op, "META overrides it with UUID "+s.UUIDOverride, "config delivered to UUID "+s.UUIDOverride)
		if got := uuidFromMeta(t, m); got != s.UUIDOverride {
			t.Errorf("META says %q", got)
		}
		events, err := l.Store.Events(t.Context(), store.EventFilter{})
		if err != nil {
			t.Fatal(err)
		}
		audited := false
		for _, e := range events {
			audited = audited || e.Verb == "server.override-uuid" && strings.Contains(e.Text, s.UUIDOverride)
		}
		if !audited {
			t.Error("the override is not in the audit log")
		}
		// The next install keeps the override without being asked to.
		if err := l.Store.SetState(t.Context(), s.ID, fleet.Ready, fleet.Known); err != nil {
			t.Fatal(err)
		}
		op, err = l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitForReason(t, op.ID, "the image to be written")
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		wantLogInOrder(t, l, op, "META sets UUID "+s.UUIDOverride+" in place of the mainboard's")
		if again := l.Server(t, "worker-1"); again.UUIDOverride != s.UUIDOverride {
			t.Errorf("the override became %q", again.UUIDOverride)
		}
	})
}

// An override can be set by hand for the next install, and cleared again.
func TestAnOverrideIsNotedForTheNextInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"worker-1"}, nil)
		const uuid = "4c4c4544-0042-3510-8050-b4c04f384833"
		s, err := l.InstallOps.OverrideUUID(t.Context(), "test", "worker-1", strings.ToUpper(uuid))
		if err != nil || l.Server(t, "worker-1").UUIDOverride != uuid || s.NodeUUID() != uuid {
			t.Errorf("noted is %q, %v", s.UUIDOverride, err)
		}
		if _, err := l.InstallOps.OverrideUUID(t.Context(), "test", "worker-1", "4c4c4544-0042-3510-8050-000000000000"); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("one that is none: %v", err)
		}
		if _, err := l.InstallOps.OverrideUUID(t.Context(), "test", "worker-1", ""); err != nil || l.Server(t, "worker-1").UUIDOverride != "" {
			t.Errorf("taken back: %v", err)
		}
		if err := l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready); err != nil {
			t.Fatal(err)
		}
		if _, err := l.InstallOps.OverrideUUID(t.Context(), "test", "worker-1", uuid); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "recover-uuid") {
			t.Errorf("of a node that runs: %v", err)
		}
	})
}

func TestOneOfTwoServersWithOneUUIDIsGivenAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, []string{"worker-1"})
		twin := l.Machine(t, "worker-1")
		twin.UUID = l.Machine(t, "control-plane-1").UUID
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		refused := l.Wait(t, l.StartInstall(t, "worker-1").ID, 30*time.Second)
		if refused.State != fleet.Failed || !strings.Contains(refused.Error, "same SMBIOS UUID") || !strings.Contains(refused.Hint, "--override-uuid") {
			t.Fatalf("%s: %s; hint: %s", refused.State, refused.Error, refused.Hint)
		}
		op, err := l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{OverrideUUID: true, Wipe: true, Delivery: fleet.Push})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if s := l.Server(t, "worker-1"); uuidFromMeta(t, twin) != s.UUIDOverride || s.UUIDOverride == "" {
			t.Errorf("META says %q, the records %q", uuidFromMeta(t, twin), s.UUIDOverride)
		}
	})
}

// After a board change, disks encrypted by nodeID do not unlock. They do once META restores the old UUID.
func TestANodeIsRecoveredAfterItsBoardWasExchanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		encryptByNodeID(t, l, c)
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		old := l.Server(t, "control-plane-1")
		if _, err := l.InstallOps.RecoverUUID(t.Context(), "test", old.Name, ""); fleet.KindOf(err) != fleet.Refused || fleet.HintOf(err) == "" {
			t.Errorf("of a node that runs: %v", err)
		}
		m := l.Machine(t, "control-plane-1")
		const board = "4c4c4544-0042-3510-8050-b4c04f384833"
		m.SwapBoard(board)
		m.PowerOn()
		if err := l.Store.SetState(t.Context(), old.ID, fleet.Ready, fleet.Unhealthy); err != nil {
			t.Fatal(err)
		}
		seen := l.WaitSuccess(t, l.StartRescue(t, "control-plane-1").ID)
		wantLogInOrder(t, l, seen, "the mainboard was replaced", "Talos last ran here with UUID "+old.LastNodeUUID+", but the mainboard now has "+board, "server recover-uuid control-plane-1")
		written := m.Disks[0].BytesWritten()
		op, err := l.InstallOps.RecoverUUID(t.Context(), "test", "control-plane-1", "")
		if err != nil {
			t.Fatal(err)
		}
		op = l.WaitSuccess(t, op.ID)
		wantLogInOrder(t, l, op, "Talos is on disk", "META restores the previous "+old.LastNodeUUID, "is running with UUID "+old.LastNodeUUID+" again", "is Ready")
		s := l.Server(t, "control-plane-1")
		if s.UUIDOverride != old.LastNodeUUID || s.LastNodeUUID != old.LastNodeUUID || s.Facts.UUID != board || s.State != fleet.Ready || uuidFromMeta(t, m) != old.LastNodeUUID {
			t.Errorf("override %q, ran as %q, board %q, state %s, META %q", s.UUIDOverride, s.LastNodeUUID, s.Facts.UUID, s.State, uuidFromMeta(t, m))
		}
		if more := m.Disks[0].BytesWritten() - written; more > 8<<20 {
			t.Errorf("%d bytes were written to its disk", more)
		}
	})
}

func TestAnImpossibleUUIDRecoveryIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"worker-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		if _, err := l.InstallOps.RecoverUUID(t.Context(), "test", "worker-1", ""); fleet.KindOf(err) != fleet.Invalid || !strings.Contains(fleet.HintOf(err), "--uuid") {
			t.Errorf("no UUID is known: %v", err)
		}
		if _, err := l.InstallOps.RecoverUUID(t.Context(), "test", "worker-1", "00000000-0000-0000-0000-d050996b1234"); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("a UUID that is none: %v", err)
		}
		op, err := l.InstallOps.RecoverUUID(t.Context(), "test", "worker-1", "4C4C4544-0042-3510-8050-B4C04F384833")
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 30*time.Second); op.State != fleet.Failed || !strings.Contains(op.Error, "no disk of server worker-1 has Talos installed") {
			l.LogOperation(t, op)
			t.Errorf("%s: %s", op.State, op.Error)
		}
		if s := l.Server(t, "worker-1"); s.UUIDOverride != "" {
			t.Errorf("the override is %q", s.UUIDOverride)
		}
	})
}
