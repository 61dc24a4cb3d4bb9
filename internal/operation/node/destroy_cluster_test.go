package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAMixedClusterWithBrokenNodesIsRemoved(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const options = `{"yes": true, "wipe": true, "deleteRecord": true}`
		wiped := []string{"control-plane-1", "control-plane-2", "worker-off", "worker-stray"}
		names := append([]string{"control-plane-3", "worker-gone", "worker-ours"}, wiped...)
		slices.Sort(names)
		l, ctx := newCloudLab(t, names...), t.Context()
		l.BootNodes(t, names...)
		l.own("control-plane-3", "worker-ours")
		engine := operationtest.CrashingEngineOptions()
		engine.MinTimeout = 2 * time.Minute // the pace shortens the wait for a boot, but neither probes nor crashes
		l.StartEngine(t, engine)
		l.wantRefusal(verb.DestroyCluster, "prod", "does not delete", "--wipe")

		_, err := l.Manager.Assign(ctx, "test", "worker-stray", client.AssignmentChange{Cluster: new(string)})
		l.must(err)
		_, err = l.Ops.Start(ctx, "test", verb.DestroyCluster.Kind, "prod", []byte(options))
		operationtest.WantError(t, "an unassigned node", err, "worker-stray still runs", "server assign worker-stray --cluster prod")
		_, err = l.Manager.Assign(ctx, "test", "worker-stray", client.AssignmentChange{Cluster: new("prod")})
		l.must(err)

		for _, name := range []string{"control-plane-3", "worker-off", "worker-ours"} {
			l.Machine(t, name).CutPower()
		}
		l.Sim.Cloud.DeleteServer(l.Machine(t, "worker-gone"))
		time.Sleep(10 * l.WorldSecond()) // until they are off
		op := l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.DestroyCluster, "prod", options).ID)
		l.WantLog(t, op, "server worker-off (cx33) remains and costs 8.99 EUR")
		l.wantServers(wiped...)
		for _, name := range wiped {
			s := l.Server(t, name)
			if probe := l.Ops.Prober.Talos(ctx, s); probe.Err != nil || probe.Configured || s.Assignment.Assigned() {
				t.Errorf("%s is not wiped and unassigned: %+v, %+v", name, probe, s.Assignment)
			}
		}
		if _, err := l.Store.Cluster(ctx, "prod"); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("the record is not deleted: %v", err)
		}
	})
}

func TestAWorkerIsWipedThoughItsOnlyControlPlaneIsOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"control-plane-1", "worker-1"}
		l := newCloudLab(t, names...)
		l.BootNodes(t, names...)
		l.own("control-plane-1")
		l.StartEngine(t, workflow.Options{})
		for _, name := range names {
			l.Machine(t, name).CutPower()
		}
		time.Sleep(10 * l.WorldSecond()) // until they are off

		l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "prod", `{"yes": true, "wipe": true}`).ID)
		l.wantServers("worker-1")
	})
}
