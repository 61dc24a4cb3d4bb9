package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An earlier release saved and applied configs that fail only after a boot. The warning must come before the node's next reboot.
func TestRebootsAndUpgradesWarnOfAConfigThatFailsAfterTheBoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name, upgrade = "control-plane-1", `{"image": "registry.example.com/installer:v1.14.1", "loseQuorum": true}`
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, name)
		id := l.Server(t, name).ID
		saveUnchecked := func(text string) {
			t.Helper()
			contents := fleet.Contents{Patches: []fleet.Patch{{Name: "old", Text: text}}}
			err := l.Store.Edit(t.Context(), "save as an earlier release", nil, func(e *store.Edit) error {
				_, err := e.SaveLayer(t.Context(), store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: id, Contents: contents, Verb: store.VerbSave, Actor: "test"})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}

		saveUnchecked("apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {maxPods: '250'}\n")
		wantQuestion(t, l, verb.Reboot, name, `{"loseQuorum": true}`, `it may not work after the reboot: server control-plane-1: server control-plane-1, patch "old": line 3`)

		saveUnchecked("cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}")
		wantQuestion(t, l, verb.RebootCluster, "prod", `{"loseQuorum": true}`, "no address in 10.0.0.0/16")
		f, err := l.Ops.DryRun(t.Context(), verb.Upgrade.Kind, name, []byte(upgrade))
		if err != nil || fleet.CauseOf(f.Problem).Code != fleet.CodeConfigRefused {
			t.Errorf("an upgrade: %q, %v, %v", f.Question.Text, f.Problem, err)
		}

		saveUnchecked("apiVersion: v1alpha1\nkind: RawVolumeConfig\nname: a\nprovisioning: {diskSelector: {match: system_disk}, minSize: 1GiB}\n")
		wantQuestion(t, l, verb.Upgrade, name, upgrade, "RawVolumeConfig a is never created")
	})
}
