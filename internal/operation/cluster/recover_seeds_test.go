package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Control planes fail and are given up. Two users then power, reboot and replace them at random, their power returns, and the
// manager crashes. The manager must never start the old etcd. If it comes back by itself, the manager must report that first and
// let no node join meanwhile.
func TestLostControlPlanesNeverSplitTheCluster(t *testing.T) {
	operationtest.EachSeed(t, 10, func(t *testing.T, seed uint64) {
		(&lostScenario{SmallLab: operationtest.NewSmall(t, seed), poweredOnAt: map[string]time.Time{}}).run(t)
	})
}

type lostScenario struct {
	*operationtest.SmallLab
	lost        []string
	poweredOnAt map[string]time.Time // when a lost node's power returned by itself; guarded by Mu
}

func (a *lostScenario) run(t *testing.T) {
	a.InstallSteps[0].Do = a.installStep
	a.StartManager(t)
	a.loseControlPlanes(t)
	for range 6 {
		switch name := a.lost[a.Rand.IntN(len(a.lost))]; a.Rand.IntN(6) {
		case 0, 1:
			a.restorePower(t, name)
		case 2:
			a.Crash.WritesLeft.Store(int64(1 + a.Rand.IntN(20)))
		default:
			a.startRandom(t)
		}
		for range 3 {
			a.Sleep(20 * time.Second)
			a.Supervise(t, true)
			a.checkStillOff()
		}
	}
	a.CheckEnd(t)
}

// loseControlPlanes loses two control planes and recovers etcd, or loses one and has it leave.
func (a *lostScenario) loseControlPlanes(t *testing.T) {
	a.lost = []string{"control-plane-2", "control-plane-3"}[a.Rand.IntN(2):]
	if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	operationtest.LoseNodes(a.lost...)(a.SmallLab)
	a.FaultRand = nil
	if len(a.lost) == 1 {
		a.WaitSuccess(t, a.Start(t, verb.Leave, a.lost[0], `{"yes": true, "lost": true}`).ID)
	} else {
		a.WaitSuccess(t, a.Start(t, verb.Recover, "prod", fmt.Sprintf(`{"yes": true, "lost": %q}`, strings.Join(a.lost, ","))).ID)
	}

	a.Mu.Lock()
	defer a.Mu.Unlock()
	for _, name := range a.lost {
		a.Node(name).RemovedFromEtcd = true
	}
}

// installStep is the usual install step, but records a violation if a node joins while the old etcd runs.
func (a *lostScenario) installStep(ctx context.Context, run *workflow.Run) error {
	s, _, err := a.Ops.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	a.Mu.Lock()
	running := slices.DeleteFunc(slices.Clone(a.lost), func(name string) bool { return a.Node(name).BootID == "" })
	a.Mu.Unlock()
	if err := a.SmallLab.InstallStep(ctx, run); err != nil || s.IsNode() {
		return err
	}
	for _, name := range running {
		if a.Node(name).Machine.IsOn() {
			a.RecordViolation("%s is installed as a control plane while %s runs with the old etcd", s.Name, name)
		}
	}
	return nil
}

func (a *lostScenario) startRandom(t *testing.T) {
	var people sync.WaitGroup
	for range 1 + a.Rand.IntN(2) {
		name := a.lost[a.Rand.IntN(len(a.lost))]
		order := []struct {
			verb.Verb
			options string
		}{
			{verb.Power, `"state": "on"`},
			{verb.Power, `"state": "cycle", "loseQuorum": true`},
			{verb.Reboot, `"hard": true, "loseQuorum": true`},
			{verb.Leave, `"lost": true`},
			{verb.Replace, `"lost": true, "with": "spare-1"`},
		}[a.Rand.IntN(5)]
		people.Go(func() {
			_, err := a.TryStart(t, order.Kind, name, `{"yes": true, `+order.options+`}`)
			a.Mu.Lock()
			defer a.Mu.Unlock()
			a.RecordEvent("%s %s %s: %v", order.Kind, name, order.options, err)
		})
	}
	people.Wait()
}

// restorePower starts a lost control plane without the manager's knowledge. The next inspection must report it, with a hint that works.
func (a *lostScenario) restorePower(t *testing.T, name string) {
	n := a.Node(name)
	a.Mu.Lock()
	a.poweredOnAt[name] = time.Now()
	a.RecordEvent("the power of %s returns", name)
	a.Mu.Unlock()
	n.Machine.PowerOn()
	a.Sleep(20 * time.Second)

	look, err := a.Ops.InspectCluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	all := look.Faults()
	if len(all) == 0 || !strings.Contains(all[0].Reason, "was given up as lost, and runs again") || !strings.HasSuffix(all[0].Hint.Remedies[0].Command, " off") {
		a.RecordViolation("%s runs again, and the look says %q", name, all)
	}
	busy, err := a.Store.Operations(t.Context(), store.OperationFilter{ServerID: a.ServerID(t, name), Active: true})
	if err != nil || len(busy) > 0 || a.Crash.WritesLeft.Load() > 0 || a.Crash.Dead.Load() || a.Rand.IntN(2) == 0 {
		return
	}

	op, err := a.TryStart(t, verb.Power.Kind, name, `{"yes": true, "state": "off"}`)
	if err != nil || a.Wait(t, op.ID, time.Hour).State != fleet.Succeeded {
		a.RecordViolation("%s cannot be switched off: %v", name, err)
		return
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	delete(a.poweredOnAt, name)
}

func (a *lostScenario) checkStillOff() {
	for _, name := range a.lost {
		a.Mu.Lock()
		_, back := a.poweredOnAt[name]
		a.Mu.Unlock()
		if !back && a.Node(name).Machine.IsOn() {
			a.RecordViolation("%s was started with the old etcd", name)
		}
	}
}
