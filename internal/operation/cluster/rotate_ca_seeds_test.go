package cluster_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// In the last round of an exchange of authorities, API servers hang and nodes lose their power. One person cancels the exchange; another one
// applies the settings to control planes, or begins anew. A worker can always log in to each API server, and a control plane to its own.
func TestAnExchangeOfAuthoritiesShutsNoKubeletOut(t *testing.T) {
	operationtest.EachSeed(t, 1, func(t *testing.T, seed uint64) {
		e := &rotationScenario{rand: rand.New(rand.NewPCG(seed, 6)), names: []string{"control-plane-1", "worker-1"}}
		if seed%2 == 0 { // which costs more
			e.names = append(e.names, "control-plane-2")
		}
		e.Lab = operationtest.NewRunning(t, workflow.Options{}, e.names...)
		e.Ops.Pace = 60 // it looks less often, which is what a seed costs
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

// rotationScenario is an exchange of authorities that a seed disturbs.
type rotationScenario struct {
	*operationtest.Lab
	rand  *rand.Rand
	names []string
	id    string // of the newest operation
}

// watch looks who is refused, each second of the world, until the time is over or the operation is as wanted.
func (e *rotationScenario) watch(t *testing.T, most time.Duration, done func(fleet.Operation) bool) {
	t.Helper()
	for passed := time.Duration(0); passed < most; passed += time.Second {
		for kubelet, servers := range e.Sim.Kubernetes.Refusals() {
			if kubelet == "worker-1" || slices.Contains(servers, kubelet) {
				t.Fatalf("the kubelet of %s cannot log in to the API servers of %v", kubelet, servers)
			}
		}
		if done != nil {
			op, err := e.Store.Operation(t.Context(), e.id)
			if err != nil {
				t.Fatal(err)
			}
			if done(op) {
				return
			}
		}
		time.Sleep(e.Sim.World.Real(time.Second))
	}
}

func (e *rotationScenario) disturb(t *testing.T) {
	t.Helper()
	name, lasts := e.names[e.rand.IntN(len(e.names))], time.Duration(30+e.rand.IntN(120))*time.Second
	switch m := e.Machine(t, name); e.rand.IntN(3) {
	case 0:
		t.Logf("the API server of %s is slow", name)
		m.Fault(func(f *world.Faults) { f.APIServerTime = lasts })
		e.watch(t, lasts, nil)
		m.Fault(func(f *world.Faults) { f.APIServerTime = 0 })
	case 1:
		t.Logf("%s loses its power", name)
		m.PowerCut()
		e.watch(t, lasts, nil)
		m.PowerOn()
		waitForNode(t, e.Lab, name)
	default:
		e.interrupt(t)
	}
}

// interrupt cancels the exchange, applies the settings to the control planes, and goes on with it or orders it again.
func (e *rotationScenario) interrupt(t *testing.T) {
	t.Helper()
	if err := e.Ops.Cancel(t.Context(), "test", e.id); err != nil {
		return // it is over
	}
	t.Log("it is cancelled")
	for _, name := range e.names {
		if name != "worker-1" {
			op, err := e.Ops.Start(t.Context(), "test", verb.Apply.Kind, name, []byte(`{"yes": true}`))
			t.Logf("%s gets the settings: %s %v", name, op.ID, err)
			e.watch(t, time.Minute, nil)
		}
	}
	if e.rand.IntN(2) == 0 {
		e.id = e.Start(t, verb.RotateCA, "prod", rotationOptions).ID
	} else if err := e.Ops.Retry(t.Context(), "test", e.id); err != nil {
		t.Fatal(err)
	}
}
