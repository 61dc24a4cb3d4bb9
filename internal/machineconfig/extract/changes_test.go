package extract_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
)

// These settings cannot be reproduced by a plain merge: ordered lists, zero values and free-form sections.
const (
	more = `machine:
  sysctls: {vm.swappiness: "0", net.ipv4.ip_forward: "1"}
  time: {servers: [b.example.com, a.example.com], disabled: false}
  kubelet: {nodeIP: {validSubnets: [10.0.0.0/8]}, extraArgs: {v: "4"}, extraMounts: [{destination: /a, source: /a, type: bind, options: [bind, rw]}]}
cluster:
  apiServer:
    certSANs: [api.example.com]
    auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [RequestReceived], rules: [{level: None}]}
  discovery: {enabled: false}
  scheduler: {extraArgs: {v: "3"}}
`
	moreDocuments = `apiVersion: v1alpha1
kind: KubeAuditPolicyConfig
configuration: {apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [RequestReceived], rules: [{level: None}]}
---
apiVersion: v1alpha1
kind: TimeSyncConfig
ntp: {servers: [b.example.com, a.example.com]}
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers: [{address: 10.0.0.2}, {address: 10.0.0.1}]
searchDomains: {domains: [b.example.com, a.example.com]}
---
apiVersion: v1alpha1
kind: KmsgLogConfig
name: remote
url: tcp://10.5.0.1:5140/
`
)

// A node's differences become patches that make our config identical, for both additions and removals.
func TestDerivedPatchesReproduceTheConfig(t *testing.T) {
	t.Parallel()
	secrets, err := machineconfig.QuickSecrets("v1.9.0", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	byHand := strings.ReplaceAll(sections, "${", "$${")
	for i, tc := range []struct{ talos, a, b string }{
		{"v1.9.5", "", byHand},
		{"v1.13.9", "", more},
		{"v1.13.9", byHand, more},
		{"v1.14.1", "", documents},
		{"v1.14.1", documents, moreDocuments},
		{"v1.13.9", "machine: {time: {servers: [a, b]}}", "machine: {time: {servers: [b, a, c]}}"},
		{"v1.13.9", "machine: {certSANs: [a, b, c]}", "machine: {certSANs: [b]}"},
	} {
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			if role == fleet.Worker && tc.b == moreDocuments {
				continue // some of these exist only on control planes
			}
			in := machineconfig.Input{
				Server: "cp-1", ClusterName: "prod", Endpoint: "https://203.0.113.10:6443", Secrets: secrets, TalosVersion: tc.talos, KubernetesVersion: machineconfig.DefaultKubernetesFor(tc.talos),
				Role: role, InstallImage: machineconfig.InstallImage(tc.talos), Variables: machineconfig.Variables{"hostname": "cp-1"},
			}
			a, b := fleet.Patch{Name: "a", Text: tc.a}, fleet.Patch{Name: "b", Text: tc.b}
			t.Run(fmt.Sprintf("%d %s there", i, role), func(t *testing.T) { checkPatchesReproduce(t, in, a, b) })
			t.Run(fmt.Sprintf("%d %s back", i, role), func(t *testing.T) { checkPatchesReproduce(t, in, b, a) })
		}
	}
}

func checkPatchesReproduce(t *testing.T, in machineconfig.Input, a, b fleet.Patch) {
	t.Helper()
	render := func(patches ...fleet.Patch) []byte {
		t.Helper()
		in := in
		for _, p := range patches {
			in.Patches = append(in.Patches, machineconfig.Patch{Name: p.Name, Text: p.Text})
		}
		text, err := machineconfig.Render(in)
		if err != nil {
			t.Fatalf("%v\n%+v", err, patches)
		}
		return text
	}
	theirs := render(b)
	found, err := extract.DiffSettings(render(a), theirs)
	if err != nil || len(found) == 0 || slices.ContainsFunc(found, func(s extract.Setting) bool { return s.SkipReason != "" }) {
		t.Fatalf("%q, %v", formatSettings(found), err)
	}
	patches, err := extract.ToNamedPatches("kept", found)
	if err != nil {
		t.Fatal(err)
	}
	if d, err := diff.Compare(render(append([]fleet.Patch{a}, patches...)...), theirs, nil); err != nil || !d.Empty() {
		t.Errorf("with the patches there is still\n%s%v\n%+v", diff.Format(d, nil), err, patches)
	}
}

// Settings that no patch may contain are skipped, with a reason.
func TestSecretsAndRecordsStayOutOfPatches(t *testing.T) {
	t.Parallel()
	const ours = "version: v1alpha1\nmachine: {type: worker, token: aaaa.bbbbbbbb, install: {image: factory.talos.dev/metal-installer/x:v1.14.0}}\ncluster: {controlPlane: {endpoint: https://10.0.0.1:6443}}\n"
	theirs := "version: v1alpha1\nmachine: {type: worker, token: cccc.dddddddd, acceptedCAs: [{crt: YQ==}], sysctls: {a: b}, install: {image: factory.talos.dev/metal-installer/x:v1.14.1}}\n" +
		"cluster: {controlPlane: {endpoint: https://10.0.0.2:6443}}\n---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: other\n" +
		"---\napiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: registry.example.com\nusername: me\npassword: letmein-please\n"
	found, err := extract.DiffSettings([]byte(ours), []byte(theirs))
	if err != nil || len(found) != 7 {
		t.Fatalf("%q, %v", formatSettings(found), err)
	}

	for _, s := range found {
		if text := formatSettings([]extract.Setting{s})[0]; (s.SkipReason == "") != strings.Contains(text, "sysctls") || strings.Contains(text, "letmein") || strings.Contains(text, "dddd") {
			t.Errorf("%s", text)
		}
	}
	patches, err := extract.ToNamedPatches("kept", found)
	if err != nil || len(patches) != 1 || patches[0].Text != "machine:\n  sysctls:\n    a: b\n" {
		t.Errorf("%+v, %v", patches, err)
	}
}

func TestTheRulesOfOurFirewallStayOutOfPatches(t *testing.T) {
	const plain = "version: v1alpha1\nmachine: {type: worker}\n"
	rule := func(name, from string) string {
		return "---\n{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: " + name + ", portSelector: {protocol: tcp, ports: [50000]}, ingress: [{subnet: " + from + "}]}\n"
	}
	const block = "---\n{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}\n"
	theirs := plain + rule("own", "192.0.2.0/24") + rule("talos-manager-talos-tcp", "192.0.2.1/32") + block

	for ours, want := range map[string]int{plain: 1, plain + rule("talos-manager-talos-tcp", "192.0.2.2/32") + block: 1} {
		all, err := extract.DiffSettingsWithSecrets([]byte(ours), []byte(theirs))
		if all = slices.DeleteFunc(all, func(s extract.Setting) bool { return s.SkipReason != "" }); err != nil || len(all) != want {
			t.Errorf("against %q, patches get %q, %v", ours, formatSettings(all), err)
		}
	}
}

func TestADocumentThatIsThereTwiceIsNamed(t *testing.T) {
	t.Parallel()
	const ours = "version: v1alpha1\nmachine: {type: worker}\n---\napiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nmount: {secure: true}\n"
	for more, want := range map[string]string{
		"apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption: {provider: luks2}\n": "VolumeConfig EPHEMERAL is defined twice",
		"machine: {sysctls: {a: b}}\n": "the document with machine: and cluster: is defined twice",
	} {
		if _, err := extract.DiffSettings([]byte(ours), []byte(ours+"---\n"+more)); err == nil || err.Error() != want || fleet.HintOf(err) == "" {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
