package operation_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Control planes die and are given up. Two people then switch, reboot and replace them at random, their power returns, and the program
// dies. The program never starts the old etcd, names it first when it comes back by itself, and has nobody join meanwhile.
func TestLostControlPlanesNeverSplitTheCluster(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { (&lostTale{tale: newTale(t, seed), back: map[string]time.Time{}}).happens(t) })
		})
	}
}

type lostTale struct {
	*tale
	lost []string
	back map[string]time.Time // when the power of a lost one returned by itself; the cluster's mutex guards it
}

func (a *lostTale) happens(t *testing.T) {
	a.installs[0].Do = a.install
	a.lives(t)
	a.givesUp(t)
	for range 6 {
		switch name := a.lost[a.rand.IntN(len(a.lost))]; a.rand.IntN(6) {
		case 0, 1:
			a.powerReturns(t, name)
		case 2:
			a.life.left.Store(int64(1 + a.rand.IntN(20)))
		default:
			a.orders(t)
		}
		for range 3 {
			a.passes(20 * time.Second)
			a.attends(t, true)
			a.staysOff()
		}
	}
	a.ends(t)
}

// givesUp loses two control planes and recovers etcd, or loses one and has it leave.
func (a *lostTale) givesUp(t *testing.T) {
	a.lost = []string{"control-plane-2", "control-plane-3"}[a.rand.IntN(2):]
	if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	loses(a.lost...)(a.tale)
	a.luck = nil
	if len(a.lost) == 1 {
		a.succeeds(t, a.ordered(t, verb.Leave, a.lost[0], `{"yes": true, "lost": true}`).ID)
	} else {
		a.succeeds(t, a.ordered(t, verb.Recover, "prod", fmt.Sprintf(`{"yes": true, "lost": %q}`, strings.Join(a.lost, ","))).ID)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range a.lost {
		a.small.node(name).thrown = true
	}
}

// install is that of every tale, but nobody may join while the old etcd answers.
func (a *lostTale) install(ctx context.Context, run *workflow.Run) error {
	s, _, err := a.ops.Server(ctx, run)
	if err != nil {
		return err
	}
	a.mu.Lock()
	running := slices.DeleteFunc(slices.Clone(a.lost), func(name string) bool { return a.small.node(name).boot == "" })
	a.mu.Unlock()
	if err := a.tale.install(ctx, run); err != nil || s.IsNode() {
		return err
	}
	for _, name := range running {
		if a.small.node(name).m.On() {
			a.never("%s is installed as a control plane while %s runs with the old etcd", s.Name, name)
		}
	}
	return nil
}

func (a *lostTale) orders(t *testing.T) {
	var people sync.WaitGroup
	for range 1 + a.rand.IntN(2) {
		name := a.lost[a.rand.IntN(len(a.lost))]
		order := []struct {
			verb.Verb
			options string
		}{
			{verb.Power, `"state": "on"`},
			{verb.Power, `"state": "cycle", "loseQuorum": true`},
			{verb.Reboot, `"hard": true, "loseQuorum": true`},
			{verb.Leave, `"lost": true`},
			{verb.Replace, `"lost": true, "with": "spare-1"`},
		}[a.rand.IntN(5)]
		people.Go(func() {
			_, err := a.order(t, order.Kind, name, `{"yes": true, `+order.options+`}`)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.says("%s %s %s: %v", order.Kind, name, order.options, err)
		})
	}
	people.Wait()
}

// powerReturns starts a lost control plane behind the program's back. The next look names it, and its advice can be followed.
func (a *lostTale) powerReturns(t *testing.T, name string) {
	n := a.small.node(name)
	a.mu.Lock()
	a.back[name] = time.Now()
	a.says("the power of %s returns", name)
	a.mu.Unlock()
	n.m.PowerOn()
	a.passes(20 * time.Second)

	look, err := a.ops.LookAtCluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	all := look.Troubles()
	if len(all) == 0 || !strings.Contains(all[0].Why, "was given up as lost, and runs again") || !strings.HasSuffix(all[0].Hint.Ways[0].Command, " off") {
		a.never("%s runs again, and the look says %q", name, all)
	}
	busy, err := a.store.Operations(t.Context(), store.OperationFilter{ServerID: a.serverID(t, name), Active: true})
	if err != nil || len(busy) > 0 || a.life.left.Load() > 0 || a.life.dead.Load() || a.rand.IntN(2) == 0 {
		return
	}

	op, err := a.order(t, verb.Power.Kind, name, `{"yes": true, "state": "off"}`)
	if err != nil || a.finish(t, op.ID, time.Hour).State != fleet.Succeeded {
		a.never("%s cannot be switched off: %v", name, err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.back, name)
}

func (a *lostTale) staysOff() {
	for _, name := range a.lost {
		a.mu.Lock()
		_, back := a.back[name]
		a.mu.Unlock()
		if !back && a.small.node(name).m.On() {
			a.never("%s was started with the old etcd", name)
		}
	}
}
