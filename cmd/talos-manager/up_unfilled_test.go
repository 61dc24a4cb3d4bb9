package main

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestUpOffersAChoiceAfterSoldOutAndAfterALimit(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	cloud := u.lab.sim.Cloud
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)

	cloud.SetStock("cax21", hetzner.SecretlySoldOut)
	u.expect("talos-manager up prod --type cax21 --location fsn1 --count 5 --yes", 10,
		"5 servers, 20 shared vCPUs, 5 IPv4 addresses", "This takes about",
		"sold out", "up prod --type TYPE --location LOCATION --count 5", "talos-manager down prod")
	cloud.SetStock("cax21", hetzner.InStock)

	const (
		up      = "talos-manager up prod --type cpx32 --location nbg1 --count "
		destroy = "talos-manager server destroy prod-control-plane-2 --wait"
	)
	cloud.SetLimits(u.lab.token, hetzner.Limits{Servers: 2})
	u.expect(up+"5 --yes", 10, "cancel worker prod-worker-2", "1 of 5 servers have joined", destroy+" && "+up+"2")
	u.expectReadyNodes("prod-control-plane-1")
	u.expect(up+"2 --yes", 6, "would have two control planes", destroy)
	u.expect(destroy+" --yes && "+up+"2 --yes", 0, "cancel control plane prod-control-plane-3", "is healthy: 2 nodes")
	u.expectReadyNodes("prod-control-plane-1", "prod-worker-1")

	u.expect(up+"3 --yes", 10, "To stay at 2 servers: "+up+"2")
	u.expect(up+"2", 0, "cancel worker prod-worker-2", "is healthy: 2 nodes")
	u.expect("talos-manager order list | grep -c wanted", 1)
	if all := cloud.Ledger(u.lab.token); len(all) != 3 {
		t.Errorf("Hetzner has created %+v", all)
	}
}
