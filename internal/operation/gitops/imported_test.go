package gitops_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile/foreign"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

type importFunc func(string, foreign.Options) (foreign.Result, error)

func importFiles(t testing.TB, convert importFunc, texts map[string]string) (foreign.Result, error) {
	dir := t.TempDir()
	for name, text := range texts {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return convert(dir, foreign.Options{
		Getenv:  func(string) string { return "" },
		Decrypt: func(_ string, text []byte) ([]byte, error) { return text, nil },
	})
}

// importedPatches have values that must stay readable, named plain-…, and secrets, named hidden-….
var importedPatches = []string{
	managetest.PodPatch("{tolerations: [{key: plain-taint}], topologyKey: plain-zone, matchExpressions: [{key: plain-label}]}"),
	manifestPatch("kind: Pod\ntolerations:\n- effect: NoSchedule\n  key: plain-toleration\nenv:\n  - valueFrom:\n      secretKeyRef:\n" +
		"        key: plain-entry\nsecret:\n  items:\n  - key: plain-item\ntls:\n  key: hidden-tls\n---\nkind: Secret\nstringData: {key: hidden-data}"),
	"machine: {registries: {config: {plain-registry: {auth: {username: a, password: hidden-password}}}}}",
	"machine: {env: {API_KEY: hidden-api, key: hidden-key, TOPOLOGY_KEY: plain-topology}}",
}

var omniUUIDs = [2]string{"4c4c4544-0043-3610-8052-00000000000a", "4C4C4544-0043-3610-8052-00000000000B"}

// foreignCluster is a cluster that every tool accepts. Its first node is a control plane, and its second a worker.
type foreignCluster struct {
	name, talos string
	hostnames   [2]string
	patches     []string
}

func randomForeignCluster(r *rand.Rand) foreignCluster {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	c := foreignCluster{
		name:  pick("shop", "Home", "k8s.example.com", "my_lab", "2024", strings.Repeat("long", 17)) + pick("", "", "-A", ".eu"),
		talos: pick("v1.11.6", "v1.13.4", "v1.14.1"),
	}
	for i := range c.hostnames {
		c.hostnames[i] = pick("node", "Node", "NODE") + pick("-", "_") + strconv.Itoa(i) + pick("", ".Example.com")
	}
	for _, i := range r.Perm(len(importedPatches))[r.IntN(3):] {
		c.patches = append(c.patches, importedPatches[i])
	}
	if c.talos != "v1.14.1" && r.IntN(2) == 0 {
		c.patches = append(c.patches, "machine: {kubelet: {registerWithFQDN: true}}")
	}
	return c
}

func (c foreignCluster) hostnamePatch(node int) string {
	if c.talos == "v1.11.6" {
		return "machine: {network: {hostname: " + c.hostnames[node] + "}}"
	}
	return `{apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: ` + c.hostnames[node] + "}"
}

// files returns a directory with the files of all four tools.
func (c foreignCluster) files(t *testing.T) map[string]string {
	type m = map[string]any
	const endpoint, kubernetes = "https://k8s.example.org:6443", "v1.34.1"
	encode := func(v any) string { return string(ok(json.Marshal(v))(t)) }
	bundle := string(ok(managetest.Secrets())(t))
	stateSecrets := json.RawMessage(ok(os.ReadFile("../../machineconfig/fleetfile/foreign/testdata/terraform/machine_secrets.json"))(t))
	texts := map[string]string{"talsecret.yaml": bundle, "secrets.yaml": bundle}

	var talhelper, topf, omniPatches, resources []m
	for i, patch := range c.patches {
		name := fmt.Sprintf("all/%d_Some Patch.yaml", i)
		texts[name], omniPatches = patch, append(omniPatches, m{"file": name})
	}
	omni := encode(m{"kind": "Cluster", "name": c.name, "talos": m{"version": c.talos}, "kubernetes": m{"version": kubernetes}, "patches": omniPatches})
	for i, host := range c.hostnames {
		address, role := fmt.Sprintf("198.51.100.%d", i+1), []string{"controlplane", "worker"}[i]
		talhelper = append(talhelper, m{"hostname": host, "ipAddress": address, "controlPlane": i == 0, "installDisk": "/dev/sda"})
		topf = append(topf, m{"host": host, "ip": address, "role": []string{"control-plane", "worker"}[i]})
		texts["node/"+host+"/name.yaml"] = c.hostnamePatch(i)
		omni += "\n--- " + encode(m{"kind": []string{"ControlPlane", "Workers"}[i], "machines": []string{omniUUIDs[i]}}) +
			"\n--- " + encode(m{"kind": "Machine", "name": omniUUIDs[i], "patches": []m{{"name": "name", "inline": c.hostnamePatch(i)}}})
		config := m{
			"cluster_name": c.name, "cluster_endpoint": endpoint, "machine_type": role, "talos_version": c.talos,
			"kubernetes_version": kubernetes, "machine_secrets": stateSecrets, "machine_configuration": role, "config_patches": c.patches,
		}
		apply := m{"node": address, "machine_configuration_input": role, "config_patches": []string{c.hostnamePatch(i)}}
		resources = append(resources,
			m{"mode": "data", "type": "talos_machine_configuration", "name": role, "instances": []m{{"attributes": config}}},
			m{"mode": "managed", "type": "talos_machine_configuration_apply", "name": role, "instances": []m{{"attributes": apply}}})
	}

	head := fmt.Sprintf("clusterName: %q\ntalosVersion: %s\nkubernetesVersion: %s\n", c.name, c.talos, kubernetes)
	texts["talconfig.yaml"] = head + "endpoint: " + endpoint + "\nnodes: " + encode(talhelper) + "\npatches: " + encode(c.patches)
	texts["topf.yaml"] = head + "clusterEndpoint: " + endpoint + "\nnodes: " + encode(topf)
	texts["template.yaml"], texts["terraform.tfstate"] = omni, encode(m{"version": 4, "resources": resources})
	return texts
}

func TestPlanAcceptsWhatImportWrites(t *testing.T) {
	t.Parallel()
	l := &filesLab{Lab: newLab(t), t: t}
	l.RentServers(t, "controlplane", "worker")
	for i, name := range []string{"controlplane", "worker"} {
		id := ok(l.Store.Server(t.Context(), name))(t).ID
		must(t, l.Store.SetFacts(t.Context(), id, fleet.Facts{UUID: strings.ToLower(omniUUIDs[i])}))
	}
	omni := func(path string, o foreign.Options) (foreign.Result, error) {
		o.Endpoint = "https://k8s.example.org:6443"
		return foreign.Omni(path, o)
	}
	tools := map[string]importFunc{"talhelper": foreign.Talhelper, "topf": foreign.Topf, "omni": omni, "terraform": foreign.Terraform}
	for seed := range uint64(8) {
		c := randomForeignCluster(rand.New(rand.NewPCG(seed, 0)))
		for tool, convert := range tools {
			f := ok(importFiles(t, convert, c.files(t)))(t).Fleet
			if refusals := l.plan(files(string(fleetfile.Write(f)))).Refusals; len(refusals) > 0 {
				t.Errorf("seed %d, %s: %+v", seed, tool, refusals)
			}

			f.Secrets = nil
			shown := string(fleetfile.Write(f))
			readable := regexp.MustCompile(`plain-\w+`).FindAllString(strings.Join(c.patches, "\n"), -1)
			for _, want := range append(readable, "hostname: node-0\n", "hostname: node-1\n") {
				if !strings.Contains(shown, want) || strings.Contains(shown, "hidden-") {
					t.Fatalf("seed %d, %s: want %q and no secret in:\n%s", seed, tool, want, shown)
				}
			}
		}
	}
}

func TestImportNamesEveryEditThatPlanNeeds(t *testing.T) {
	t.Parallel()
	l := &filesLab{Lab: newLab(t), t: t}
	l.RentServers(t, "controlplane", "worker") // their UUIDs are not known
	type edit struct {
		note, refusal string
		make          func(*fleetfile.Fleet)
	}
	endpoint := edit{"add endpoint: https://HOST:6443 to the Cluster", "add endpoint: https://HOST:6443", func(f *fleetfile.Fleet) {
		f.Clusters[0].Endpoint = "https://k8s.example.org:6443"
	}}
	names := edit{"replace each UUID with the server's name", "replace it with the server's name", func(f *fleetfile.Fleet) {
		f.Servers[0].Name, f.Servers[1].Name = "controlplane", "worker"
	}}
	bundle := edit{"remove secrets from the Cluster", "are not in the files", func(f *fleetfile.Fleet) {
		f.Clusters[0].Secrets = fleetfile.Value{}
	}}
	tools := []struct {
		convert importFunc
		edits   []edit
	}{{foreign.Omni, []edit{endpoint, names}}, {foreign.Talhelper, []edit{bundle}}, {foreign.Topf, []edit{bundle}}}

	for seed := range 2 * len(tools) {
		tool, texts := tools[seed%len(tools)], randomForeignCluster(rand.New(rand.NewPCG(uint64(seed), 0))).files(t)
		delete(texts, "talsecret.yaml")
		delete(texts, "secrets.yaml")
		result := ok(importFiles(t, tool.convert, texts))(t)
		refusals := func() []client.FileProblem { return l.plan(files(string(fleetfile.Write(result.Fleet)))).Refusals }
		for _, e := range tool.edits {
			notes, got := fmt.Sprint(result.Skipped), fmt.Sprint(refusals())
			if !strings.Contains(notes, e.note) || !strings.Contains(got, e.refusal) {
				t.Errorf("seed %d: want %q in %s and %q in %s", seed, e.note, notes, e.refusal, got)
			}
			e.make(&result.Fleet)
		}
		if left := refusals(); len(left) > 0 {
			t.Errorf("seed %d, after the edits: %+v", seed, left)
		}
	}
}

func filesWithSecretPatch(shown, whole string) string {
	return prodAnd(fmt.Sprintf("patches: [{name: p, secret: p, patch: %q}]", shown)) + fmt.Sprintf("--- {kind: Secrets, name: s, values: {p: %q}}", whole)
}

func TestValuesOfASecretPatchDoNotReplaceWordsOfMessages(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const env = "env: {A: has, B: address, C: swordfish, D: patch, E: secret, F: line, G: write, PASSWORD: node}"
	for setting, wanted := range map[string][]string{
		"kubelet: {nodeIP: {validSubnets: [10.9.0.0/16]}}": {"the node has no address in [secret] (", "assign the node an address"},
		"files: [{path: /var/a, content: swordfish}]":      {`patch \"p\": line 1`, "op is missing", "use op: create"},
		"unknown: swordfish":                               {"no Talos version has machine.unknown"},
	} {
		got := l.planSecretPatch("machine: {" + env + ", " + setting + "}")
		for _, want := range wanted {
			if !strings.Contains(got, want) || strings.Contains(got, "swordfish") {
				t.Errorf("want %q in %s", want, got)
			}
		}
	}
}

func TestShortValuesOfASecretPatchDoNotLeak(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	for where, patch := range map[string]string{
		"our message":      "machine: {kubelet: {image: zqx}}",
		"a Talos error":    "machine: {kubelet: {nodeIP: {validSubnets: [zqx]}}}",
		"a schema finding": "{apiVersion: v1alpha1, kind: HostnameConfig, auto: zqx}",
		"a diff":           "machine: {env: {A: zqx}}",
	} {
		if got := l.planSecretPatch(patch); strings.Contains(got, "zqx") || !strings.Contains(got, "[secret]") {
			t.Errorf("%s: %s", where, got)
		}
	}
}

// planSecretPatch returns the plan, as JSON, for a patch that is secret as a whole.
func (l *filesLab) planSecretPatch(patch string) string {
	return string(ok(json.Marshal(l.plan(files(filesWithSecretPatch("[secret]", patch)))))(l.t))
}

func TestAnEarlierExportWithHiddenKeysChangesNothing(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	patch := manifestPatch("tolerations:\n- key: dedicated\ntopologyKey: some.io/zone")
	l.apply(prodAnd(fmt.Sprintf("patches: [{name: p, patch: %q}]", patch)))
	shown := strings.NewReplacer("dedicated", "[secret]", "some.io/zone", "[secret]").Replace(patch)
	l.assertPlan("the earlier export", files(filesWithSecretPatch(shown, patch)))
}
