package install_test

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// blockKubernetes makes the Kubernetes API unreachable while off is true.
func blockKubernetes(t *testing.T, l *operationtest.Lab, off *atomic.Bool) {
	t.Helper()
	dial := l.Ops.Dial
	l.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if off.Load() && strings.HasSuffix(addr, ":6443") {
			return nil, errors.New("connection refused")
		}
		return dial(ctx, network, addr)
	}
	if _, err := l.Manager.AddRule(t.Context(), "test", fleet.Rule{Match: "control", Labels: map[string]string{"example.com/zone": "a"}}); err != nil {
		t.Fatal(err)
	}
}

// waitSkippable waits until an operation can be skipped at a step.
func waitSkippable(t *testing.T, l *operationtest.Lab, id, step string) fleet.Operation {
	t.Helper()
	return l.WaitUntil(t, id, 60*time.Second, func(op fleet.Operation) bool { return op.Step == step && l.Ops.SkipConsequence(op) != "" })
}

func TestOnlyTheLastStepsOfANodeCanBeSkipped(t *testing.T) {
	t.Parallel()
	got := map[string][]string{}
	r := operation.New(operation.Env{})
	fw := firewalls.New(r)
	install.New(r, cluster.New(r, fw), fw)
	for _, k := range r.Kinds() {
		got[k.Name] = slices.Sorted(maps.Keys(k.SkippableSteps))
		for step, skip := range k.SkippableSteps {
			if !strings.HasSuffix(skip.Consequence, ".") {
				t.Errorf("%s, %q does not say what is not done: %q", k.Name, step, skip.Consequence)
			}
		}
	}
	node := []string{"label the node", "wait for Kubernetes"}
	for kind, want := range map[string][]string{
		verb.Install.Kind: node, verb.RecoverUUID.Kind: node, verb.Bootstrap.Kind: {"wait for the Kubernetes API"},
		verb.Rescue.Kind: nil, verb.VSwitch.Kind: nil,
	} {
		if !slices.Equal(got[kind], want) {
			t.Errorf("%s: %q can be skipped, want %q", kind, got[kind], want)
		}
	}
}

// The manager cannot reach the Kubernetes API. The skipped work is done as soon as it can.
func TestAnInstallGoesOnWithoutKubernetes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		var off atomic.Bool
		off.Store(true)
		blockKubernetes(t, l, &off)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "control-plane-1")
		boots, err := l.Store.Operations(t.Context(), store.OperationFilter{Kind: verb.Bootstrap.Kind})
		if err != nil || len(boots) != 1 {
			t.Fatal(boots, err)
		}
		for _, at := range []struct{ id, step string }{{boots[0].ID, "wait for the Kubernetes API"}, {op.ID, "wait for Kubernetes"}, {op.ID, "label the node"}} {
			waitSkippable(t, l, at.id, at.step)
			if err := l.Ops.SkipStep(t.Context(), "anna", at.id, "check the node"); fleet.KindOf(err) != fleet.Conflict {
				t.Errorf("another step than %q: %v", at.step, err)
			}
			if err := l.Ops.SkipStep(t.Context(), "anna", at.id, at.step); err != nil {
				t.Fatal(err)
			}
		}
		l.WaitSuccess(t, boots[0].ID)
		op = l.WaitSuccess(t, op.ID)
		var skipped []string
		for _, s := range op.Steps {
			if s.State == fleet.Skipped {
				skipped = append(skipped, s.Name)
			}
		}
		if !slices.Equal(skipped, []string{"wait for Kubernetes", "label the node"}) {
			t.Errorf("skipped: %q", skipped)
		}
		events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: "operation.skip", TargetID: op.ID})
		if err != nil || len(events) != 2 || events[0].Actor != "anna" || !strings.Contains(events[0].Text, "labels and taints are set later") {
			t.Errorf("events %+v, %v", events, err)
		}
		s, err := l.Store.Server(t.Context(), op.ServerID)
		if err != nil || s.State != fleet.Unhealthy {
			t.Errorf("the server is %s, %v", s.State, err)
		}
		if _, err := l.Store.ConfigCodeOfServer(t.Context(), s.ID); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("its config can still be fetched: %v", err)
		}
		if err := l.Ops.SkipStep(t.Context(), "anna", op.ID, "label the node"); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("an operation that is over: %v", err)
		}

		off.Store(false)
		operationtest.Eventually(t, "the server to be Ready", func() error {
			if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
				return err
			}
			if s, err = l.Store.Server(t.Context(), s.ID); err == nil && s.State != fleet.Ready {
				return fleet.Errorf(fleet.Unavailable, "it is %s", s.State)
			}
			return err
		})
		k, err := l.Ops.Kubernetes(t.Context(), s.Assignment.ClusterID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if n, err := k.Node(t.Context(), s.Hostname()); err != nil || n.Labels["example.com/zone"] != "a" {
			t.Errorf("its labels are %v, %v", n.Labels, err)
		}
	})
}

// failInstallAtLabels makes an install fail at its last step, after its node was seen Ready.
func failInstallAtLabels(t *testing.T) (*operationtest.Lab, fleet.Operation) {
	t.Helper()
	l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
	var off atomic.Bool
	blockKubernetes(t, l, &off)
	l.CreateCluster(t, nil, []string{"control-plane-1"})
	l.StartEngine(t, workflow.Options{MaxAttempts: 1, AfterStep: func(op fleet.Operation, at string) error {
		if op.Kind == verb.Install.Kind && at == "wait for Kubernetes" && op.Step == "label the node" {
			off.Store(true)
		}
		return nil
	}})
	op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
	if op.State != fleet.Failed || op.Step != "label the node" {
		l.LogOperation(t, op)
		t.Fatalf("it is %s at %q", op.State, op.Step)
	}
	return l, op
}

func TestAStepAtWhichAnInstallFailedIsSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, op := failInstallAtLabels(t)
		if err := l.Ops.SkipStep(t.Context(), "anna", op.ID, "label the node"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Ready {
			t.Errorf("the server is %s, %v", s.State, err)
		}
	})
}

func TestASupersededInstallCannotSkipItsStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, op := failInstallAtLabels(t)
		l.Machine(t, "control-plane-1").CutPower() // a control plane is not stopped while its etcd has the quorum
		later, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, later.ID)
		err = l.Ops.SkipStep(t.Context(), "anna", op.ID, "label the node")
		if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "server.rescue") || !strings.Contains(fleet.HintOf(err), later.ID) {
			t.Errorf("%v; hint: %s", err, fleet.HintOf(err))
		}
		if after, err := l.Store.Operation(t.Context(), op.ID); err != nil || after.State != fleet.Failed {
			t.Errorf("it is %s, %v", after.State, err)
		}
	})
}

// The manager crashes around a skip. The step stays skipped, and is skipped only once.
func TestASkippedInstallSurvivesDeath(t *testing.T) {
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		var off atomic.Bool
		off.Store(true)
		blockKubernetes(t, l, &off)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store,
			NewEngine:   l.NewEngine,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "control-plane-1", install.Options{})
				return op.ID, err
			},
			Intervene: func(ctx context.Context, _ *workflow.Engine, op fleet.Operation) {
				if l.Ops.SkipConsequence(op) != "" {
					_ = l.Ops.SkipStep(ctx, "anna", op.ID, op.Step) // rejected if the operation has moved on
				}
			},
			Timeout: 60 * time.Second,
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
				for _, step := range []string{"wait for Kubernetes", "label the node"} {
					lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
					skipLines := slices.DeleteFunc(lines, func(line fleet.LogLine) bool {
						return line.Step != step || !strings.HasPrefix(line.Text, "skipped by anna")
					})
					if err != nil || len(skipLines) != 1 {
						t.Errorf("%q was skipped %d times, %v", step, len(skipLines), err)
					}
				}
				if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Unhealthy {
					t.Errorf("server is %s, %v", s.State, err)
				}
			},
		}
	}, []string{"wait for Kubernetes", "label the node"})
}
