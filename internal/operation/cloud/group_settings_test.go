package cloud_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	tuning      = `patches: [{name: tune, patch: {apiVersion: v1alpha1, kind: SysctlConfig, params: {vm.swappiness: "1"}}}]`
	tunedConfig = "{kind: Config, name: tuned, " + tuning + "}"
)

func (l *groupLab) applyFiles(docs ...string) gitops.Result {
	l.t.Helper()
	file := client.File{Name: "fleet.yaml", Text: strings.Join(docs, "\n---\n")}
	plan, err := l.Files.Apply(l.t.Context(), "ada", client.FleetFiles{Files: []client.File{file}})
	l.must(nil, err)
	return plan
}

func (l *groupLab) wantConfig(server, want string) {
	l.t.Helper()
	cfg, err := l.Manager.Renderer.MachineConfig(l.t.Context(), l.Server(l.t, server))
	if err != nil || cfg.Config.Name != want {
		l.t.Errorf("%s has config %q, want %q: %v", server, cfg.Config.Name, want, err)
	}
}

func TestPoolSettingsReachOldAndNewMembers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		l.applyFiles(tunedConfig, "{kind: Config, name: other}", "{kind: Schematic, name: plain}")

		prod := l.ClusterRecord(t).ID
		ben := &rights.Caller{Rights: rights.Set{{Level: rights.Level{Role: rights.Administrator}, ClusterID: prod}}}
		change := client.WorkerGroupChange{Config: new("tuned"), Schematic: new("plain"), Labels: &map[string]string{"a": "b"}}
		limited := rights.WithScope(rights.WithCaller(ctx, ben), ben.Rights.Scope(rights.Level{Role: rights.Reader}))
		_, err := l.Pools.Set(limited, "ben", "prod", "", change)
		operationtest.WantError(t, "a config outside the cluster", err, `no config "tuned"`, "")

		l.wantPlan(l.set(change), "cluster apply prod --nodes prod-worker-1")
		l.set(groupOf(2))
		l.settle("2 of 2")
		for _, name := range []string{"prod-worker-1", "prod-worker-2"} {
			if l.wantConfig(name, "tuned"); l.Server(t, name).Assignment.SchematicID == "" {
				t.Errorf("%s lacks the schematic", name)
			}
		}

		const member = "{kind: Server, name: prod-worker-1, cluster: prod, " + tuning + "}"
		const pool = "{kind: WorkerGroup, name: prod/worker, account: cloud, type: cpx32, locations: [fsn1, nbg1], count: 2"
		warnings := fmt.Sprint(l.applyFiles(member, pool+"}").MachineConfigs.Warnings)
		if !strings.Contains(warnings, "successor") || !strings.Contains(warnings, "config/tuned") {
			t.Errorf("a patch on a member: %s", warnings)
		}
		if l.wantConfig("prod-worker-1", "tuned"); l.group().Labels["a"] != "b" {
			t.Errorf("a file without settings changed them: %+v", l.group())
		}

		l.applyFiles(member, pool+", config: other, labels: {}}")
		l.wantConfig("prod-worker-1", "other")
		if again := l.applyFiles(member, pool+", config: other}"); len(again.Changes)+len(l.group().Labels) > 0 {
			t.Errorf("applying again: %+v, with the labels %v", again.Changes, l.group().Labels)
		}
		l.applyFiles(member, pool+"}")
		l.wantConfig("prod-worker-2", "")
	})
}

func TestThePreflightOfAPoolUsesItsConfig(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		l.applyFiles(`{kind: Config, name: big, patches: [{name: disk, patch:
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {minSize: 900GB}}}]}`)
		change := groupOf(1)
		change.Config = new("big")
		_, err := l.Pools.Preview(l.t.Context(), "prod", "", change)
		operationtest.WantError(t, "a volume that exceeds the disk", err, "its install would fail", "")
	})
}
