package cluster_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// In the last round of a CA rotation, API servers hang and nodes lose power. One user cancels the rotation; another applies the
// settings to control planes or restarts the rotation. A worker must always be able to log in to every API server, and a control
// plane to its own.
func TestACARotationLocksNoKubeletOut(t *testing.T) {
	operationtest.EachSeed(t, 1, func(t *testing.T, seed uint64) {
		e := &rotationScenario{rand: rand.New(rand.NewPCG(seed, 6)), names: []string{"control-plane-1", "worker-1"}}
		if seed%2 == 0 { // this case is slower
			e.names = append(e.names, "control-plane-2")
		}
		e.Lab = operationtest.NewWithRunningCluster(t, workflow.Options{}, e.names...)
		e.Ops.Pace = 60 // poll less often, since polling dominates a seed's cost
		e.id = e.Start(t, verb.RotateCA, "prod", rotationOptions).ID
		e.watch(t, 3*time.Hour, func(op fleet.Operation) bool { return op.Step == "forget the old ones" })
		for range 1 + e.rand.IntN(2) {
			e.disturb(t)
			e.watch(t, time.Duration(e.rand.IntN(30))*time.Second, nil)
		}
		e.watch(t, 3*time.Hour, func(op fleet.Operation) bool { return op.State.IsFinal() })
		e.WaitSuccess(t, e.id)
	})
}

const rotationOptions = `{"yes": true, "api": "kubernetes", "restart": "none"}`

// rotationScenario is a CA rotation with random disturbances.
type rotationScenario struct {
	*operationtest.Lab
	rand  *rand.Rand
	names []string
	id    string // ID of the newest operation
}

// watch checks for rejected kubelets every simulated second, until the timeout or until done returns true.
func (sc *rotationScenario) watch(t *testing.T, timeout time.Duration, done func(fleet.Operation) bool) {
	t.Helper()
	for passed := time.Duration(0); passed < timeout; passed += time.Second {
		for kubelet, servers := range sc.Sim.Kubernetes.RejectedKubelets() {
			if kubelet == "worker-1" || slices.Contains(servers, kubelet) {
				t.Fatalf("the kubelet of %s cannot log in to the API servers of %v", kubelet, servers)
			}
		}
		if done != nil {
			op, err := sc.Store.Operation(t.Context(), sc.id)
			if err != nil {
				t.Fatal(err)
			}
			if done(op) {
				return
			}
		}
		time.Sleep(sc.Sim.World.RealDuration(time.Second))
	}
}

func (sc *rotationScenario) disturb(t *testing.T) {
	t.Helper()
	name, duration := sc.names[sc.rand.IntN(len(sc.names))], time.Duration(30+sc.rand.IntN(120))*time.Second
	switch m := sc.Machine(t, name); sc.rand.IntN(3) {
	case 0:
		t.Logf("the API server of %s is slow", name)
		m.SetFaults(func(f *world.Faults) { f.APIServerStartTime = duration })
		sc.watch(t, duration, nil)
		m.SetFaults(func(f *world.Faults) { f.APIServerStartTime = 0 })
	case 1:
		t.Logf("%s loses its power", name)
		m.CutPower()
		sc.watch(t, duration, nil)
		m.PowerOn()
		waitForNode(t, sc.Lab, name)
	default:
		sc.interrupt(t)
	}
}

// interrupt cancels the rotation, applies the settings to the control planes, and then retries or restarts the rotation.
func (sc *rotationScenario) interrupt(t *testing.T) {
	t.Helper()
	if err := sc.Ops.Cancel(t.Context(), "test", sc.id); err != nil {
		return // already finished
	}
	t.Log("it is cancelled")
	for _, name := range sc.names {
		if name != "worker-1" {
			op, err := sc.Ops.Start(t.Context(), "test", verb.Apply.Kind, name, []byte(`{"yes": true}`))
			t.Logf("%s gets the settings: %s %v", name, op.ID, err)
			sc.watch(t, time.Minute, nil)
		}
	}
	if sc.rand.IntN(2) == 0 {
		sc.id = sc.Start(t, verb.RotateCA, "prod", rotationOptions).ID
	} else if err := sc.Ops.Retry(t.Context(), "test", sc.id); err != nil {
		t.Fatal(err)
	}
}
