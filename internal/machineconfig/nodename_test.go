package machineconfig

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestPatchesCannotRenameANode(t *testing.T) {
	const (
		document = "apiVersion: v1alpha1\nkind: HostnameConfig\n"
		old, now = "v1.11.6", "v1.14.1"
	)
	for _, tc := range []struct {
		why, talos string
		role       fleet.Role
		patch      string
		refusal    string // empty if accepted
	}{
		{"the variable", now, fleet.Worker, "machine: {network: {hostname: '${hostname}'}}", ""},
		{"the same name", now, fleet.Worker, document + "hostname: worker-1", ""},
		{"a domain", now, fleet.ControlPlane, document + "hostname: ${hostname}.example.com", ""},
		{"an FQDN without a domain", old, fleet.Worker, "machine: {kubelet: {registerWithFQDN: true}}", ""},
		{"a spelling that Kubernetes does not see", now, fleet.Worker, document + "hostname: Worker_1", ""},
		{"a spelling that etcd sees", now, fleet.ControlPlane, document + "hostname: Worker_1", `named "Worker_1"`},
		{"the document", now, fleet.Worker, document + "auto: 'off'\nhostname: db-3", `line 4, column 1: hostname: the node would be named "db-3"`},
		{"the field", now, fleet.Worker, "machine: {network: {hostname: db-3}}", `named "db-3"`},
		{"a JSON patch", old, fleet.Worker, `[{"op": "replace", "path": "/machine/network/hostname", "value": "db-3"}]`, `named "db-3"`},
		{"another variable", old, fleet.Worker, "machine: {network: {hostname: 'v${vlan}'}}", `named "v4000"`},
		{"a name that Talos makes", now, fleet.Worker, document + "auto: stable", "Talos would choose the hostname"},
		{"a deleted name", now, fleet.Worker, document + "$patch: delete", "Talos would choose the hostname"},
		{"the kubelet's argument", old, fleet.Worker, "machine: {kubelet: {extraArgs: {hostname-override: db-3}}}", `named "db-3"`},
		{"an FQDN", old, fleet.Worker, "machine: {network: {hostname: worker-1.example.com}, kubelet: {registerWithFQDN: true}}", "registerWithFQDN"},
	} {
		in := newInput(t, tc.talos, DefaultKubernetesFor(tc.talos), tc.role)
		in.EnforceNodeName, in.Patches = true, []Patch{{"name", tc.patch}}
		_, err := Render(in)
		if (err == nil) != (tc.refusal == "") || err != nil && (!strings.Contains(err.Error(), tc.refusal) || !strings.Contains(err.Error(), "name: line")) {
			t.Errorf("%s: %v, want %q", tc.why, err, tc.refusal)
		}
	}
}
