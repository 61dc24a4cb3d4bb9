package node_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// firewallPatch returns a patch that admits one subnet to port 50000. The manager is 192.0.2.1, which no static check can know.
func firewallPatch(subnet string) string {
	return "{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: apid, portSelector: {protocol: tcp, ports: [50000]}, ingress: [{subnet: " + subnet + "}]}"
}

const (
	managersNetwork = "192.0.2.0/24"
	otherNetwork    = "203.0.113.0/24"
)

// wantFailure waits for an operation to fail, and checks that its error or hint contains the words.
func wantFailure(t *testing.T, l *operationtest.Lab, op fleet.Operation, words ...string) {
	t.Helper()
	op = l.Wait(t, op.ID, 10*time.Minute)
	for _, w := range words {
		if op.State != fleet.Failed || !strings.Contains(op.Error+" "+op.Hint, w) {
			l.LogOperation(t, op)
			t.Fatalf("it has not failed with %q", w)
		}
	}
}

// wantQuestion checks that the dry run of an operation asks a question containing words.
func wantQuestion(t *testing.T, l *operationtest.Lab, v verb.Verb, name, options, words string) {
	t.Helper()
	f, err := l.Ops.DryRun(t.Context(), v.Kind, name, []byte(options))
	if err != nil || !strings.Contains(f.Question.Text, words) {
		t.Errorf("%s: %q, %v, %v", options, f.Question.Text, f.Problem, err)
	}
}

// wantFirewall waits until any trial is over, then checks whether a node's running and boot configs admit the subnet.
func wantFirewall(t *testing.T, l *operationtest.Lab, name, subnet string, want bool) {
	t.Helper()
	time.Sleep(l.Ops.Paced(2 * talos.TryTimeout))
	runs, boots, err := l.Ops.MachineConfigs(t.Context(), l.Server(t, name))
	if now, next := strings.Contains(string(runs), subnet), strings.Contains(string(boots), subnet); err != nil || now != want || next != want {
		t.Errorf("%s runs %s: %t, boots with it: %t, %v", name, subnet, now, next, err)
	}
}

func TestAChangeOfTheNetworkIsProvenOnOneNodeFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1", "worker-2")
		const yes, tries = `{"yes": true}`, "runs the config in try mode"

		// The first node reverts the change, and the second never gets it.
		l.SetPatch(t, "firewall", firewallPatch(otherNetwork))
		wantQuestion(t, l, verb.Apply, "worker-1", ``, "applied in try mode")
		first := l.Start(t, verb.Apply, "worker-1", yes)
		l.WaitForReason(t, first.ID, "the new config to take effect")
		second := l.Start(t, verb.Apply, "worker-2", yes)
		wantFailure(t, l, first, "reverted to the previous one", `patch "firewall"`, "port 50000", "operation retry "+first.ID)
		wantFailure(t, l, second, "worker-1, which went first", "operation show "+first.ID)
		if l.LogContains(t, second.ID, tries) {
			t.Error("the second node has tried it")
		}
		wantFirewall(t, l, "worker-1", otherNetwork, false)

		// A user cannot keep the change either, and a staged one does not survive until the next boot.
		applyConfig(t, l, "test", "worker-1", `{"yes": true, "mode": "try"}`)
		wantFailure(t, l, l.Start(t, verb.Keep, "worker-1", ``), "has no machine config in try mode")
		wantQuestion(t, l, verb.Apply, "worker-1", `{"mode": "staged"}`, "Try mode is unavailable, because the change is staged for the next boot")
		applyConfig(t, l, "test", "worker-1", `{"yes": true, "mode": "staged"}`)
		wantQuestion(t, l, verb.RebootCluster, "prod", `{"nodes": "role=worker"}`, "staged network change, which can cut a node off: one node goes first")
		wantFailure(t, l, l.Start(t, verb.Apply, "worker-1", yes), "reverted to the previous one")
		wantFirewall(t, l, "worker-1", otherNetwork, false)

		// Once the patch is fixed, both nodes get it.
		l.SetPatch(t, "firewall", firewallPatch(managersNetwork))
		if err := l.Ops.Retry(t.Context(), "test", second.ID); err != nil {
			t.Fatal(err)
		}
		for _, op := range []fleet.Operation{second, l.Start(t, verb.Apply, "worker-1", yes)} {
			l.WantLog(t, l.WaitSuccess(t, op.ID), tries, "accepts new connections and keeps the config")
		}
		wantFirewall(t, l, "worker-2", managersNetwork, true)

		// Without a trial, a roll-out loses only one node, even though two may be down at once.
		l.SetPatch(t, "firewall", firewallPatch(otherNetwork))
		const reboots = `{"yes": true, "mode": "reboot", "nodes": "role=worker", "atOnce": "2", "pods": "leave"}`
		wantQuestion(t, l, verb.ApplyCluster, "prod", reboots, "Try mode is unavailable, because the change needs a reboot. One node goes first")
		rollout := l.Start(t, verb.ApplyCluster, "prod", reboots)
		time.Sleep(l.Ops.Paced(2 * time.Hour))
		all, err := l.Store.Operations(t.Context(), store.OperationFilter{ParentID: rollout.ID})
		if err != nil || len(all) != 1 || all[0].State == fleet.Succeeded {
			t.Errorf("the roll-out has begun %+v, %v", all, err)
		}
		wantFirewall(t, l, "worker-2", otherNetwork, false)
	})
}

func TestATrialOfTheNetworkSurvivesDeathAtEveryPoint(t *testing.T) {
	t.Parallel()
	for subnet, kept := range map[string]bool{managersNetwork: true, otherNetwork: false} {
		t.Run(strings.ReplaceAll(subnet, "/", "-"), func(t *testing.T) {
			t.Parallel()
			workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
				l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
				l.Ops.Engine.Stop(t.Context())
				l.SetPatch(t, "firewall", firewallPatch(subnet))
				return workflowtest.Scenario{
					KillsPerRun: 8, Journal: l.Store, NewEngine: l.NewEngine, Timeout: 10 * time.Minute,
					Begin: func(context.Context, *workflow.Engine) (string, error) {
						return l.Start(t, verb.Apply, "control-plane-1", `{"yes": true}`).ID, nil
					},
					Check: func(t *testing.T, op fleet.Operation) {
						if (op.State == fleet.Succeeded) != kept {
							l.LogOperation(t, op)
							t.Errorf("it is %s", op.State)
						}
						wantFirewall(t, l, "control-plane-1", subnet, kept)
					},
				}
			}, []string{"give it the config"})
		})
	}
}
