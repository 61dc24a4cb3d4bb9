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
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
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

func (sc *lostScenario) run(t *testing.T) {
	sc.InstallSteps[0].Do = sc.installStep
	sc.StartManager(t)
	sc.loseControlPlanes(t)
	for range 6 {
		switch name := sc.lost[sc.Rand.IntN(len(sc.lost))]; sc.Rand.IntN(6) {
		case 0, 1:
			sc.restorePower(t, name)
		case 2:
			sc.Crash.WritesLeft.Store(int64(1 + sc.Rand.IntN(20)))
		default:
			sc.startRandom(t)
		}
		for range 3 {
			sc.Sleep(20 * time.Second)
			sc.ActAsUser(t, true)
			sc.checkStillOff()
		}
	}
	sc.CheckFinalState(t)
}

// loseControlPlanes loses two control planes and recovers etcd, or loses one and has it leave.
func (sc *lostScenario) loseControlPlanes(t *testing.T) {
	sc.lost = []string{"control-plane-2", "control-plane-3"}[sc.Rand.IntN(2):]
	if err := sc.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	operationtest.PowerCutSetup(sc.lost...)(sc.SmallLab)
	sc.FaultRand = nil
	if len(sc.lost) == 1 {
		sc.WaitSuccess(t, sc.Start(t, verb.Leave, sc.lost[0], `{"yes": true, "lost": true}`).ID)
	} else {
		sc.WaitSuccess(t, sc.Start(t, verb.Recover, "prod", fmt.Sprintf(`{"yes": true, "lost": %q}`, strings.Join(sc.lost, ","))).ID)
	}

	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	for _, name := range sc.lost {
		sc.Node(name).RemovedFromEtcd = true
	}
}

// installStep is the usual install step, but records a violation if a node joins while the old etcd runs.
func (sc *lostScenario) installStep(ctx context.Context, run *workflow.Run) error {
	s, _, err := sc.Ops.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	sc.Mu.Lock()
	running := slices.DeleteFunc(slices.Clone(sc.lost), func(name string) bool { return sc.Node(name).BootID == "" })
	sc.Mu.Unlock()
	if err := sc.SmallLab.InstallStep(ctx, run); err != nil || s.IsNode() {
		return err
	}
	for _, name := range running {
		if sc.Node(name).Machine.IsOn() {
			sc.RecordViolation("%s is installed as a control plane while %s runs with the old etcd", s.Name, name)
		}
	}
	return nil
}

func (sc *lostScenario) startRandom(t *testing.T) {
	var wg sync.WaitGroup
	for range 1 + sc.Rand.IntN(2) {
		name := sc.lost[sc.Rand.IntN(len(sc.lost))]
		order := []struct {
			verb.Verb
			options string
		}{
			{verb.Power, `"state": "on"`},
			{verb.Power, `"state": "cycle", "loseQuorum": true`},
			{verb.Reboot, `"hard": true, "loseQuorum": true`},
			{verb.Leave, `"lost": true`},
			{verb.Replace, `"lost": true, "with": "spare-1"`},
		}[sc.Rand.IntN(5)]
		wg.Go(func() {
			_, err := sc.TryStart(t, order.Kind, name, `{"yes": true, `+order.options+`}`)
			sc.Mu.Lock()
			defer sc.Mu.Unlock()
			sc.RecordEvent("%s %s %s: %v", order.Kind, name, order.options, err)
		})
	}
	wg.Wait()
}

// restorePower starts a lost control plane without the manager's knowledge. The next inspection must report it, with a hint that works.
func (sc *lostScenario) restorePower(t *testing.T, name string) {
	n := sc.Node(name)
	sc.Mu.Lock()
	sc.poweredOnAt[name] = time.Now()
	sc.RecordEvent("the power of %s returns", name)
	sc.Mu.Unlock()
	n.Machine.PowerOn()
	sc.Sleep(20 * time.Second)

	report, err := health.Inspect(t.Context(), sc.Ops, "prod")
	if err != nil {
		t.Fatal(err)
	}
	all := report.Faults()
	if len(all) == 0 || !strings.Contains(all[0].Reason, "was declared lost but is running again") || !strings.Contains(all[0].Hint.Remedies[0].Command, " server poweroff ") {
		sc.RecordViolation("%s runs again, and the look says %q", name, all)
	}
	busy, err := sc.Store.Operations(t.Context(), store.OperationFilter{ServerID: sc.ServerID(t, name), Active: true})
	if err != nil || len(busy) > 0 || sc.Crash.WritesLeft.Load() > 0 || sc.Crash.Crashed.Load() || sc.Rand.IntN(2) == 0 {
		return
	}

	op, err := sc.TryStart(t, verb.Power.Kind, name, `{"yes": true, "state": "off"}`)
	if err != nil || sc.Wait(t, op.ID, time.Hour).State != fleet.Succeeded {
		sc.RecordViolation("%s cannot be switched off: %v", name, err)
		return
	}
	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	delete(sc.poweredOnAt, name)
}

func (sc *lostScenario) checkStillOff() {
	for _, name := range sc.lost {
		sc.Mu.Lock()
		_, back := sc.poweredOnAt[name]
		sc.Mu.Unlock()
		if !back && sc.Node(name).Machine.IsOn() {
			sc.RecordViolation("%s was started with the old etcd", name)
		}
	}
}
