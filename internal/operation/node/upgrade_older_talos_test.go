package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Before Talos 1.10, a node's boot config is available only as a file.
func TestAnOlderTalosKeepsTrialsAndStagedConfigs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "control-plane-1"
		l := operationtest.NewWithClusterVersions(t, "v1.7.7", "v1.30.1", name)

		applyConfig(t, l, "test", name, `{"yes": true, "mode": "try", "as": "swap", "patch": "machine: {sysctls: {vm.swappiness: '7'}}"}`)
		keep, err := l.Ops.Start(t.Context(), "test", verb.Keep.Kind, name, nil)
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, keep.ID)
		time.Sleep(l.Ops.Paced(2 * talos.TryTimeout))
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("it has taken back what was to be kept: %s", d)
		}

		l.SetPatch(t, "dirty", "machine: {sysctls: {vm.dirty_ratio: '30'}}")
		applyConfig(t, l, "test", name, `{"yes": true, "mode": "staged"}`)
		_, err = l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", cluster.EndpointOptions{Endpoint: "https://api.example.com:6443", InvalidateTokens: true})
		operationtest.WantError(t, "a new endpoint", err, "has a machine config that is staged", "server reboot "+name)
		if d := l.ConfigDiff(t); !strings.Contains(d, "vm.dirty_ratio") {
			t.Errorf("it runs what is staged: %q", d)
		}
	})
}

// Talos v1.12.11 knows a field that v1.13.2 does not. The installer reads the running config, so a staged config without the
// field does not help.
func TestTheInstallerValidatesTheRunningConfig(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "control-plane-1"
		l := operationtest.NewWithClusterVersions(t, "v1.12.11", "v1.34.1", name)
		l.SetPatch(t, "oom", "apiVersion: v1alpha1\nkind: OOMConfig\nstrictCgroupClassOrdering: true\n")
		applyConfig(t, l, "test", name, `{"yes": true, "mode": "no-reboot"}`)
		l.SetPatch(t, "oom", "machine: {}")
		applyConfig(t, l, "test", name, `{"yes": true, "mode": "staged"}`)

		_, err := l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, name, []byte(`{"to": "v1.13.2", "loseQuorum": true}`))
		operationtest.WantError(t, "a correction that is only staged", err, "the installer of Talos v1.13.2 rejects the machine config that control-plane-1 runs", "server apply "+name)

		l.WaitSuccess(t, l.Start(t, verb.Upgrade, name, `{"to": "v1.13.2", "yes": true, "loseQuorum": true, "modernise": true}`).ID)
	})
}
