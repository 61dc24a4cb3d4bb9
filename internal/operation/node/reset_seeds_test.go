package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Two users reset, remove and replace nodes, while power fails during resets, a blank machine takes a node's address, and the
// manager crashes. Only named volumes may be deleted, and no volume that still has its data may be reported as deleted.
func TestOnlyNamedVolumesAreWipedAndEveryWipeIsReal(t *testing.T) {
	operationtest.EachSeed(t, 6, func(t *testing.T, seed uint64) { newWipeScenario(t, seed).run(t) })
}

// wipeScenario runs random operations that delete data.
type wipeScenario struct {
	*operationtest.SmallLab
	hijackedAddress atomic.Value // a node's address at which the blank spare answers
}

func newWipeScenario(t testing.TB, seed uint64) *wipeScenario {
	t.Helper()
	a := &wipeScenario{SmallLab: operationtest.NewSmall(t, seed)}
	spare := a.Node("spare-1").Machine.IPv4.String()
	a.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if host, port, _ := net.SplitHostPort(addr); host == a.hijackedAddress.Load() {
			addr = net.JoinHostPort(spare, port)
		}
		return a.Dial(ctx, network, addr)
	}
	for _, n := range a.Nodes {
		if err := a.Store.SetLastNodeUUID(t.Context(), a.ServerID(t, n.Name), n.Machine.UUID); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

func (a *wipeScenario) run(t testing.TB) {
	t.Helper()
	a.StartManager(t)
	for range 3 {
		a.startRandom(t)
		if a.Rand.IntN(3) == 0 {
			a.Crash.WritesLeft.Store(int64(1 + a.Rand.IntN(30)))
		}
		for i := 0; i < 60 && len(a.ActiveOperations(t)) > 0; i++ {
			a.Sleep(3 * time.Second)
			a.interruptResets()
			if i%4 == 3 { // with more cancels, few operations would end
				a.Supervise(t, true)
			}
		}
		a.hijackedAddress.Store("")
	}

	a.Heal()
	for n := 0; len(a.ActiveOperations(t)) > 0; n++ {
		if n == 500 {
			a.RecordViolation("an operation does not end")
			break
		}
		a.Sleep(20 * time.Second)
		a.Supervise(t, true)
	}
	a.CheckRecords(t)
	a.checkVolumes(t)
	a.CheckViolations(t)
}

// startRandom starts two random operations concurrently.
func (a *wipeScenario) startRandom(t testing.TB) {
	var people sync.WaitGroup
	for range 2 {
		name, kind, options := operationtest.SmallNames[2+a.Rand.IntN(3)], verb.Reset, `"volumes": "EPHEMERAL"`
		switch a.Rand.IntN(8) {
		case 0:
			options = `"volumes": "/dev/sdb-1"`
		case 1:
			options = `"volumes": ""`
		case 2, 3:
			kind, options = verb.Leave, `"lost": false`
		case 4:
			kind, options = verb.Replace, `"with": "spare-1"`
		}
		people.Go(func() {
			op, err := a.TryStart(t, kind.Kind, name, `{"yes": true, "pods": "stop", `+options+`}`)
			a.Mu.Lock()
			defer a.Mu.Unlock()
			a.RecordEvent("%s %s %s: %s %v", kind.Kind, name, options, op.ID, err)
		})
	}
	people.Wait()
}

// interruptResets sometimes cuts the power of a node with a pending reset, before it has deleted anything.
func (a *wipeScenario) interruptResets() {
	for _, n := range a.Nodes {
		a.Mu.Lock()
		hit := n.PendingReset != nil && a.Rand.IntN(4) == 0
		if hit {
			n.PendingReset = nil
		}
		a.Mu.Unlock()
		if !hit {
			continue
		}
		a.CutPower(n)
		if a.Rand.IntN(2) == 0 {
			a.RecordEvent("the spare has the address of %s", n.Name)
			a.hijackedAddress.Store(n.Machine.IPv4.String())
		}
		n.Machine.PowerOn()
	}
}

// checkVolumes compares the deleted volumes with the requested and the reported ones.
func (a *wipeScenario) checkVolumes(t testing.TB) {
	t.Helper()
	for _, n := range a.Nodes {
		all, err := a.Store.Operations(t.Context(), store.OperationFilter{ServerID: a.ServerID(t, n.Name), Kind: verb.Reset.Kind})
		if err != nil {
			t.Fatal(err)
		}
		named, reported := map[string]bool{"EPHEMERAL": true, "STATE": true}, map[string]int{}
		for _, op := range all {
			var options verb.ResetOptions
			input, err := a.Store.OperationInput(t.Context(), op.ID)
			if err != nil || json.Unmarshal(input, &options) != nil {
				t.Fatalf("the options of %s: %s, %v", op.ID, input, err)
			}
			named[options.Volumes] = true
			if op.State == fleet.Succeeded {
				reported[options.Volumes]++
			}
		}

		a.Mu.Lock()
		for i, name := range operationtest.SmallVolumes {
			if n.WipeCount[i] > 0 && !named[name] {
				a.Violations = append(a.Violations, fmt.Sprintf("%s of %s was deleted, and nobody named it", name, n.Name))
			}
			if n.WipeCount[i] < reported[name] {
				a.Violations = append(a.Violations, fmt.Sprintf("%s of %s was reported as deleted %d times, and was %d times", name, n.Name, reported[name], n.WipeCount[i]))
			}
		}
		a.Mu.Unlock()
	}
}
