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

	// The project may have only four servers.
	cloud.SetLimits(u.lab.token, hetzner.Limits{Servers: 4})
	u.reply("Use the production setup?", "n", "Create 5 servers for 179.95 EUR net (214.14 gross) per month?", "y")
	u.expect(up, 10, "control planes prod-control-plane-1, prod-control-plane-2, prod-control-plane-3", "5 × cpx32 in fsn1", "firewall enabled",
		"prod-worker-1 created in fsn1", "prod-worker-1 Ready", "4 of 5", "limit", "To retry and finish the cluster: "+up)
	cloud.SetLimits(u.lab.token, hetzner.Limits{})
	u.expect("talos-manager up prod --yes", 0, "--yes alone does not order servers", "is healthy: 4 nodes")
	u.expectOrdered(4)

	// Command and manager are killed while they work on the fifth.
	u.expect(up+" --yes >second 2>&1 & until grep -q '^[0-9:]*  prod-worker-2 ' second; do sleep 0.05; done; kill -9 $!", 0)
	u.killManager()
	u.expect("cat second", 0, "workers prod-worker-2", "cancels 1 unfilled order", "35.99 EUR net")
	u.expect(up, 0, "Cluster prod is healthy: 5 nodes", "--count 6")
	u.expectReadyNodes("prod-control-plane-1", "prod-control-plane-2", "prod-control-plane-3", "prod-worker-1", "prod-worker-2")
	u.expect("talos-manager firewall show prod", 0, "firewall: on")
	u.expectOrdered(5)
}
