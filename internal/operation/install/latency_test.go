package install_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestDistantServersAreInstalledAndRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, 4, rescuehost.Options{})
		l.TalosLatency.Store(int64(operationtest.LongLatency))
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartPushInstall(t, "control-plane-1").ID)
		l.WaitSuccess(t, l.StartPushInstall(t, "worker-1").ID)
		l.WaitSuccess(t, l.Start(t, verb.Leave, "worker-1", `{"yes": true}`).ID)
	})
}
