package node_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// hardeningPatch works on Talos 1.13. On 1.14 the API server does not start with it, and every boot stops at the file.
const hardeningPatch = `# what the audit wants
cluster:
  apiServer:
    extraArgs:
      tls-min-version: VersionTLS12
      profiling: "false"
machine:
  files:
    - path: /etc/cri/conf.d/20-customization.part
      op: overwrite
      content: ""
`

// The next Talos rejects a patch that two nodes share. Upgrading the first node updates the patch, while the manager crashes
// after each step. The other node keeps running and is upgraded later, and the first can still roll back.
func TestAnUpgradeBringsPatchesUpToDate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", "control-plane-1", "worker-1")
		layer := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}
		if _, err := l.Manager.AddPatch(t.Context(), "test", layer, fleet.Patch{Name: "hardening", Text: hardeningPatch}, -1, patches.SaveOptions{}); err != nil {
			t.Fatal(err)
		}
		applyConfig(t, l, "test", "worker-1", `{"yes": true, "pods": "leave"}`)
		applyConfig(t, l, "test", "control-plane-1", `{"yes": true, "loseQuorum": true}`)

		_, err := l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"pods": "leave"}`))
		operationtest.WantError(t, "an old patch", err, "rejects the machine config of worker-1", "talos-manager server upgrade worker-1 --pods=leave --migrate")
		f, err := l.Ops.DryRun(t.Context(), verb.Upgrade.Kind, "worker-1", []byte(`{"modernise": true}`))
		if err != nil || f.Problem != nil || len(f.Texts) != 1 || !strings.Contains(f.Question.Text, "cluster prod, patch hardening") {
			t.Fatalf("the plan is %+v, %v; %v", f, err, f.Problem)
		}
		if is := f.Texts[0]; is.Was != hardeningPatch || strings.Contains(is.Is, "tls-min-version") || !strings.Contains(is.Is, "op: create") || !strings.Contains(is.Is, "# what the audit wants") {
			t.Errorf("%s was\n%s\nand would be\n%s", is.Name, is.Was, is.Is)
		}

		op := l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave", "modernise": true}`).ID)
		l.WantLog(t, op, "cluster prod, patch hardening: migrated for Talos v1.14.1", "the node now boots with the saved machine config", "it runs Talos v1.14.1")
		if got := l.TalosVersion(t, "worker-1"); got != "v1.14.1" {
			t.Errorf("the worker runs %s", got)
		}
		downgradeWorker(t, l)

		_, err = l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "control-plane-1", []byte(`{"loseQuorum": true}`))
		operationtest.WantError(t, "a node that has the old patch", err, "the machine config on control-plane-1", "talos-manager server apply control-plane-1")
		const modernise = `{"yes": true, "loseQuorum": true, "modernise": true}`
		l.SetPatch(t, "more", firewallPatch(otherNetwork)) // nothing would revert it after the reboot
		wantFailure(t, l, l.Start(t, verb.Upgrade, "control-plane-1", modernise), "talos-manager server apply control-plane-1")
		l.SetPatch(t, "more", "machine: {sysctls: {vm.swappiness: \"1\"}}")
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, "control-plane-1", modernise).ID)
		if got := l.TalosVersion(t, "control-plane-1"); got != "v1.14.1" {
			t.Errorf("the control plane runs %s", got)
		}
	})
}
