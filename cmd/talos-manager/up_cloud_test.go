package main

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestUpCreatesAClusterFromNothingAndOrdersNothingTwice(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	cloud := u.lab.sim.Cloud
	const up = "talos-manager up prod --type cpx32 --location fsn1 --count 5"

	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.expect("talos-manager up prod --location fsn1 --count 5 --yes", 2, "also need --type")
	u.expect(up+" --servers all", 2, "existing and new servers cannot be combined")
	u.expect(up+" </dev/null", 6, "servers will be ordered", "add --yes")
	u.expectOrdered(0)

	u.reply("Use the production setup?", "n", "Create 5 servers for 179.95 EUR net (214.14 gross) per month?", "n")
	u.expect(up, 2, "join node pool worker")

	// The project may have only four servers.
	cloud.SetLimits(u.lab.token, hetzner.Limits{Servers: 4})
	u.expect(up+" --firewall --yes", 10, "create control plane prod-control-plane-3 cpx32 in fsn1", "firewall enabled",
		"prod-worker-1 created in fsn1", "prod-worker-1 Ready", "4 of 5", "limit", "To retry and finish the cluster: "+up)
	cloud.SetLimits(u.lab.token, hetzner.Limits{})
	u.expect("talos-manager up prod --yes", 0, "--yes alone does not order servers", "is healthy: 4 nodes")
	u.expectOrdered(4)

	// Command and manager are killed while they work on the fifth.
	u.expect(up+" --yes >second 2>&1 & until grep -q '^[0-9:]*  prod-worker-2 ' second; do sleep 0.05; done; kill -9 $!", 0)
	u.killManager()
	u.expect("cat second", 0, "create worker prod-worker-2", "cancel worker prod-worker-2", "35.99 EUR net")
	u.expect(up, 0, "Cluster prod is healthy: 5 nodes", "--count 6")
	u.expectReadyNodes("prod-control-plane-1", "prod-control-plane-2", "prod-control-plane-3", "prod-worker-1", "prod-worker-2")
	u.expect("talos-manager firewall show prod", 0, "firewall: on")
	u.expect("talos-manager pool list prod", 0, "no node pools") // --yes has not allowed auto-repair
	u.expectOrdered(5)
}
