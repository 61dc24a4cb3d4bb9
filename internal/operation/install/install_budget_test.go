package install_test

import (
	"context"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// countingBudget counts calls by group.
type countingBudget struct {
	provider.MemoryBudget

	mu    sync.Mutex
	calls map[string]int
}

// Take implements provider.Budget.
func (b *countingBudget) Take(ctx context.Context, group string, limit provider.Limit) (time.Time, error) {
	next, err := b.MemoryBudget.Take(ctx, group, limit)
	if err == nil && next.IsZero() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.calls == nil {
			b.calls = map[string]int{}
		}
		b.calls[group]++
	}
	return next, err
}

// Forty parallel installs must fit into Robot's hourly budgets: 500 calls of /boot, 50 resets and 200 calls of /server.
func TestAnInstallIsSparingWithRobotsBudgets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		b := &countingBudget{}
		l.Budget = b
		servers := []string{"control-plane-1", "worker-1", "worker-2"}
		l.CreateCluster(t, servers, nil)
		before := b.calls["robot /server"]
		l.StartEngine(t, workflow.Options{})
		var ids []string
		for _, name := range servers {
			ids = append(ids, l.StartInstall(t, name).ID)
		}
		for _, id := range ids {
			l.WaitSuccess(t, id)
		}
		for group, limit := range map[string]int{"robot /boot": 500, "robot /reset": 500, "robot POST /reset": 50, "robot /key": 500, "robot POST /key": 200} {
			if each := float64(b.calls[group]) / float64(len(servers)); each*40 > float64(limit) {
				t.Errorf("%s: %.1f calls an install, too many for 40 of them", group, each)
			}
		}
		if b.calls["robot /server"] != before {
			t.Errorf("%d calls of /server", b.calls["robot /server"]-before)
		}
	})
}

// refusingBudget is exhausted for the first call of every step.
type refusingBudget struct {
	provider.MemoryBudget
	step func(id string) string // returns an operation's current step

	mu      sync.Mutex
	id      string // ID of the operation, once it exists
	refused map[string]bool
}

// Take implements provider.Budget.
func (b *refusingBudget) Take(ctx context.Context, group string, limit provider.Limit) (time.Time, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.id != "" {
		if step := b.step(b.id); !b.refused[step] {
			b.refused[step] = true
			return time.Now().Add(5 * time.Second), nil // a call waits out a shorter time itself
		}
	}
	return b.MemoryBudget.Take(ctx, group, limit)
}

// Every step that calls a provider waits for an exhausted budget and says until when. None fails.
func TestAnInstallWaitsForBudgets(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		cloud bool
	}{{"control-plane-1", false}, {"control-plane-2", true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t).WithExactPolling()
				b := &refusingBudget{refused: map[string]bool{}, step: func(id string) string {
					op, err := l.Store.Operation(t.Context(), id)
					if err != nil {
						t.Error(err)
					}
					return op.Step
				}}
				l.Budget = b
				if c.cloud {
					l.CreateCluster(t, nil, []string{c.name})
				} else {
					l.CreateCluster(t, []string{c.name}, nil)
				}
				l.StartEngine(t, workflow.Options{MaxAttempts: 2})
				b.mu.Lock() // blocks the steps until the operation's ID is known
				op := l.StartInstall(t, c.name)
				b.id = op.ID
				b.mu.Unlock()
				l.WaitSuccess(t, op.ID)
				lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
				if err != nil {
					t.Fatal(err)
				}
				waited := map[string]bool{}
				for _, line := range lines {
					if strings.Contains(line.Text, "is exhausted until ") && strings.Contains(line.Text, "the rate limit to reset") {
						waited[line.Step] = true
					}
				}
				b.mu.Lock()
				defer b.mu.Unlock()
				if !maps.Equal(waited, b.refused) {
					t.Errorf("steps that were refused a call: %v; steps that waited: %v", b.refused, waited)
				}
				for _, step := range []string{"ask for the rescue system", "boot the rescue system"} {
					if !waited[step] {
						t.Errorf("%q made no call", step)
					}
				}
			})
		})
	}
}
