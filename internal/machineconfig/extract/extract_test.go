package extract_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
)

// Manual settings, in the form up to Talos 1.13 and in the form of 1.14.
const (
	sections = `machine:
  sysctls: {net.core.somaxconn: "65535"}
  kubelet: {extraArgs: {rotate-server-certificates: "true"}}
  network: {interfaces: [{interface: eth0, dhcp: true, mtu: 1400}]}
  files: [{path: /var/etc/x, permissions: 0o600, op: create, content: "a ${b}\nc"}]
  features: {diskQuotaSupport: false}
  registries: {mirrors: {docker.io: {endpoints: ["https://mirror.example.com"]}}}
cluster:
  network: {cni: {name: none}, podSubnets: [10.42.0.0/16], dnsDomain: home.arpa}
  proxy: {disabled: true}
  allowSchedulingOnControlPlanes: true
  extraManifests: ["https://example.com/a.yaml"]
`
	documents = `machine:
  sysctls: {net.core.somaxconn: "65535"}
---
apiVersion: v1alpha1
kind: KubeletConfig
extraArgs: {rotate-server-certificates: "true"}
---
apiVersion: v1alpha1
kind: KubeNetworkConfig
podSubnets: [10.42.0.0/16]
dnsDomain: home.arpa
---
apiVersion: v1alpha1
kind: KubeFlannelCNIConfig
$patch: delete
---
apiVersion: v1alpha1
kind: LinkConfig
name: eth0
mtu: 1400
`
)

// A config from talosctl with manual settings equals our config plus the derived patches, whichever Talos version generated it
// and whichever runs now.
func TestSettingsByHandBecomePatches(t *testing.T) {
	t.Parallel()
	secrets, err := machineconfig.QuickSecrets("v1.9.0", time.Now())
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct{ made, runs, hand string }{
		{"v1.9.5", "v1.9.5", sections},
		{"v1.11.6", "v1.13.9", sections},
		{"v1.9.5", "v1.14.1", sections},
		{"v1.13.9", "v1.14.1", sections},
		{"v1.14.1", "v1.14.1", documents},
		{"v1.11.6", "v1.14.1", ""},
		{"v1.14.1", "v1.14.1", ""},
	} {
		files, err := machineconfig.Generate(machineconfig.GenerateOptions{
			ClusterName: "home", Endpoint: "https://203.0.113.10:6443", TalosVersion: tc.made, Secrets: secrets, Patches: []machineconfig.Patch{{Name: "hand", Text: tc.hand}},
		})
		if err != nil {
			t.Fatal(err)
		}
		for role, config := range map[fleet.Role][]byte{fleet.ControlPlane: files.ControlPlane, fleet.Worker: files.Worker} {
			in := machineconfig.Input{
				Server: "cp-1", ClusterName: "prod", Endpoint: "https://203.0.113.10:6443", Secrets: secrets, TalosVersion: tc.runs, KubernetesVersion: machineconfig.DefaultKubernetesFor(tc.runs),
				Role: role, InstallImage: machineconfig.InstallImage(tc.runs), Variables: machineconfig.Variables{"hostname": "cp-1"},
			}
			adoptForm(t, files.ControlPlane, &in)
			what := tc.made + " on " + tc.runs + ", " + string(role)
			found, err := extract.Settings(config, in)
			if err != nil || (tc.hand == "") != (len(found) == 1) { // the cluster has a different name in the records
				t.Errorf("%s: %v, %v", what, formatSettings(found), err)
			}
			patches, err := extract.ToPatches(found)
			if err != nil {
				t.Fatal(err)
			}
			all := ""
			for _, p := range patches {
				in.Patches = append(in.Patches, machineconfig.Patch{Name: p.Name, Text: p.Text})
				all += p.Text
			}
			if tc.hand != "" && (!strings.Contains(all, "somaxconn") || !strings.Contains(all, "dnsDomain: home.arpa") || !strings.Contains(all, "10.42.0.0/16")) {
				t.Errorf("%s: the patches are\n%s", what, all)
			}
			if left, err := extract.Settings(config, in); err != nil || len(left) > 0 {
				t.Errorf("%s: with the patches, there is still %v, %v\n%s", what, formatSettings(left), err, all)
			}
		}
	}
}

// adoptForm sets the form and Kubernetes version of in from a control plane's config.
func adoptForm(t *testing.T, config []byte, in *machineconfig.Input) {
	t.Helper()
	cluster, err := extract.ReadCluster(config)
	if err != nil {
		t.Fatal(err)
	}
	plane := *in
	plane.Role, plane.KubernetesVersion = fleet.ControlPlane, cluster.Kubernetes
	form, err := extract.DetectForm(config, plane)
	if err != nil {
		t.Fatal(err)
	}
	in.Form, in.KubernetesVersion = form, cluster.Kubernetes
}

func formatSettings(all []extract.Setting) (out []string) {
	for _, s := range all {
		out = append(out, string(s.Scope)+" "+s.Text+" "+s.SkipReason)
	}
	return out
}

// Clusters created before Talos 1.3 have a different key for their Secrets. It is part of the secrets bundle, not a setting.
func TestAnOldEncryptionKeyIsTakenOverWhole(t *testing.T) {
	t.Parallel()
	bundle, err := machineconfig.QuickSecrets("v1.9.0", time.Now())
	if err != nil {
		t.Fatal(err)
	}

	bundle = []byte(strings.Replace(string(bundle), "secretboxencryptionsecret:", "aescbcencryptionsecret:", 1))
	files, err := machineconfig.Generate(machineconfig.GenerateOptions{ClusterName: "home", Endpoint: "https://203.0.113.10:6443", TalosVersion: "v1.9.5", Secrets: bundle})
	if err != nil {
		t.Fatal(err)
	}

	secrets, err := machineconfig.ExtractSecrets(files.ControlPlane, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, runs := range []string{"v1.11.6", "v1.14.1"} {
		in := machineconfig.Input{
			Server: "cp-1", ClusterName: "home", Endpoint: "https://203.0.113.10:6443", Secrets: secrets, TalosVersion: runs, KubernetesVersion: machineconfig.DefaultKubernetesFor(runs),
			Role: fleet.ControlPlane, InstallImage: machineconfig.InstallImage(runs),
		}
		adoptForm(t, files.ControlPlane, &in)
		if found, err := extract.Settings(files.ControlPlane, in); err != nil || len(found) > 0 {
			t.Errorf("%s: %v, %v", runs, formatSettings(found), err)
		}
		if ours, err := machineconfig.Render(in); err != nil || !strings.Contains(strings.ToLower(string(ours)), "aescbc") {
			t.Errorf("%s: the key is lost, %v", runs, err)
		}
	}
}

func TestReadClusterReturnsClusterDetails(t *testing.T) {
	t.Parallel()
	secrets, err := machineconfig.QuickSecrets("v1.11.0", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"v1.11.6", "v1.14.1"} {
		files, err := machineconfig.Generate(machineconfig.GenerateOptions{ClusterName: "home", Endpoint: "https://203.0.113.10:6443", TalosVersion: version, Secrets: secrets})
		if err != nil {
			t.Fatal(err)
		}
		got, err := extract.ReadCluster(files.ControlPlane)
		want := extract.Cluster{Endpoint: "https://203.0.113.10:6443", Talos: version, Kubernetes: machineconfig.DefaultKubernetesFor(version), Role: fleet.ControlPlane}
		if err != nil || got != want || !extract.IsCompleteConfig(files.Worker) {
			t.Errorf("%s: %+v, %v", version, got, err)
		}
	}
	for _, text := range []string{"", "cluster: {id: a}", "machine: {sysctls: {a: b}}", "{", "- op: add"} {
		if extract.IsCompleteConfig([]byte(text)) {
			t.Errorf("%q counts as a config", text)
		}
	}
}
