package gitops_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAManualAccountIsPrunedWithItsLastServer(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const nas, pi = "\n--- {kind: Server, name: nas, account: office, address: 192.0.2.1}", "\n--- {kind: Server, name: pi, account: office, address: 192.0.2.2}"
	l.apply(prodFile + nas + pi)
	if export := l.export(); !strings.Contains(export, "address: 192.0.2.1\n") {
		t.Errorf("the export does not leave out port 22:\n%s", export)
	}

	l.assertPlan("a server stays", pruning(prodFile+nas), "remove Server pi")
	l.assertPlan("none stays", pruning(prodFile), "remove Account office", "remove Server nas", "remove Server pi")
	if p := l.plan(files(prodFile + pi + strings.Replace(nas, "nas", "storage", 1))); len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Message, "keeps its name nas") {
		t.Errorf("another name for a server has the warnings %+v", p.Warnings)
	}
}

func TestACanaryClusterGoesOnlyWithTheClusterThatWaitsForIt(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const (
		canary = "\n--- {kind: Cluster, name: test, endpoint: 'https://203.0.113.8:6443'}"
		shop   = "\n--- {kind: Cluster, name: shop, endpoint: 'https://203.0.113.7:6443', policy: {canaryCluster: test}}"
	)
	l.apply(prodFile + canary + shop)
	l.assertPlan("both are pruned", pruning(prodFile), "remove Cluster shop", "remove Cluster test")
	l.assertRefused("the canary is pruned", pruning(prodFile+shop), "it is used by cluster shop")

	id := ok(l.Store.Cluster(t.Context(), "test"))(t).ID
	must(t, l.DeleteCluster(t.Context(), "ada", id))
	l.assertRefused("a command deleted the canary", files(l.export()), `no cluster "`+id)
}

func TestAFileKeepsTheFormWhileItRaisesTheTalosVersion(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const cluster = "kind: Cluster\nname: prod\nendpoint: https://203.0.113.9:6443\nkubernetesVersion: v1.35.1\n"
	l.apply(cluster + "talosVersion: v1.13.9")
	l.apply(cluster + "talosVersion: v1.14.1\nconfigForm: v1.13.9")
	if c := l.prod(); c.TalosVersion != "v1.14.1" || c.ConfigForm != "v1.13.9" {
		t.Errorf("Talos %s with the form %q", c.TalosVersion, c.ConfigForm)
	}
}

func TestAFileKeepsTheIssuerWhileItChangesTheEndpoint(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.apply("{kind: Cluster, name: prod, endpoint: 'https://203.0.113.9:6443'}")
	l.apply("{kind: Cluster, name: prod, endpoint: 'https://203.0.113.8:6443', issuer: 'https://203.0.113.9:6443'}")
	if issuer := l.prod().Issuer; issuer != "https://203.0.113.9:6443" {
		t.Errorf("the issuer is %q", issuer)
	}
}

func TestAFirewallBelongsToTheFilesOnlyOnceTheyHadIt(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const cluster = "kind: Cluster\nname: shop\nendpoint: https://203.0.113.7:6443\n"
	c := ok(l.CreateCluster(t.Context(), "ada", client.NewCluster{Name: "shop", Endpoint: "https://203.0.113.7:6443", Firewall: true}))(t)
	assertSaved := func(reason string, want fleet.FirewallSettings) {
		t.Helper()
		if got := ok(l.Store.Firewall(t.Context(), c.ID))(t).Settings; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the settings are %+v, want %+v", reason, got, want)
		}
	}

	l.apply(cluster)
	assertSaved("no file had it", fleet.FirewallSettings{On: true})
	l.assertRefused("host bits", files(cluster+"firewall:\n  on: true\n  talos: [10.0.0.9/24]"), ":6", "may mean one address or a whole network")
	l.apply(cluster + "firewall: {on: true, kubernetes: [everywhere], ports: [web]}")
	assertSaved("a file has it", fleet.FirewallSettings{On: true, Ports: []string{"web: tcp 80,443"}})

	if p := l.apply(cluster); len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Message, "disabled immediately") {
		t.Errorf("its removal has the warnings %+v", p.Warnings)
	}
	assertSaved("the file has lost it", fleet.FirewallSettings{})
	if p := l.apply(cluster + "firewall: {ports: [web]}"); len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Message, "stays disabled") {
		t.Errorf("settings without on have the warnings %+v", p.Warnings)
	}
}
