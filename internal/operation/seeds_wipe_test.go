package operation_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Two people reset nodes, have them leave and replace them, while plugs are pulled in the middle of resets, a blank machine takes
// a node's address, and the program dies. No volume is deleted that nobody named, and none is reported as deleted that still has its data.
func TestOnlyNamedVolumesAreWipedAndEveryWipeIsReal(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newWipeTale(t, seed).happens(t) })
		})
	}
}

// wipeTale is a tale of operations that delete data.
type wipeTale struct {
	*tale
	taken atomic.Value // address of a node, at which the blank spare answers
}

func newWipeTale(t testing.TB, seed uint64) *wipeTale {
	t.Helper()
	a := &wipeTale{tale: newTale(t, seed)}
	spare := a.small.node("spare-1").m.IPv4.String()
	a.ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if host, port, _ := net.SplitHostPort(addr); host == a.taken.Load() {
			addr = net.JoinHostPort(spare, port)
		}
		return a.dial(ctx, network, addr)
	}
	for _, n := range a.nodes {
		if err := a.store.SetRanAs(t.Context(), a.serverID(t, n.name), n.m.UUID); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

func (a *wipeTale) happens(t testing.TB) {
	t.Helper()
	a.lives(t)
	for range 3 {
		a.orders(t)
		if a.rand.IntN(3) == 0 {
			a.life.left.Store(int64(1 + a.rand.IntN(30)))
		}
		for i := 0; i < 60 && len(a.active(t)) > 0; i++ {
			a.passes(3 * time.Second)
			a.interrupts()
			if i%4 == 3 { // with more cancels, few operations would end
				a.attends(t, true)
			}
		}
		a.taken.Store("")
	}

	a.heals()
	for n := 0; len(a.active(t)) > 0; n++ {
		if n == 500 {
			a.never("an operation does not end")
			break
		}
		a.passes(20 * time.Second)
		a.attends(t, true)
	}
	a.isTrue(t)
	a.checkVolumes(t)
	if wrong := slices.Compact(a.wrong); len(wrong) > 0 {
		t.Errorf("%s\n%s\nto repeat it: %s=%d go test -run '^%s$' ./internal/operation",
			strings.Join(a.lines, "\n"), strings.Join(wrong, "\n"), seedsVariable, a.seed, strings.Split(t.Name(), "/")[0])
	}
}

// orders has two people order something at the same moment.
func (a *wipeTale) orders(t testing.TB) {
	var people sync.WaitGroup
	for range 2 {
		name, kind, options := smallNames[2+a.rand.IntN(3)], verb.Reset, `"volumes": "EPHEMERAL"`
		switch a.rand.IntN(8) {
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
			op, err := a.order(t, kind.Kind, name, `{"yes": true, "pods": "stop", `+options+`}`)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.says("%s %s %s: %s %v", kind.Kind, name, options, op.ID, err)
		})
	}
	people.Wait()
}

// interrupts now and then pulls the plug of a node that was told to reset, before it has deleted anything.
func (a *wipeTale) interrupts() {
	for _, n := range a.nodes {
		a.mu.Lock()
		hit := n.wipe != nil && a.rand.IntN(4) == 0
		if hit {
			n.wipe = nil
		}
		a.mu.Unlock()
		if !hit {
			continue
		}
		a.dies(n)
		if a.rand.IntN(2) == 0 {
			a.says("the spare has the address of %s", n.name)
			a.taken.Store(n.m.IPv4.String())
		}
		n.m.PowerOn()
	}
}

// checkVolumes compares what was deleted with what was ordered, and with what was reported.
func (a *wipeTale) checkVolumes(t testing.TB) {
	t.Helper()
	for _, n := range a.nodes {
		all, err := a.store.Operations(t.Context(), store.OperationFilter{ServerID: a.serverID(t, n.name), Kind: verb.Reset.Kind})
		if err != nil {
			t.Fatal(err)
		}
		named, reported := map[string]bool{"EPHEMERAL": true, "STATE": true}, map[string]int{}
		for _, op := range all {
			var options verb.ResetOptions
			input, err := a.store.OperationInput(t.Context(), op.ID)
			if err != nil || json.Unmarshal(input, &options) != nil {
				t.Fatalf("the options of %s: %s, %v", op.ID, input, err)
			}
			named[options.Volumes] = true
			if op.State == fleet.Succeeded {
				reported[options.Volumes]++
			}
		}

		a.mu.Lock()
		for i, name := range smallVolumes {
			if n.made[i] > 0 && !named[name] {
				a.wrong = append(a.wrong, fmt.Sprintf("%s of %s was deleted, and nobody named it", name, n.name))
			}
			if n.made[i] < reported[name] {
				a.wrong = append(a.wrong, fmt.Sprintf("%s of %s was reported as deleted %d times, and was %d times", name, n.name, reported[name], n.made[i]))
			}
		}
		a.mu.Unlock()
	}
}

// A reset that was cut off is not taken up after another one: it would report that one's work, or delete newer data.
func TestAResetThatWasOvertakenIsNotRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		a.lives(t)
		first := a.begins(t, verb.Reset.Kind, "worker-2", `{"yes": true, "pods": "stop", "volumes": "/dev/sdb-1"}`, "wait for Talos")
		if err := a.ops.Cancel(t.Context(), "test", first.ID); err != nil {
			t.Fatal(err)
		}
		a.finish(t, first.ID, time.Hour)
		a.passes(time.Minute)
		a.succeeds(t, a.ordered(t, verb.Reset, "worker-2", `{"yes": true, "pods": "stop"}`).ID)
		refuses(t, "the first reset", a.ops.Retry(t.Context(), "test", first.ID), "has had another reset since", "server reset worker-2")
	})
}
