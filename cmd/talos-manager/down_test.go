package main

import (
	"testing"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
)

func TestDownUndoesUpAndUpWorksAgain(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "rented")
	u.expect("talos-manager down prod --yes", 4, "no local manager")
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.expect(`mkdir .kube && echo '{apiVersion: v1, kind: Config, contexts: [{name: admin@prod-7, context: {cluster: other}}], `+
		`clusters: [{name: other, cluster: {}}]}' >.kube/config`, 0)
	u.expect("talos-manager up prod --type cpx32 --location fsn1 --count 1 --firewall --yes", 0, "talos-manager down prod")
	u.expect("talos-manager down prod --dry-run", 0, "prod-control-plane-1", "secrets, patches", "context admin@prod is removed")
	u.expect("KUBECONFIG=new/dir/config talos-manager cluster kubeconfig prod --merge && test -f new/dir/config", 0)
	u.expect("talos-manager machine-config show prod-control-plane-1 --show-secrets >cp.yaml && "+
		"talos-manager cluster create old --secrets @cp.yaml && sed -i s/admin@prod$/admin@old/ .kube/config && "+
		"talos-manager down old --yes && grep -q admin@old .kube/config && sed -i s/admin@old/admin@prod/ .kube/config", 0)
	u.expect("talos-manager down prod </dev/null", 6, "add --yes")
	u.expect("talos-manager down prdo --yes", 4)

	u.expect("talos-manager cluster destroy prod --yes --wait", 0)
	u.expect("talos-manager up prod --servers rented --yes", 0, "earlier credentials", "Added context admin@prod to")
	u.expectReadyNodes("rented")
	u.expect("talos-manager down prod --yes", 6, "has server rented", "--wipe")
	u.reply("Type its name", "prod")
	u.expect("talos-manager down prod --wipe --keep-record", 0, "server rented (cx33) remains", "Removed context admin@prod ")
	u.expect("talos-manager orphan list", 0, "server rented cx33 8.99 EUR")

	// One approval covers servers and record. The command has ended by then, and the manager is killed.
	u.expect("talos-manager up prod --type cpx32 --location fsn1 --count 1 --yes", 0, "control plane prod-control-plane-2")
	u.expect("talos-manager approval enable prod && talos-manager down prod --yes </dev/null", 11)
	u.expect("talos-manager down prod --keep-record --yes </dev/null", 5, "with its record")
	u.expect("talos-manager operation approve $(talos-manager operation list --state asking -o json | jq -r '.items[0].id') "+
		"--break-glass --reason 'the trial is over' </dev/null", 0)
	u.killManager()
	u.expect("talos-manager down prod --yes", 0, "Removed context admin@prod ")
	u.expect("talos-manager down prod --yes", 0, "already removed")
	u.expect(`test "$(grep -o 'admin@.*' .kube/config)" = admin@prod-7 && talos-manager cluster list`, 0, "no clusters")

	api := hcloud.NewClient(hcloud.WithToken(u.lab.token), hcloud.WithEndpoint(u.lab.sim.ExposedCloudURL()))
	if servers, err := api.Server.All(t.Context()); len(servers) != 1 || servers[0].Name != "rented" {
		t.Errorf("servers: %+v, %v", servers, err)
	}
	if firewalls, err := api.Firewall.All(t.Context()); len(firewalls) > 0 || err != nil {
		t.Errorf("firewalls: %+v, %v", firewalls, err)
	}
}
