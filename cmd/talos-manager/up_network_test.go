package main

import "testing"

func TestUpRefusesAServerOutsideTheNetworkInItsDryRun(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "outside")
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.expect("talos-manager up prod --type cpx22 --location fsn1 --count 1 --create-network --yes", 0)
	u.expect("talos-manager up prod --servers outside --dry-run", 6, "it is not attached")
}
