package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestALostDefragmentRequestIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.Mu.Lock()
		l.Node("control-plane-2").DropsDefragment = true
		l.Mu.Unlock()
		l.StartManager(t)
		l.WantOutcome(t, l.Start(t, verb.Defragment, "prod", `{"always": true}`).ID, "Defragmentation not confirmed")
	})
}
