package main

import (
	"strings"
	"testing"
)

func TestUpRefillsTheControlPlanesOfAProductionCluster(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	const up = "talos-manager up prod --type cpx32 --location fsn1,nbg1,hel1 --count 3 --production --share-token --yes"
	u.expect("export HCLOUD_TOKEN="+u.lab.token+"; "+up, 0)

	u.expect("talos-manager server destroy prod-control-plane-3 --yes --wait", 0)
	if out := u.expect(up+" --dry-run", 0, "prod-control-plane-4 cpx32 in hel1"); strings.Contains(out, "has no worker") {
		t.Errorf("up warns although the control planes accept pods:\n%s", out)
	}
	u.expect("talos-manager server destroy prod-control-plane-2 --yes --wait", 0)
	u.expect("talos-manager backup create before.db", 0)
	u.expect(up, 0, "control plane prod-control-plane-4", "control plane prod-control-plane-5", "is healthy: 3 nodes")
	u.expect("talos-manager server list --cluster prod -o json", 0, "fsn1", "nbg1", "hel1")

	u.killManager()
	u.expect("rm "+u.dataDir+"/talos-manager.db* && talos-manager backup restore before.db --data-dir "+u.dataDir, 0)
	const adopt = "talos-manager server sync && talos-manager cluster adopt prod"
	u.expect(up, 6, "prod-control-plane-4, prod-control-plane-5", adopt)
	u.expect("talos-manager cluster health prod || true", 0, adopt)
	if out := u.expect("talos-manager etcd status prod", 1, adopt); strings.Contains(out, "cluster recover") {
		t.Errorf("it suggests recovering a healthy etcd:\n%s", out)
	}
	const adoptOrphan = "talos-manager orphan adopt prod-control-plane-"
	u.expect(adoptOrphan+"4 --yes", 0, "talos-manager cluster adopt CLUSTER")
	u.expect(adopt+" && "+up, 0, "is healthy: 3 nodes")
	u.expect("talos-manager down prod --yes", 6, adoptOrphan+"5")
	u.expect(adoptOrphan+"5 --yes", 0)

	u.expect("for n in 1 4 5; do talos-manager server poweroff prod-control-plane-$n --lose-quorum --yes --wait; done", 0)
	const check = "talos-manager cluster health prod"
	u.expect(up+" --count 4", 6, "nothing was ordered", "Kubernetes API", check)
	u.expect(check, 1, "powered off")
	u.expectOrdered(5)
	u.expect("talos-manager down prod --yes", 0)
}
