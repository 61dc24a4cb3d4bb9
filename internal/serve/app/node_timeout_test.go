package app

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// A probe in a step gets the whole timeout at any pace, even if that is longer than a step or a lease usually lasts.
func TestNodeTimeoutReachesTheSteps(t *testing.T) {
	for setting, want := range map[string]time.Duration{"": 3 * time.Second, "30s": 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			a := openWithSilentNodes(t, map[string]string{"NODE_TIMEOUT": setting, "PACE": "100"})
			var took time.Duration
			step := workflow.Step{Name: "probe", Do: func(ctx context.Context, _ *workflow.Run) error {
				began := time.Now()
				a.Operations.Prober.Talos(ctx, fleet.Server{})
				took = time.Since(began)
				return ctx.Err()
			}}

			if op := runOnce(t, a, step); op.State != fleet.Succeeded || took != want {
				t.Errorf("NODE_TIMEOUT=%s: the probe took %s, want %s; the operation is %s", setting, took, want, op.State)
			}
		})
	}
}

func openWithSilentNodes(t *testing.T, env map[string]string) *App {
	t.Helper()
	flags := map[string]string{"data-dir": storetest.DataDir(t), "password": "x"}
	settings, err := Read(flags, func(name string) string { return env[name] }, "")
	if err != nil {
		t.Fatal(err)
	}
	dropPackets := func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	a, err := New(t.Context(), settings, Options{Dial: dropPackets, QuickSecrets: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
	return a
}

// runOnce runs an operation of one step, without retries, and returns it when it has ended.
func runOnce(t *testing.T, a *App, step workflow.Step) fleet.Operation {
	t.Helper()
	kind := workflow.Kind{Name: "test", Steps: func(*workflow.Run) ([]workflow.Step, error) { return []workflow.Step{step}, nil }}
	if err := a.SetEngine([]workflow.Kind{kind}, workflow.Options{MaxAttempts: 1}); err != nil {
		t.Fatal(err)
	}
	if err := a.Engine.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := a.Engine.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()

	op, err := a.Engine.Enqueue(t.Context(), workflow.Request{Kind: kind.Name})
	if err != nil {
		t.Fatal(err)
	}
	return workflowtest.Await(t, a.Store, op.ID, time.Minute, workflowtest.IsFinal)
}
