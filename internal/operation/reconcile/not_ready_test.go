package reconcile_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// hangingDrivers wraps drivers so that a power query hangs, unless power is set.
type hangingDrivers struct {
	manage.Drivers
	power   fleet.Power
	queries atomic.Int32
}

type hangingDriver struct {
	provider.Driver
	all *hangingDrivers
}

func (h *hangingDrivers) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	d, err := h.Drivers.Driver(ctx, accountID)
	return hangingDriver{d, h}, err
}

func (h hangingDriver) Power(ctx context.Context, _ string) (fleet.Power, error) {
	h.all.queries.Add(1)
	if h.all.power != "" {
		return h.all.power, nil
	}
	<-ctx.Done()
	return fleet.PowerUnknown, ctx.Err()
}

// fewCalls is a small budget for power queries.
var fewCalls = provider.CallGroup{Group: "few", Limit: provider.Limit{Calls: 2, Window: 24 * time.Hour}, ReadsPower: true}

func (h hangingDriver) CallGroups() []provider.CallGroup { return []provider.CallGroup{fewCalls} }

// A dead node becomes not Ready regardless of its provider. Other clusters wait for the round to end.
func TestAProviderThatHangsHidesNoDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.installCluster(t, "worker-2")
		must(t, l.ReconcileNodes(t.Context()))
		drivers := &hangingDrivers{Drivers: l.Drivers}
		l.Drivers = drivers
		check := func(when string) {
			t.Helper()
			begun, asked := time.Now(), drivers.queries.Load()
			_ = l.ReconcileNodes(t.Context()) // fails because Kubernetes is silent
			if took, asked := time.Since(begun), drivers.queries.Load()-asked; took > 45*time.Second || asked > 1 {
				t.Errorf("%s: the look takes %s, with %d questions to the provider", when, took, asked)
			}
		}
		l.machine(t, "worker-1").CutPower()
		l.machine(t, "worker-2").CutPower()
		check("two are dead")
		for _, name := range []string{"worker-1", "worker-2"} {
			if s := l.server(t, name); s.State != fleet.Unhealthy || !strings.HasPrefix(s.StateReason, "its Talos API is unreachable") {
				t.Errorf("%s is %s: %s", name, s.State, s.StateReason)
			}
		}
		l.machine(t, "control-plane-1").CutPower()
		for range maxRounds {
			check("all are dead")
		}
		if s := l.server(t, "control-plane-1"); s.State != fleet.Unhealthy {
			t.Errorf("without power it is %s", s.State)
		}
	})
}

// Users who switch a server on or off need calls for its power state. An outage must not use them up.
func TestAnOutageLeavesCallsForPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		for i := range 60 {
			l.sim.AddCloud(token, fmt.Sprint("gone-", i))
		}
		must(t, l.SyncAll(t.Context()))
		for i := range 60 {
			s := l.server(t, fmt.Sprint("gone-", i))
			_, err := l.Store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
			must(t, err)
			must(t, l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready))
		}
		now := l.Now()
		l.Now = func() time.Time { return now }
		drivers := &hangingDrivers{Drivers: l.Drivers, power: fleet.PowerOn}
		l.Drivers = drivers
		looks := func(when string, after time.Duration, want int32) {
			t.Helper()
			now = now.Add(after)
			before := drivers.queries.Load()
			must(t, l.ReconcileNodes(t.Context()))
			if asked := drivers.queries.Load() - before; asked != want {
				t.Errorf("%s: %d questions, and not %d", when, asked, want)
			}
		}
		looks("60 fall", 0, 20)
		looks("half a minute later", 30*time.Second, 0)
		looks("after another five minutes, the first are asked again, and two more", 5*time.Minute, 20)
		account := l.server(t, "gone-0").AccountID
		_, err := l.Store.TakeCall(t.Context(), account, fewCalls.Group, fewCalls.Limit.Calls, fewCalls.Limit.Window, false, now)
		must(t, err)
		looks("half of the calls are used", time.Hour, 0)
	})
}

// Robot's listings lack the power state, so it is queried again while the node is not Ready.
func TestAServerThatIsOnAgainIsNotCalledSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.installCluster(t)
		must(t, l.ReconcileNodes(t.Context()))
		now := l.Now()
		l.Now = func() time.Time { return now }
		worker := l.machine(t, "worker-1")
		looks := func(when string, power fleet.Power, off bool) {
			t.Helper()
			must(t, l.ReconcileNodes(t.Context()))
			if s := l.server(t, "worker-1"); s.State != fleet.Unhealthy || s.Power != power || strings.Contains(s.StateReason, "powered off") != off {
				t.Errorf("%s: it is %s, %s: %s", when, s.State, s.Power, s.StateReason)
			}
		}
		worker.CutPower()
		looks("its power is cut", fleet.PowerOff, true)
		worker.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		worker.PowerOn()
		now = now.Add(10 * time.Minute)
		looks("it is on again, and does not boot", fleet.PowerOn, false)
		worker.CutPower()
		now = now.Add(10 * time.Minute)
		looks("its power is cut again", fleet.PowerOff, true)
	})
}
