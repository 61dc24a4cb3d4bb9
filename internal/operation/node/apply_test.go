package node_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// applyConfig applies a node's machine config and waits for success.
func applyConfig(t *testing.T, l *operationtest.Lab, actor, name, options string) fleet.Operation {
	t.Helper()
	op := l.StartAs(t, actor, verb.Apply, name, options)
	if actor == operationtest.CrashActor {
		return l.WaitSuccessAfterCrashes(t, op.ID)
	}
	return l.WaitSuccess(t, op.ID)
}

func TestAConfigIsAppliedInEveryMode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"1\"}}")
		checkApplyModes(t, l)
	})
}

// checkApplyModes applies a config in every mode to the only control plane of a Talos 1.14 cluster.
func checkApplyModes(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	const name = "control-plane-1"
	refused := func(options string, text ...string) {
		t.Helper()
		_, err := l.Ops.Start(t.Context(), "test", verb.Apply.Kind, name, []byte(options))
		for _, words := range text {
			if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error()+" "+fleet.HintOf(err), words) {
				t.Errorf("%s: %v; %s", options, err, fleet.HintOf(err))
			}
		}
	}
	wantDifferingFields(t, l, name, 1)
	l.WantLog(t, applyConfig(t, l, "test", name, `{"yes": true}`), "Effective on apply: machine.sysctls[\"vm.swappiness\"].")
	wantDifferingFields(t, l, name, 0)
	wantOutdatedNodes(t, l, 0)
	if d := l.ConfigDiff(t); d != "" {
		t.Errorf("it differs in %s", d)
	}
	l.WantLog(t, applyConfig(t, l, "test", name, ``), "already runs the saved machine config")

	// A trial ends by itself unless it is kept. Nothing else is applied meanwhile.
	l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"2\"}}")
	wantOutdatedNodes(t, l, 1)
	l.WantLog(t, applyConfig(t, l, "test", name, `{"mode": "try", "yes": true}`), "reverts to its previous config", "server keep "+name, "server revert "+name)
	if d := l.ConfigDiff(t); d != "" {
		t.Errorf("what it tries differs in %s", d)
	}
	l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"3\"}}")
	refused(`{"yes": true}`, "staged or in try mode", "server reboot "+name)
	time.Sleep(2 * l.WorldSecond() * 60)
	if d := l.ConfigDiff(t); !strings.Contains(d, "vm.swappiness") {
		t.Errorf("after the trial it differs in %q", d)
	}
	l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"2\"}}")
	applyConfig(t, l, "test", name, `{"mode": "try", "yes": true}`)
	applyConfig(t, l, "test", name, `{"yes": true}`)
	time.Sleep(2 * l.WorldSecond() * 60)
	if d := l.ConfigDiff(t); d != "" {
		t.Errorf("what was kept differs in %s", d)
	}

	checkPatchTrial(t, l, name)

	// etcd's arguments need a reboot, and the only control plane is not rebooted without consent.
	l.SetPatch(t, "etcd", "cluster: {etcd: {extraArgs: {quota-backend-bytes: \"4294967296\"}}}")
	refused(`{"yes": true}`, "has no quorum", "server apply "+name+" --lose-quorum")
	l.WantLog(t, applyConfig(t, l, "test", name, `{"mode": "no-reboot", "yes": true}`), "Takes effect after the next reboot: cluster.etcd.extraArgs", "server reboot "+name)
	wantPendingReboot(t, l, name, "cluster.etcd.extraArgs")
	wantDifferingFields(t, l, name, 0)
	wantPendingReboot(t, l, name, "cluster.etcd.extraArgs")

	// The disk encryption stays unchanged; the rest is applied.
	l.SetPatch(t, "disks", "apiVersion: v1alpha1\nkind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, static: {passphrase: secret-phrase}}]}")
	l.SetPatch(t, "etcd", "cluster: {etcd: {extraArgs: {quota-backend-bytes: \"2147483648\"}}}")
	op := applyConfig(t, l, operationtest.CrashActor, name, `{"yes": true, "loseQuorum": true}`)
	l.WantLog(t, op, "left unchanged on the node: STATE is unencrypted on disk", "is now cordoned", "reachable after the reboot", "Effective on apply: cluster.etcd.extraArgs")
	wantPendingReboot(t, l, name, "")
	if d := l.ConfigDiff(t); !strings.HasPrefix(d, "VolumeConfig STATE") || strings.Contains(d, "etcd") {
		t.Errorf("it differs in %s", d)
	}
	l.WantLog(t, applyConfig(t, l, "test", name, `{"yes": true}`), "left unchanged on the node", "already runs the saved machine config")

	// A node whose install has stopped also gets its config, which may have been the cause.
	becomes := func(from, to fleet.State) {
		t.Helper()
		if err := l.Store.SetState(t.Context(), l.ServerID(t, name), from, to); err != nil {
			t.Fatal(err)
		}
	}
	becomes(fleet.Ready, fleet.Broken)
	l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"5\"}}")
	l.WantLog(t, applyConfig(t, l, "test", name, `{"yes": true}`), "Effective on apply: machine.sysctls")
	l.SetPatch(t, "etcd", "cluster: {etcd: {extraArgs: {quota-backend-bytes: \"3221225472\"}}}")
	refused(`{"yes": true}`, "has no quorum") // etcd runs on it, whatever its recorded state
	op = applyConfig(t, l, "test", name, `{"yes": true, "loseQuorum": true}`)
	l.WantLog(t, op, "requested a reboot from Talos", "Effective on apply: cluster.etcd.extraArgs")
	if l.LogContains(t, op.ID, "is now cordoned") {
		t.Error("a server that is no node was drained")
	}
	becomes(fleet.Broken, fleet.Ready)
}

// checkPatchTrial makes a node try a patch that is not saved yet.
func checkPatchTrial(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	const order = `{"mode": "try", "yes": true, "patch": "machine: {sysctls: {vm.swappiness: \"9\"}}", "as": "swap", "layer": "cluster/prod"}`
	ref := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}
	saved := func() string {
		t.Helper()
		layer, _, err := l.Manager.Layer(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		return layer.PatchText("swap")
	}
	before := saved()
	begin := func(kind, options string) error {
		t.Helper()
		op, err := l.Ops.Start(t.Context(), "test", kind, name, []byte(options))
		if err == nil {
			l.WaitSuccess(t, op.ID)
		}
		return err
	}
	if err := begin(verb.Reboot.Kind, `{"yes": true, "pods": "leave", "loseQuorum": true}`); err != nil { // now the node does not report its boot config
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	operationtest.WantError(t, "nothing to keep", begin(verb.Keep.Kind, ""), "has no machine config in try mode", "server apply "+name+" --mode=try")
	operationtest.WantError(t, "a patch that is not tried", begin(verb.Apply.Kind, `{"patch": "machine: {}", "yes": true}`), "can only be applied in try mode", "patch add server/"+name)
	operationtest.WantError(t, "a wrong patch", begin(verb.Apply.Kind, `{"mode": "try", "patch": "machine: {sysctlz: {}}", "yes": true}`), "sysctlz", "")

	// The patch is reverted, and the settings stay unchanged. Meanwhile it does not count as drift, and no other trial starts.
	if err := begin(verb.Apply.Kind, order); err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	if d := l.ConfigDiff(t); !strings.Contains(d, "vm.swappiness") || saved() != before {
		t.Errorf("it runs the settings but for %q, and %q is saved", d, saved())
	}
	wantDifferingFields(t, l, name, 0)
	operationtest.WantError(t, "a second trial", begin(verb.Apply.Kind, strings.Replace(order, "9", "8", 1)), "staged or in try mode", "")
	if err := begin(verb.Revert.Kind, ""); err != nil {
		t.Error(err)
	}
	if d := l.ConfigDiff(t); d != "" || saved() != before {
		t.Errorf("taken back, it differs in %q, and %q is saved", d, saved())
	}

	// The patch is kept: it is saved, and still in effect after the minute is over.
	if err := errors.Join(begin(verb.Apply.Kind, order), begin(verb.Keep.Kind, "")); err != nil {
		t.Error(err)
	}
	time.Sleep(2 * l.WorldSecond() * 60)
	if d := l.ConfigDiff(t); d != "" || !strings.Contains(saved(), `"9"`) {
		t.Errorf("kept, it differs in %q, and %q is saved", d, saved())
	}
	operationtest.WantError(t, "what is kept already", begin(verb.Keep.Kind, ""), "has no machine config in try mode", "")
}

// wantDifferingFields compares the configs and checks the recorded number of drifted fields on a node.
func wantDifferingFields(t *testing.T, l *operationtest.Lab, name string, fields int) {
	t.Helper()
	if err := l.Reconciler.CompareConfigs(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, err := l.Store.Server(t.Context(), name)
	found, listed := l.Store.Servers(t.Context(), store.ServerFilter{Problem: fleet.ProblemConfig})
	if err != nil || listed != nil || s.DriftedFields != fields || s.DriftedSince.IsZero() != (fields == 0) || len(found) != min(fields, 1) {
		t.Errorf("%s differs in %d fields since %s, %d do: %v, %v", name, s.DriftedFields, s.DriftedSince, len(found), err, listed)
	}
}

func TestAnOlderTalosGetsConfigsAndEncryptsItsState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.0", "v1.35.0", "control-plane-1")
		checkApplyToOlderTalos(t, l, "control-plane-1")
		checkEncryptOlderTalos(t, l, "control-plane-1")
	})
}

// checkApplyToOlderTalos applies a config to a node that reboots by itself for some changes, if allowed to.
func checkApplyToOlderTalos(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	l.SetPatch(t, "files", "machine: {files: [{path: /var/etc/motd, op: create, permissions: 0o644, content: hello}]}")
	_, err := l.Ops.Start(t.Context(), "test", verb.Apply.Kind, name, []byte(`{"mode": "no-reboot", "yes": true}`))
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server apply "+name+" --mode=staged") {
		t.Errorf("without a reboot: %v; %s", err, fleet.HintOf(err))
	}
	l.WantLog(t, applyConfig(t, l, "test", name, `{"mode": "staged", "yes": true}`), "staged until the next reboot", "server reboot "+name)
	if d := l.ConfigDiff(t); !strings.Contains(d, "machine.files") {
		t.Errorf("it runs what waits for its reboot: %q", d)
	}
	wantPendingReboot(t, l, name, "machine.files")
	if _, err := l.Manager.Accept(t.Context(), "test", name, l.Ops.SettledConfig, manage.AcceptOptions{}); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "would boot with a different machine config") {
		t.Errorf("what it runs until its reboot: %v", err)
	}
	op := applyConfig(t, l, "test", name, `{"yes": true, "loseQuorum": true}`)
	l.WantLog(t, op, "is now cordoned", "reachable after the reboot")
	if d := l.ConfigDiff(t); d != "" {
		t.Errorf("it differs in %s", d)
	}
	wantPendingReboot(t, l, name, "")
}

// wantPendingReboot checks that the setting is recorded as waiting for a node's next boot. "" expects none.
func wantPendingReboot(t *testing.T, l *operationtest.Lab, name, setting string) {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	found, listed := l.Store.Servers(t.Context(), store.ServerFilter{Problem: fleet.ProblemReboot})
	if err != nil || listed != nil || s.PendingReboot.IsPending() != (setting != "") || !strings.Contains(strings.Join(s.PendingReboot.Settings, " "), setting) || (len(found) > 0) != (setting != "") {
		t.Errorf("of %s, %+v waits for a reboot, not %q; %d have such: %v, %v", name, s.PendingReboot, setting, len(found), err, listed)
	}
}

// wantOutdatedNodes checks how many nodes do not run the saved settings, according to the records.
func wantOutdatedNodes(t *testing.T, l *operationtest.Lab, want int) {
	t.Helper()
	nodes, err := l.Manager.OutdatedNodes(t.Context(), patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"})
	if err != nil || len(nodes.Configs) != want {
		t.Errorf("%d nodes do not run what is saved, not %d: %v", len(nodes.Configs), want, err)
	}
}

// checkEncryptOlderTalos encrypts STATE on the only control plane and changes its key. Before Talos 1.14, a node needs a reboot
// for such a config, and still unlocks STATE the old way in that boot.
func checkEncryptOlderTalos(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	const field = "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: %s, nodeID: {}}]}}}"
	for _, slot := range []string{"0", "1"} {
		l.SetPatch(t, "state", strings.Replace(field, "%s", slot, 1))
		op := l.Start(t, verb.Encrypt, name, `{"yes": true, "loseQuorum": true}`)
		op = l.WaitSuccess(t, op.ID)
		wantEncrypted(t, l, name, "STATE")
		if slot == "1" {
			l.WantRestarts(t, op, slices.Repeat([]string{"restart by Talos"}, 4)...)
		}
	}
}

func TestAnApplyToAnUnhealthyNodeReportsUnverifiedHealth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l.SetState(t, "control-plane-1", fleet.Unhealthy)
		l.SetPatch(t, "swap", `machine: {sysctls: {vm.swappiness: "1"}}`)
		op := l.Start(t, verb.Apply, "control-plane-1", `{"yes": true}`)
		l.WantOutcome(t, op.ID, "Applied, health not verified")
	})
}
