package main

import (
	"strings"
	"testing"
)

func TestAFileGivesTheSameClusterAsUpForProduction(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	const flags = " --type cpx22 --location fsn1 --count 2 --production"
	u.expect("talos-manager up file --print-file"+flags+" >file.yaml && test ! -e .local", 0)
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)

	u.expect("talos-manager up -f file.yaml --dry-run", 0, "create control plane file-control-plane-1")
	u.expect("talos-manager up -f file.yaml --count 3", 2, "--count")
	u.expect("talos-manager up -f file.yaml --yes </dev/null", 6, "--share-token")
	u.expect("talos-manager up -f file.yaml --yes --share-token --max-monthly 40", 6, "--max-monthly")
	u.expectOrdered(0)

	const consent = " --yes --share-token --max-monthly 50"
	u.expect("talos-manager up flags"+flags+consent, 0)
	for range 2 {
		u.expect("talos-manager up -f file.yaml"+consent, 0, "Cluster file is healthy: 2 nodes")
	}
	u.expectOrdered(4)

	for _, command := range []string{
		"firewall show NAME -o json | jq .settings",
		"addon list NAME -o json | jq '.items[] | [.name, .version, .values]'",
		"patch list cluster/NAME -o json | jq '.items[] | [.name, .role, .text]'",
	} {
		show := func(name string) string {
			return u.expect("talos-manager "+strings.ReplaceAll(command, "NAME", name), 0, `"`)
		}
		if file, flags := show("file"), show("flags"); file != flags {
			t.Errorf("%s: the file gives\n%s\nthe flags give\n%s", command, file, flags)
		}
	}
}

func TestUpDoesNotCallAClusterWithAMissingControlPlaneHealthy(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	const up = "talos-manager up prod --type cpx22 --location fsn1 --count 3 --create-load-balancer --yes"
	const cure = "talos-manager cluster control-planes prod --wait"
	u.expect("export HCLOUD_TOKEN="+u.lab.token+"; "+up, 0)
	u.expect("talos-manager server create --cluster prod --type cpx22 --location fsn1 --yes --wait", 0)
	u.expect("talos-manager server destroy prod-control-plane-3 --yes --wait", 0)

	u.expect(up, 6, cure)
	u.expectOrdered(4)
	u.expect(cure+" --yes && "+up, 0, "is healthy: 4 nodes")
}
