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
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// hangs are the drivers of providers that take calls, and do not say whether a server is on, unless there is something to say.
type hangs struct {
	manage.Drivers
	says  fleet.Power
	asked atomic.Int32
}

type hanging struct {
	provider.Driver
	all *hangs
}

func (h *hangs) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	d, err := h.Drivers.Driver(ctx, accountID)
	return hanging{d, h}, err
}

func (h hanging) Power(ctx context.Context, _ string) (fleet.Power, error) {
	h.all.asked.Add(1)
	if h.all.says != "" {
		return h.all.says, nil
	}
	<-ctx.Done()
	return fleet.PowerUnknown, ctx.Err()
}

// fewCalls is what tells whether servers are on.
var fewCalls = provider.CallGroup{Group: "few", Limit: provider.Limit{Calls: 2, Window: 24 * time.Hour}, ReadsPower: true}

func (h hanging) CallGroups() []provider.CallGroup { return []provider.CallGroup{fewCalls} }

// A dead node is not Ready whatever its provider does. Other clusters wait for the end of the look.
func TestAProviderThatHangsHidesNoDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.running(t, "worker-2")
		must(t, l.LookAtNodes(t.Context()))
		drivers := &hangs{Drivers: l.Drivers}
		l.Drivers = drivers
		look := func(why string) {
			t.Helper()
			begun, asked := time.Now(), drivers.asked.Load()
			_ = l.LookAtNodes(t.Context()) // it says that Kubernetes is silent
			if took, asked := time.Since(begun), drivers.asked.Load()-asked; took > 45*time.Second || asked > 1 {
				t.Errorf("%s: the look takes %s, with %d questions to the provider", why, took, asked)
			}
		}
		l.machine(t, "worker-1").PowerCut()
		l.machine(t, "worker-2").PowerCut()
		look("two are dead")
		for _, name := range []string{"worker-1", "worker-2"} {
			if s := l.server(t, name); s.State != fleet.Unhealthy || !strings.HasPrefix(s.StateReason, "its Talos does not answer") {
				t.Errorf("%s is %s: %s", name, s.State, s.StateReason)
			}
		}
		l.machine(t, "control-plane-1").PowerCut()
		for range maxRounds {
			look("all are dead")
		}
		if s := l.server(t, "control-plane-1"); s.State != fleet.Unhealthy {
			t.Errorf("without power it is %s", s.State)
		}
	})
}

// Who switches a server on or off needs the calls that tell whether it is on. An outage does not use them up.
func TestAnOutageLeavesCallsForPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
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
		drivers := &hangs{Drivers: l.Drivers, says: fleet.PowerOn}
		l.Drivers = drivers
		looks := func(why string, after time.Duration, want int32) {
			t.Helper()
			now = now.Add(after)
			before := drivers.asked.Load()
			must(t, l.LookAtNodes(t.Context()))
			if asked := drivers.asked.Load() - before; asked != want {
				t.Errorf("%s: %d questions, and not %d", why, asked, want)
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

// Robot's listings do not say whether a server is on: while its node is not Ready, it is asked for again.
func TestAServerThatIsOnAgainIsNotCalledSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.running(t)
		must(t, l.LookAtNodes(t.Context()))
		now := l.Now()
		l.Now = func() time.Time { return now }
		worker := l.machine(t, "worker-1")
		looks := func(why string, power fleet.Power, off bool) {
			t.Helper()
			must(t, l.LookAtNodes(t.Context()))
			if s := l.server(t, "worker-1"); s.State != fleet.Unhealthy || s.Power != power || strings.Contains(s.StateReason, "switched off") != off {
				t.Errorf("%s: it is %s, %s: %s", why, s.State, s.Power, s.StateReason)
			}
		}
		worker.PowerCut()
		looks("its power is cut", fleet.PowerOff, true)
		worker.Fault(func(f *world.Faults) { f.TalosNeverComes = true })
		worker.PowerOn()
		now = now.Add(10 * time.Minute)
		looks("it is on again, and does not boot", fleet.PowerOn, false)
		worker.PowerCut()
		now = now.Add(10 * time.Minute)
		looks("its power is cut again", fleet.PowerOff, true)
	})
}
