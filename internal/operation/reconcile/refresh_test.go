package reconcile_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestLookingRefreshesTheCausesOnce(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		l.CheckInterval, l.SyncInterval = time.Hour, time.Hour
		l.Store.SetSampleInterval(0) // pod lists would add connections
		ctx, stop := context.WithCancel(t.Context())
		var loops sync.WaitGroup
		loops.Go(func() { l.Run(ctx) })
		defer loops.Wait()
		defer stop()
		time.Sleep(time.Second)

		// look opens a page for each person, and returns the number of connections to the cluster that this causes.
		look := func(people int, wait time.Duration) int32 {
			before := l.dials.Load()
			for range people {
				l.RequestCheckup(l.cluster.ID)
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(wait)
			return l.dials.Load() - before
		}
		if one, ten := look(1, 6*time.Second), look(10, 6*time.Second); one == 0 || ten != one {
			t.Errorf("one person causes %d connections, ten cause %d", one, ten)
		}

		worker := l.server(t, "worker-1")
		must(t, l.Store.SetConfigDrift(t.Context(), worker.ID, 3, "", ""))
		must(t, l.Store.SetStateWithReason(t.Context(), l.server(t, "control-plane-2").ID, fleet.Ready, fleet.Unhealthy, "it is outdated"))
		must(t, l.Store.UpdateFaults(t.Context(), l.cluster.ID, []fleet.Fault{{Check: fleet.FaultEndpoint, Since: time.Now()}}, nil, nil))
		if all := l.causes(); len(all) != 3 {
			t.Fatalf("the false alarms are %q", describeCauses(all))
		}
		if look(1, time.Second); len(l.causes()) > 0 {
			t.Errorf("after a look there still is %q", describeCauses(l.causes()))
		}

		time.Sleep(6 * time.Second)
		l.cutPower("worker-1")
		if look(1, 12*time.Second); len(l.causes()) != 1 || l.causes()[0].Kind != condition.KindOff {
			t.Errorf("a server that is off has the causes %q", describeCauses(l.causes()))
		}
	})
}

func TestRequestsShareChecksAndSpareThePowerBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		c, drivers := l.reload(), &hangingDrivers{Drivers: l.Drivers, power: fleet.PowerOn}
		l.Drivers = drivers
		l.cutPower("worker-1")

		var calls sync.WaitGroup
		var began sync.Map
		for range 10 {
			calls.Go(func() {
				report, err := l.Checkup(t.Context(), c)
				if err != nil {
					t.Error(err)
				}
				began.Store(report.At, true)
			})
		}
		calls.Wait()
		checks := 0
		for range began.Range {
			checks++
		}
		if queries := drivers.queries.Load(); checks > 2 || queries != 1 {
			t.Errorf("ten requests cause %d checks and %d power queries", checks, queries)
		}
	})
}

func TestWorkThatEndsDuringACheckLeavesNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCauseLab(t)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run
		time.AfterFunc(time.Millisecond, l.startFakeOperation(t, verb.Reboot.Kind, "worker-1", "{}"))
		l.cutPower("worker-1")
		_, err := l.Checkup(t.Context(), l.reload())
		must(t, err)
		if open, err := l.Store.OpenFaults(t.Context(), l.cluster.ID); err != nil || len(open) == 0 {
			t.Fatalf("the check found %+v, %v", open, err)
		}
		if history, err := l.Store.Faults(t.Context(), l.cluster.ID, time.Now()); err != nil || len(history) > 0 {
			t.Errorf("the history has %+v, %v", history, err)
		}
	})
}

func TestAComparisonLeavesNoFalseDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &causeLab{lab: newLab(t), t: t}
		l.cluster = l.installCluster(t)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run
		rotation := fleet.Operation{ID: fleet.NewID(), Kind: verb.RotateCA.Kind, Actor: "anna", ClusterID: l.cluster.ID}
		must(t, l.Store.CreateOperation(t.Context(), rotation, []byte("{}")))
		l.setEndpoint("https://" + l.server(t, "worker-1").IPv4 + ":6443") // the settings are ahead of the nodes, as in a rotation
		drifted := func() bool {
			must(t, l.CompareConfigs(t.Context()))
			return l.server(t, "worker-1").DriftedFields > 0
		}
		if drifted() {
			t.Error("a drift is recorded during a CA rotation")
		}
		must(t, l.Store.UpdateAndFence(t.Context(), rotation.ID, func(fleet.Operation) (workflow.Change, error) {
			return workflow.Change{State: fleet.Succeeded, Finished: new(time.Now())}, nil
		}))
		if !drifted() {
			t.Error("the node is not compared after the rotation")
		}

		l.setEndpoint(l.cluster.Endpoint)
		_, _, err := l.Operations.MachineConfigs(t.Context(), l.server(t, "worker-1"))
		must(t, err)
		if l.server(t, "worker-1").DriftedFields > 0 {
			t.Error("the drift outlasts a comparison by hand")
		}
	})
}
