package main

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
)

func (u *newUser) expectOrdered(want int) {
	u.t.Helper()
	if got := len(u.lab.sim.Cloud.Ledger(u.lab.token)); got != want {
		u.t.Fatalf("%d servers were ordered, want %d", got, want)
	}
}

func testProductionExample(t *testing.T) {
	u := startNewUser(t)
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.copyExample("production")
	u.reply("Store the Hetzner API token", "y", "per month", "y")
	screen := u.runExample("production")
	if !strings.Contains(screen, "add-ons are ready") || strings.Contains(screen, u.lab.token) {
		t.Errorf("the add-ons are not ready, or the token is shown:\n%s", screen)
	}
	u.expect("kubectl get pvc hello", 0, "Bound")
	u.expect("kubectl get nodes -o wide", 0, " 10.0.")
	u.expect("talos-manager firewall show prod", 0, "firewall: on")
	u.expectNodesWithConfig(5, "rotate-server-certificates")
	u.expectNodesWithConfig(0, u.lab.token)

	u.expect("talos-manager up prod --type cpx32 --location fsn1 --count 5 --production --yes", 0, "is healthy: 5 nodes")
	u.expectOrdered(5)
	testCIExample(u)

	u.lab.sim.AddDedicated(u.lab.login.User, "outside")
	u.expect("unset HCLOUD_TOKEN; echo "+u.lab.login.Password+
		" | talos-manager account add --name robot --password-stdin --user '"+u.lab.login.User+"'", 0)
	u.expect("talos-manager up prod --servers outside --dry-run", 6, "vSwitch")
}

func TestUpChecksItsSetupBeforeItStoresOrBuysAnything(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	const up = "talos-manager up prod --type cpx32 --location fsn1 --count 3"
	const production = up + " --production --share-token --yes"

	u.expect("mkdir tmp && TMPDIR=$PWD/tmp HCLOUD_TOKEN="+u.lab.token+" "+production+" --dry-run </dev/null", 0,
		"load balancer prod", "workloads run on the control planes", "Dry run")
	u.expect("test ! -e tmp/* && test ! -e .local", 0)

	u.reply("API token", strings.Repeat("x", 64), "API token", u.lab.token,
		"Use the production setup?", "", "Store the Hetzner API token", "n", "Create 3 servers and a load balancer", "n")
	u.expect(up, 2, "Try again", "instead of 107.97 net", "add-ons metrics-server workloads", "nothing was done")

	u.expect(up+" --production --yes", 6, "add --share-token")
	u.expect(production+" --max-monthly 108", 6, "exceeds --max-monthly 108") // enough for the servers alone
	u.expect(production+" --patch 'machine: {sysctl: {}}'", 3, "patch-1", "sysctl")
	u.expect(production+" --addons ingress", 3, `unknown add-on "ingress"`)
	u.expect(production+" --count 2 --create-network=false --dry-run", 0, "not highly available", "--port nodeports")
	u.expect(up+" --yes --dry-run", 0, "Total: 107.97 EUR net", "add --schedule-on-control-planes.")
	u.expect("talos-manager up prod --servers all --production", 2, "only with new Cloud servers")
	u.expect(": >empty.yaml; "+production+" --patch @empty.yaml", 2, "empty.yaml is empty")
	u.lab.sim.Charts.SetFault(chartrepo.Unavailable)
	u.expect(production, 8, "repository is unreachable")

	u.expect("talos-manager cluster list", 0, "no clusters")
	u.expectOrdered(0)
}

func TestUpWithCiliumAndNoWorkerSaysThatLoadBalancersHaveNoTargets(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		u.lab.sim.AddCloud(u.lab.token, name)
	}
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.expect(`echo 'machine: {sysctls: {vm.max_map_count: "262144"}}' >tune.yaml`, 0)
	const up = "talos-manager up prod --servers all --cni cilium --addons hccm,hcloud-csi --firewall --patch @tune.yaml " +
		"--talos-version 1.13 --kubernetes-version 1.35 --yes"
	const cure = "talos-manager recipe apply control-plane-workloads --layer cluster/prod"

	u.expect(up, 6, "add --share-token")
	u.expect(up+" --share-token", 0, "is healthy: 3 nodes, Kubernetes v1.35", "add-ons are ready: cilium, hccm, hcloud-csi",
		"Warning: load balancers have no targets", cure)
	u.expect("kubectl get daemonsets -A | grep -e flannel -e kube-proxy", 1)
	u.expectNodesWithConfig(3, "vm.max_map_count")

	u.expect(up+" --cni flannel --addons metrics-server --talos-version 1.14 --schedule-on-control-planes --patch '{}'", 2,
		"--cni applies only to a new cluster", "addon install prod metrics-server", cure,
		"cluster upgrade prod --talos-version 1.14", "patch add cluster/prod patch-2")
	u.expect(cure+" && talos-manager server apply cp-1 cp-2 cp-3 --yes --wait", 0)
	u.expect("while kubectl get nodes -o yaml | grep -e exclude-from-external -e NoSchedule; do sleep 0.2; done", 0)
	if out := u.expect(up+" --schedule-on-control-planes", 0, "is healthy"); strings.Contains(out, "no targets") {
		t.Errorf("up still warns:\n%s", out)
	}
	u.expectInstalls(3)
}

func TestUpReportsAFailedAddonAndRetriesIt(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	builtin, _ := addon.Lookup(client.AddonMetricsServer)
	u.lab.sim.Charts.Add(builtin.Source.Chart, builtin.Source.Version, map[string]string{
		"templates/settings.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: later}}",
	})
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	const up = "talos-manager up prod --type cx23 --location fsn1 --count 1 --production --cni cilium --share-token --yes"

	u.expect(up, 1, "is not healthy", "metrics-server", "ConfigMap later/settings")
	u.expect("kubectl create namespace later", 0)
	if out := u.expect(up, 0, "Retrying add-on metrics-server", "add-ons are ready"); strings.Contains(out, "control-plane-workloads") {
		t.Errorf("the control plane does not run workloads:\n%s", out)
	}
	u.expectOrdered(1)
}

func TestUpWarnsIfAKeptRecordHasLostItsNetwork(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	const up = "talos-manager up prod --type cx23 --location fsn1 --count 1 --yes"
	const cure = "talos-manager firewall enable prod --port nodeports"
	u.expect(up+" --production --share-token && talos-manager down prod --keep-record --yes", 0)

	u.expect(up+" --production --dry-run", 0, "network prod", "load balancer prod-api")
	u.expect(up, 0, "private network was deleted", "Warning: add-on hccm", cure)
	u.expect(cure+" --yes --wait", 0)
	u.expect("talos-manager addon list prod | grep nodeports", 1)
}
