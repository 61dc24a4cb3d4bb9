package node_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// During a Kubernetes upgrade, nodes lose power, images are missing for a while, and the manager keeps crashing. Every question
// is answered with a retry. In the end everything runs the new version. TALOS_MANAGER_TEST_SEEDS selects the seeds.
func TestAnUpgradeOfKubernetesEndsWhateverHappens(t *testing.T) {
	tier.Integration(t, tier.Slow)
	operationtest.EachSeed(t, 1, func(t *testing.T, seed uint64) {
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"}
		l, random := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), names...), rand.New(rand.NewPCG(seed, 5))
		id := l.StartAs(t, operationtest.CrashActor, verb.Kubernetes, "prod", `{"to": "v1.37.0", "yes": true}`).ID
		for happened := 0; ; {
			time.Sleep(time.Duration(1+random.IntN(8)) * time.Second / 2)
			op, err := l.Store.Operation(t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			switch op.State {
			case fleet.Asking:
				err = l.Ops.Approve(t.Context(), "test", id, "retry")
			case fleet.Failed:
				err = l.Ops.Retry(t.Context(), "test", id)
			}
			if err != nil {
				t.Fatal(err)
			}
			if op.State == fleet.Succeeded {
				break
			}
			if happened > 1000 {
				l.LogOperation(t, op)
				t.Fatalf("it does not end: %s at %q, waiting for %s", op.State, op.Step, op.WaitingFor)
			}
			if happened++; happened > 12 { // no more faults after that
				continue
			}
			m := l.Machine(t, names[random.IntN(len(names))])
			switch random.IntN(4) {
			case 0:
				m.CutPower()
				time.Sleep(l.Sim.World.RealDuration(time.Duration(random.IntN(900)) * time.Second))
				m.PowerOn()
			case 1:
				m.SetFaults(func(f *world.Faults) { f.PodPullFails = fleet.KubernetesComponents()[random.IntN(3)] })
				time.Sleep(l.Sim.World.RealDuration(time.Duration(random.IntN(900)) * time.Second))
				m.SetFaults(func(f *world.Faults) { f.PodPullFails = "" })
			}
		}
		l.WaitSuccess(t, id)
		for _, name := range names {
			for component, version := range componentVersions(t, l, name) {
				if version != "v1.37.0" {
					t.Errorf("%s on %s is %s", component, name, version)
				}
			}
		}
	})
}
