package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
)

// Discovery lists a node with the domain of its hostname. The node keeps that domain, unless Kubernetes has it in the node's name, too.
func TestNodesWithADomainAreTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHome(t, "v1.13.9", byHand)
		for _, m := range h.machines[2:] {
			h.patch(t, m, hostnameDocument+m.Name+".example.com")
			m.PowerCut() // simulated nodes tell discovery of themselves when they boot
			m.PowerOn()
		}
		time.Sleep(h.sim.World.Real(10 * time.Minute))
		options := cluster.WholeOptions{Talosconfig: string(h.talosconfig())}

		h.patch(t, h.machines[3], "machine: {kubelet: {registerWithFQDN: true}}")
		_, err := h.adopt(t, options)
		if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "worker-1.example.com in Kubernetes") || !strings.Contains(fleet.HintOf(err), "registerWithFQDN") {
			t.Fatalf("with registerWithFQDN: %v; %s", err, fleet.HintOf(err))
		}
		h.clean(t)

		h.patch(t, h.machines[3], "machine: {kubelet: {registerWithFQDN: false}}")
		done, err := h.adopt(t, options)
		if err != nil || len(done.Nodes) != 4 || len(done.Left) > 0 || done.Nodes[3].Server.Hostname() != "worker-1" {
			t.Fatalf("%d nodes, left are %q: %v", len(done.Nodes), done.Left, err)
		}
		h.same(t)
	})
}
