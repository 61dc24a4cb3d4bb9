package foreign

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// mockOptions takes a file that starts with "# sealed", and a value in ENC[…], for encrypted.
var mockOptions = Options{
	Getenv: func(name string) string {
		return map[string]string{"NTP": "ntp1.hetzner.de", "maxPods": "7", "TOKEN": "hidden"}[name]
	},
	Decrypt: func(_ string, text []byte) ([]byte, error) {
		return regexp.MustCompile(`ENC\[(.*?)\]`).ReplaceAll(bytes.TrimPrefix(text, []byte("# sealed\n")), []byte("$1")), nil
	},
}

var quickBundle = sync.OnceValues(func() ([]byte, error) { return machineconfig.QuickSecrets("v1.13.9", time.Now()) })

type convertFunc func(string, Options) (Result, error)

// plainOutput returns what the command prints without --seal.
func plainOutput(r Result) string {
	r.Fleet.Secrets = nil
	text := string(fleetfile.Write(r.Fleet))
	for _, p := range r.Skipped {
		text += "# " + filepath.ToSlash(p.String()) + "\n"
	}
	return text
}

// machineConfigs writes and reads the result, and renders the config of each server as a manager would.
func machineConfigs(t *testing.T, r Result) map[string]string {
	t.Helper()
	file, _ := fleetfile.Decode("fleet.yaml", fleetfile.Write(r.Fleet))
	f, err := fleetfile.Read(context.Background(), []client.File{file})
	if err != nil {
		t.Fatal(err)
	}
	secrets := map[string]string{}
	for _, s := range f.Secrets {
		maps.Copy(secrets, s.Values)
	}
	bundle, err := quickBundle()
	if err != nil {
		t.Fatal(err)
	}

	configs, c := map[string]string{}, f.Clusters[0]
	for _, s := range f.Servers {
		in := machineconfig.Input{
			Server: s.Name, ClusterName: c.Name, Endpoint: c.Endpoint, Secrets: bundle, Role: fleet.Role(s.Role), InstallDisk: "eui.1",
			TalosVersion: c.TalosVersion, KubernetesVersion: c.KubernetesVersion, Form: c.ConfigForm,
			InstallImage: "factory.example.com/installer:" + c.TalosVersion, Variables: machineconfig.Variables{"hostname": s.Hostname},
		}
		for name, v := range c.Variables {
			in.Variables[name] = secrets[v.Secret]
		}
		role := map[string]fleetfile.Layer{"controlplane": c.ControlPlanes, "worker": c.Workers}[s.Role]
		var config fleetfile.Config
		if i := slices.IndexFunc(f.Configs, func(c fleetfile.Config) bool { return c.Name == s.Config }); i >= 0 {
			config = f.Configs[i]
		}
		for _, p := range slices.Concat(c.Patches, role.Patches, config.Patches, s.Patches) {
			if p.Secret != "" {
				p.Patch = fleetfile.YAML(secrets[p.Secret])
			}
			in.Patches = append(in.Patches, machineconfig.Patch{Name: p.Name, Text: string(p.Patch)})
		}
		text, err := machineconfig.Render(in)
		if err != nil {
			t.Fatal(err)
		}
		configs[s.Name] = string(text)
	}
	return configs
}

func TestListsOfNodesKeepTheirMeaning(t *testing.T) {
	type count struct {
		server, text string
		want         int
	}
	for tool, test := range map[string]struct {
		convert convertFunc
		counts  []count
	}{
		"talhelper": {Talhelper, []count{
			{"db-1", `max-pods: "200"`, 1}, // the top level wins over the node, and talenv over the environment
			{"db-1", "name: drbd", 1},
			{"db-1", "name: nbd", 0}, // a node's field replaces the role's
			{"web-1", "name: nbd", 1},
			{"db-1", "- workers.example.com", 1}, // but certSANs add up
			{"db-1", "- db.example.com", 1},
			{"db-1", "ntp1.hetzner.de", 1},
			{"web-1", "ntp1.hetzner.de", 0}, // overridePatches
			{"db-1", "costs $5, in ${HOME}", 1},
			{"db-1", "parent: ethSel0", 1},
			{"cp-1", "echo ${USER}", 1},
			{"cp-1", "- api.hidden.example.org", 2},
			{"cp-1", "LICENCE: hidden-licence", 1},
			{"cp-1", "exclude-from-external-load-balancers", 0},
			{"cp-1", "10.244.0.0/16", 0},
			{"cp-2", "name: CP-2", 1},
			{"web-1", "TS_AUTHKEY=hidden-tailscale-key", 1},
			{"web-1", "password: typed-in-clear", 1},
		}},
		"topf": {Topf, []count{
			{"db-1", `vm.max_map_count: "524288"`, 1},
			{"web-1", `vm.max_map_count: "262144"`, 1},
			{"web-1", "LICENCE: aGlkZGVuLWxpY2VuY2U=", 1},
			{"web-1", "ntp1.hetzner.de", 1},
			{"cp-1", "ntp1.hetzner.de", 0},
			{"cp-1", "election-timeout", 1},
			{"cp-2", "zone: b", 1},
		}},
	} {
		t.Run(tool, func(t *testing.T) {
			r, err := test.convert(filepath.Join("testdata", tool), mockOptions)
			if err != nil {
				t.Fatal(err)
			}
			checkPlainOutput(t, r, tool)

			configs := machineConfigs(t, r)
			for _, c := range test.counts {
				if got := strings.Count(configs[c.server], c.text); got != c.want {
					t.Errorf("the config of %s has %q %d times, want %d", c.server, c.text, got, c.want)
				}
			}
		})
	}
}

func writeFiles(t *testing.T, folder string, files map[string]string) string {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

func TestTalhelperChoosesAFormThatAcceptsThePatches(t *testing.T) {
	for _, test := range []struct{ version, patch, form string }{
		{"v1.11.5", "machine: {nodeLabels: {a: b}}", ""},
		{"v1.14.1", "{apiVersion: v1alpha1, kind: KubeNodeConfig, labels: {a: b}}", ""},
		{"v1.14.1", "machine: {kubelet: {extraArgs: {v: '2'}}}", "v1.13"},
	} {
		r, err := Talhelper(writeFiles(t, t.TempDir(), map[string]string{"talconfig.yaml": fmt.Sprintf(`
clusterName: prod
endpoint: https://k8s.example.com:6443
talosVersion: %s
kubernetesVersion: v1.34.1
patches: [%q]
cniConfig: {name: none}
clusterPodNets: [10.42.0.0/16]
allowSchedulingOnControlPlanes: true
additionalApiServerCertSans: [api.example.com]
nodes:
  - {hostname: cp-1, controlPlane: true, nodeLabels: {c: d}, nameservers: [185.12.64.1]}
  - {hostname: db-1, nodeTaints: {e: "f:NoSchedule"}}`, test.version, test.patch)}), mockOptions)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Fleet.Clusters[0].ConfigForm; got != test.form {
			t.Errorf("%v: the form is %q", test, got)
		}
		config := machineConfigs(t, r)["cp-1"]
		for text, want := range map[string]bool{"10.42.0.0/16": true, "api.example.com": true, "185.12.64.1": true, "c: d": true, "Flannel": false, "NoSchedule": false, "exclude-from": false} {
			if strings.Contains(config, text) != want {
				t.Errorf("%v: the config has %q: %t", test, text, !want)
			}
		}
	}
}

func TestListsOfNodesNameWhatIsWrong(t *testing.T) {
	checkCases(t, []importCase{
		{"an empty folder", Talhelper, nil, "has no talconfig.yaml"},
		{"an empty file", Talhelper, files{"talconfig.yaml": ""}, "talconfig.yaml:1: clusterName is missing"},
		{"another tool's file", Talhelper, files{"talconfig.yaml": topfFile}, "endpoint is missing"},
		{"a key twice", Talhelper, files{"talconfig.yaml": talconfig + "endpoint: x"}, "talconfig.yaml:5: invalid YAML"},
		{"a circle of aliases", Talhelper, files{"talconfig.yaml": talconfig + "nodes: &a [*a]"}, "inside its own anchor"},
		{"a variable without a value", Talhelper, files{"talconfig.yaml": talconfig + "domain: $D"}, "talconfig.yaml:5: the variable D has no value"},
		{"a missing patch", Talhelper, files{"talconfig.yaml": talconfig + `patches: ["@a.yaml"]`}, "talconfig.yaml:5: open "},
		{"a node without a name", Talhelper, files{"talconfig.yaml": talconfig + "nodes: [{ipAddress: 10.0.0.1}]"}, `talconfig.yaml:5: the hostname "" is not`},
		{"a file name without @", Talhelper, files{"talconfig.yaml": talconfig + "patches: [a.yaml]"}, "talconfig.yaml:5: patch: not a YAML mapping"},
		{"a disk in a patch", Topf, files{"topf.yaml": topfFile, "all/a.yaml": "machine: {install: {disk: /dev/sda}}"}, "a.yaml:1: the install disk in this patch"},
		{"a list in a variable", Talhelper, files{"talconfig.yaml": talconfig + "clusterPodNets: $N", "talenv.yaml": `N: "[10.1.0.0/16]"`}, "- 10.1.0.0/16"},
		{"a role without nodes", Talhelper, files{"talconfig.yaml": talconfig + "worker: {kernelModules: [{name: nbd}]}"}, "name: nbd"},
		{"an encrypted address", Talhelper, files{"talconfig.yaml": talconfig + "nodes: [{hostname: $X, ipAddress: $X}]", "talenv.sops.yaml": sealedTalenv}, "talconfig.yaml:5: ipAddress: ${X} is encrypted"},
		{"an encrypted value in a function", Talhelper, files{"talconfig.yaml": talconfig + `patches: ['a: {{ env "X" | b64enc }}']`, "talenv.sops.yaml": sealedTalenv}, "uses an encrypted value in an expression"},
		{"an encrypted endpoint", Topf, files{"topf.yaml": "clusterName: prod\nclusterEndpoint: ENC[hidden]"}, "topf.yaml:2: clusterEndpoint is encrypted"},
		{"an encrypted value in an error", Topf, files{"topf.yaml": topfFile + "data:\n  x: ENC[hidden]", "all/a.yaml.tpl": "{{ fail .Data.x }}"}, "a.yaml.tpl:1: a: template error"},
		{"a program for secrets", Topf, files{"topf.yaml": topfFile + "secretsProvider: ./get.sh"}, "topf.yaml:3: secretsProvider: commands are not run"},
		{"a store of secrets", Topf, files{"topf.yaml": topfFile, "all/a.yaml": "a: b\nc: ref+vault://d"}, "a.yaml:2: ref+ references are"},
		{"an unknown role", Topf, files{"topf.yaml": topfFile + "nodes: [{host: a, role: master}]"}, "topf.yaml:3: a node needs a role"},
	})
}
