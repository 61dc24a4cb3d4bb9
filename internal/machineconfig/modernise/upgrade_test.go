package modernise

import (
	"strings"
	"testing"
)

func TestAnUpgradedClusterKeepsTheFormOfItsPatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ why, version, text, want string }{
		{
			"an argument that Talos sets itself", "v1.14.1",
			"cluster:\n  apiServer: # audited\n    extraArgs:\n      tls-min-version: VersionTLS12\n      profiling: ${profiling}\n",
			"cluster:\n  apiServer: # audited\n    extraArgs:\n      profiling: ${profiling}\n",
		},
		{
			"nothing else is in that section", "v1.14.1",
			"machine:\n  sysctls:\n    vm.a: \"1\"\ncluster:\n  etcd:\n    extraArgs:\n      tls-min-version: TLS1.2\n",
			"machine:\n  sysctls:\n    vm.a: \"1\"\n",
		},
		{
			"nothing else is in the patch", "v1.14.1",
			"cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}\n",
			"",
		},
		{
			"a file that is not there to change", "v1.14.1",
			"machine:\n  files:\n    - path: /etc/cri/conf.d/20-customization.part\n      op: overwrite\n      content: x\n",
			"machine:\n  files:\n    - path: /etc/cri/conf.d/20-customization.part\n      op: create\n      content: x\n",
		},
		{"what that version takes", "v1.13.9", "cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}\n", "same"},
		{"an old form that stays", "v1.14.1", "machine: {network: {hostname: a}, kubelet: {extraArgs: {v: \"3\"}}}\n", "same"},
		{"a list of operations", "v1.14.1", "- {op: add, path: /cluster/apiServer/extraArgs/tls-min-version, value: a}\n", "same"},
	} {
		got, changes, err := RewriteForUpgrade(c.text, c.version)
		want := strings.Replace(c.want, "same", c.text, 1)
		if err != nil || got != want || (len(changes) == 0) != (c.want == "same") {
			t.Errorf("%s: %v, %+v\n%s\nwant\n%s", c.why, err, changes, got, want)
		}
	}
}
