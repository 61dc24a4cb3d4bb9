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
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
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
	sc := &wipeScenario{SmallLab: operationtest.NewSmall(t, seed)}
	spare := sc.Node("spare-1").Machine.IPv4.String()
	sc.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if host, port, _ := net.SplitHostPort(addr); host == sc.hijackedAddress.Load() {
			addr = net.JoinHostPort(spare, port)
		}
		return sc.Dial(ctx, network, addr)
	}
	for _, n := range sc.Nodes {
		if err := sc.Store.SetLastNodeUUID(t.Context(), sc.ServerID(t, n.Name), n.Machine.UUID); err != nil {
			t.Fatal(err)
		}
	}
	return sc
}

func (sc *wipeScenario) run(t testing.TB) {
	t.Helper()
	sc.StartManager(t)
	for range 3 {
		sc.startRandom(t)
		if sc.Rand.IntN(3) == 0 {
			sc.Crash.WritesLeft.Store(int64(1 + sc.Rand.IntN(30)))
		}
		for i := 0; i < 60 && len(sc.ActiveOperations(t)) > 0; i++ {
			sc.Sleep(3 * time.Second)
			sc.interruptResets()
			if i%4 == 3 { // with more cancels, few operations would end
				sc.ActAsUser(t, true)
			}
		}
		sc.hijackedAddress.Store("")
	}

	sc.ClearFaults()
	for n := 0; len(sc.ActiveOperations(t)) > 0; n++ {
		if n == 500 {
			sc.RecordViolation("an operation does not end")
			break
		}
		sc.Sleep(20 * time.Second)
		sc.ActAsUser(t, true)
	}
	sc.CheckRecords(t)
	sc.checkVolumes(t)
	sc.CheckViolations(t)
}

// startRandom starts two random operations concurrently.
func (sc *wipeScenario) startRandom(t testing.TB) {
	var users sync.WaitGroup
	for range 2 {
		name, kind, options := operationtest.SmallNames[2+sc.Rand.IntN(3)], verb.Reset, `"volumes": "EPHEMERAL"`
		switch sc.Rand.IntN(8) {
		case 0:
			options = `"volumes": "/dev/sdb-1"`
		case 1:
			options = `"volumes": ""`
		case 2, 3:
			kind, options = verb.Leave, `"lost": false`
		case 4:
			kind, options = verb.Replace, `"with": "spare-1"`
		}
		users.Go(func() {
			op, err := sc.TryStart(t, kind.Kind, name, `{"yes": true, "pods": "stop", `+options+`}`)
			sc.Mu.Lock()
			defer sc.Mu.Unlock()
			sc.RecordEvent("%s %s %s: %s %v", kind.Kind, name, options, op.ID, err)
		})
	}
	users.Wait()
}

// interruptResets sometimes cuts the power of a node with a pending reset, before it has deleted anything.
func (sc *wipeScenario) interruptResets() {
	for _, n := range sc.Nodes {
		sc.Mu.Lock()
		hit := n.PendingReset != nil && sc.Rand.IntN(4) == 0
		if hit {
			n.PendingReset = nil
		}
		sc.Mu.Unlock()
		if !hit {
			continue
		}
		sc.CutPower(n)
		if sc.Rand.IntN(2) == 0 {
			sc.RecordEvent("the spare has the address of %s", n.Name)
			sc.hijackedAddress.Store(n.Machine.IPv4.String())
		}
		n.Machine.PowerOn()
	}
}

// checkVolumes compares the deleted volumes with the requested and the reported ones.
func (sc *wipeScenario) checkVolumes(t testing.TB) {
	t.Helper()
	for _, n := range sc.Nodes {
		all, err := sc.Store.Operations(t.Context(), store.OperationFilter{ServerID: sc.ServerID(t, n.Name), Kind: verb.Reset.Kind})
		if err != nil {
			t.Fatal(err)
		}
		named, reported := map[string]bool{"EPHEMERAL": true, "STATE": true}, map[string]int{}
		for _, op := range all {
			var options verb.ResetOptions
			input, err := sc.Store.OperationInput(t.Context(), op.ID)
			if err != nil || json.Unmarshal(input, &options) != nil {
				t.Fatalf("the options of %s: %s, %v", op.ID, input, err)
			}
			named[options.Volumes] = true
			if op.State == fleet.Succeeded {
				reported[options.Volumes]++
			}
		}

		sc.Mu.Lock()
		for i, name := range operationtest.SmallVolumes {
			if n.WipeCount[i] > 0 && !named[name] {
				sc.Violations = append(sc.Violations, fmt.Sprintf("%s of %s was deleted, and nobody named it", name, n.Name))
			}
			if n.WipeCount[i] < reported[name] {
				sc.Violations = append(sc.Violations, fmt.Sprintf("%s of %s was reported as deleted %d times, and was %d times", name, n.Name, reported[name], n.WipeCount[i]))
			}
		}
		sc.Mu.Unlock()
	}
}
