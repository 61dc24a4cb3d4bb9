package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// volumePatch returns a patch that encrypts a volume with the keys.
func volumePatch(name string, keys ...string) string {
	return "apiVersion: v1alpha1\nkind: VolumeConfig\nname: " + name + "\nencryption:\n  provider: luks2\n  keys:\n    - " + strings.Join(keys, "\n    - ") + "\n"
}

// The disks of running nodes are encrypted, get new keys and are decrypted again. The manager crashes after each step.
func TestDisksOfRunningNodesAreEncrypted(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		names := []string{"control-plane-1", "worker-1"}
		c := l.CreateCluster(t, nil, names)
		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second})
		installs := []fleet.Operation{l.StartInstall(t, names[0]), l.StartPushInstall(t, names[1])} // the worker has nowhere to fetch a config from
		for _, op := range installs {
			l.WaitSuccess(t, op.ID)
		}
		l.WaitSuccess(t, l.LastBootstrap(t, c).ID)

		const nodeID = "{slot: 0, nodeID: {}}"
		l.SetPatch(t, "state", volumePatch("STATE", "{slot: 0, tpm: {}}"))
		_, err := l.Ops.Start(t.Context(), "test", verb.Encrypt.Kind, "worker-1", []byte(`{"yes": true}`))
		operationtest.WantError(t, "a server without a TPM", err, "the server has no TPM", "choose another key type")

		l.SetPatch(t, "state", "machine: {}")
		l.SetPatch(t, "ephemeral", volumePatch("EPHEMERAL", nodeID))
		_, err = l.Ops.Start(t.Context(), "test", verb.Encrypt.Kind, "control-plane-1", []byte(`{"yes": true, "loseQuorum": true}`))
		operationtest.WantError(t, "the only copy of etcd", err, "has the only copy of etcd", "add two control planes first")

		if err := removePatch(t, l, "ephemeral"); err != nil {
			t.Errorf("no disk is encrypted yet: %v", err)
		}
		l.SetPatch(t, "ephemeral", volumePatch("EPHEMERAL", nodeID))
		l.SetPatch(t, "other", "machine: {sysctls: {vm.swappiness: \"9\"}}") // must not reach the nodes
		encryptDisks(t, l, operationtest.CrashActor, "worker-1")
		wantEncrypted(t, l, "worker-1", "EPHEMERAL")
		operationtest.WantError(t, "what opens a disk", removePatch(t, l, "ephemeral"), "server worker-1: the node is running: EPHEMERAL is encrypted on disk", "--next-install")
		l.SetPatch(t, "other", "machine: {}")
		l.SetPatch(t, "state", volumePatch("STATE", nodeID))
		op := encryptDisks(t, l, operationtest.CrashActor, "worker-1")
		l.WantLog(t, op, "Volume STATE is deleted, and recreated with the keys nodeID in slot 0", "has its machine config")
		wantEncrypted(t, l, "worker-1", "EPHEMERAL", "STATE")

		l.SetPatch(t, "ephemeral", volumePatch("EPHEMERAL", "{slot: 0, static: {passphrase: of-a-test}}"))
		op = encryptDisks(t, l, operationtest.CrashActor, "worker-1")
		l.WantLog(t, op, "rebooting with the changed keys (3 of 3)")
		wantEncrypted(t, l, "worker-1", "EPHEMERAL", "STATE")
		if l.LogContains(t, op.ID, "of-a-test") || l.LogContains(t, op.ID, "Talos is deleting") {
			t.Error("it says the passphrase, or has deleted something")
		}

		l.SetPatch(t, "state", volumePatch("STATE", "{slot: 1, kms: {endpoint: 'grpc://192.0.2.9:4050'}}"))
		op, err = l.Ops.Start(t.Context(), "test", verb.Encrypt.Kind, "worker-1", []byte(`{"yes": true}`))
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 5*time.Minute); op.State != fleet.Failed || !strings.Contains(op.Error, "could not add all configured keys to its disks: STATE: ") {
			l.LogOperation(t, op)
			t.Errorf("with a key that nobody seals it is %s", op.State)
		}
		wantEncrypted(t, l, "worker-1", "EPHEMERAL", "STATE")
		l.SetPatch(t, "state", volumePatch("STATE", "{slot: 1, nodeID: {}}"))
		encryptDisks(t, l, "test", "worker-1")
		l.SetPatch(t, "state", "machine: {}")
		l.SetPatch(t, "ephemeral", "machine: {}")
		l.WantLog(t, encryptDisks(t, l, "test", "worker-1"), "Volumes STATE and EPHEMERAL are deleted, and recreated without encryption", "sent the machine config to worker-1 in maintenance mode")
		wantEncrypted(t, l, "worker-1")
		if text := l.ConfigDiff(t); text != "" {
			t.Errorf("the nodes differ from the settings in %s", text)
		}
	})
}

// removePatch compares the nodes' configs, then removes a patch from the cluster.
func removePatch(t *testing.T, l *operationtest.Lab, patch string) error {
	t.Helper()
	if err := l.Reconciler.CompareConfigs(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := l.Manager.RemovePatch(t.Context(), "test", patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}, patch, patches.SaveOptions{})
	return err
}

// encryptDisks makes a node's disk encryption match its settings.
func encryptDisks(t *testing.T, l *operationtest.Lab, actor, name string) fleet.Operation {
	t.Helper()
	op := l.StartAs(t, actor, verb.Encrypt, name, `{"yes": true}`)
	if actor == operationtest.CrashActor {
		op = l.WaitSuccessAfterCrashes(t, op.ID)
	} else {
		op = l.WaitSuccess(t, op.ID)
	}
	if n := l.KubeNode(t, name); !n.Ready || n.Unschedulable {
		t.Errorf("%s is Ready %v, unschedulable %v", name, n.Ready, n.Unschedulable)
	}
	return op
}

// wantEncrypted checks which volumes of a node are encrypted.
func wantEncrypted(t *testing.T, l *operationtest.Lab, name string, want ...string) {
	t.Helper()
	var has []string
	l.WithNode(t, name, func(n *talos.Node) error {
		all, err := n.Volumes(t.Context())
		for _, v := range all {
			if v.Encrypted {
				has = append(has, v.Name)
			}
		}
		return err
	})
	slices.Sort(has)
	if !slices.Equal(has, want) {
		t.Errorf("encrypted on %s: %v, want %v", name, has, want)
	}
}

func TestEncryptionNeverLosesTheQuorumPermanently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		a.SetPatch(t, "ephemeral", volumePatch("EPHEMERAL", "{slot: 0, static: {passphrase: of-a-test}}"))
		if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		operationtest.PowerCutSetup("control-plane-3")(a)
		a.StartEngine(t, workflow.Options{})
		_, err := a.Ops.Start(t.Context(), "test", verb.Encrypt.Kind, "control-plane-1", []byte(`{"yes": true, "loseQuorum": true}`))
		operationtest.WantError(t, "the loss of one more copy", err, "cannot work without control-plane-1", "bring back the other control planes first")
		a.WantNotWiped(t, "control-plane-1")
	})
}
