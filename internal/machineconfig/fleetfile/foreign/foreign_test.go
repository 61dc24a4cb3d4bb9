package foreign

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type files = map[string]string

const (
	talconfig    = "clusterName: prod\nendpoint: https://k8s.example.com:6443\ntalosVersion: v1.13.9\nkubernetesVersion: v1.36.3\n"
	topfFile     = "clusterName: prod\nclusterEndpoint: https://k8s.example.com:6443\n"
	sealedTalenv = "# sealed\nX: hidden\n"
	omniSet      = "{kind: Cluster, name: prod}\n--- {kind: Workers, machines: [a]}\n"
)

// importCase is an import whose plain output or error has want. Each secret in its files has "hidden".
type importCase struct {
	reason  string
	convert convertFunc
	files   files
	want    string
}

func checkCases(t *testing.T, cases []importCase) {
	t.Helper()
	for _, c := range cases {
		got := outputOrError(c.convert(writeFiles(t, t.TempDir(), c.files), mockOptions))
		if !strings.Contains(got, c.want) || strings.Contains(strings.ReplaceAll(got, "ENC[hidden]", ""), "hidden") {
			t.Errorf("%s: want %q and no secret in:\n%s", c.reason, c.want, got)
		}
	}
}

func TestSecretsStayOutOfOutputAndMessages(t *testing.T) {
	const (
		password = `patches: ["machine: {registries: {config: {a: {auth: {password: hidden-password}}}}}"]`
		patch    = talconfig + `patches: ["@a.yaml"]`
	)
	checkCases(t, []importCase{
		{"two nodes of one name", Talhelper, files{"talconfig.yaml": talconfig + "nodes:\n- {hostname: a.x, " + password + "}\n- {hostname: a.y}"}, "talconfig.yaml:7: the node on line 6 is also named a"},
		{"a dollar sign in an encrypted patch", Talhelper, files{"talconfig.yaml": patch, "a.yaml": "# sealed\na: pa$hidden"}, "a.yaml:1: a variable has no value"},
		{"a dollar sign in the bundle", Talhelper, files{"talconfig.yaml": talconfig, "talsecret.yaml": "a: b\nc: pa$hidden"}, "talsecret.yaml:2: a variable has no value"},
		{"braces in an encrypted patch", Talhelper, files{"talconfig.yaml": patch, "a.yaml": "# sealed\na: 'pa{{hidden}}'"}, "a: template error"},
		{
			"a password that looks like an alias", Talhelper,
			files{"talconfig.yaml": talconfig, "talenv.yaml": "A: b\nX: *hidden"},
			"talenv.yaml:2: an alias (*) has no anchor",
		},
		{"a password that looks like a tag", Talhelper, files{"talconfig.yaml": talconfig, "talenv.yaml": "X: !!int hidden"}, "talenv.yaml:1: invalid YAML"},
		{"an encrypted talconfig", Talhelper, files{"talconfig.yaml": talconfig + "domain: ENC[hidden]"}, "talconfig.yaml:5: domain is encrypted"},
		{"an encrypted kernel argument", Omni, files{"template.yaml": "kind: Cluster\nname: prod\nkernelArgs:\n- ENC[hidden]"}, "template.yaml:4: entry is encrypted"},
		{"an encrypted hostname", Omni, files{"template.yaml": omniSet + "--- {kind: Machine, name: a, patches: [{file: a.yaml}]}", "a.yaml": "# sealed\nmachine: {network: {hostname: hidden}}"}, "secret: server/a/patches.a"},
		{"a value of the environment", Talhelper, files{"talconfig.yaml": talconfig + "domain: $NTP"}, "talconfig.yaml:5: NTP comes from the environment"},
		{"the environment in an error", Topf, files{"topf.yaml": topfFile, "all/a.yaml.tpl": `{{ fail (env "TOKEN") }}`}, "error calling fail"},
		{"the environment in a template", Topf, files{"topf.yaml": topfFile, "all/a.yaml.tpl": `a: {{ env "NTP" }}`}, "a.yaml.tpl:1: NTP comes from the environment"},
	})
}

func TestNothingChangesItsMeaningSilently(t *testing.T) {
	const (
		modules = talconfig + "worker: {patches: ['machine: {kernel: {modules: [{name: nbd}]}}']}\n"
		kept    = "workers:\n  patches:"
		oneNode = topfFile + "nodes: [{host: a, role: control-plane}]"
	)
	checkCases(t, []importCase{
		{"an encrypted role", Talhelper, files{"talconfig.yaml": talconfig + "nodes: [{hostname: a, controlPlane: $X}]", "talenv.sops.yaml": sealedTalenv}, "talconfig.yaml:5: controlPlane: expected true or false"},
		{"False is false", Talhelper, files{"talconfig.yaml": modules + "nodes: [{hostname: a, overridePatches: False, patches: ['debug: true']}]"}, kept},
		{"an override without patches", Talhelper, files{"talconfig.yaml": modules + "nodes: [{hostname: a, overridePatches: true}]"}, kept},
		{"an override for the only worker", Talhelper, files{"talconfig.yaml": modules + "nodes: [{hostname: a, overridePatches: true, patches: []}]"}, "a new server does not get it"},
		{"an empty encrypted value", Talhelper, files{"talconfig.yaml": talconfig + "domain: ${X:-a.local}", "talenv.sops.yaml": "# sealed\nX: ''"}, "dnsDomain: a.local"},
		{"an encrypted value, plain and in a function", Talhelper, files{"talconfig.yaml": talconfig + `patches: ['a: $X {{ env "X" | b64enc }}']`, "talenv.sops.yaml": sealedTalenv}, "uses an encrypted value in an expression"},
		{"a patch for all, and no workers yet", Talhelper, files{"talconfig.yaml": talconfig + "patches: ['debug: true']\ncontrolPlane: {patches: ['debug: false']}\nnodes: [{hostname: a, controlPlane: true}]"}, kept},
		{"the name of the only node", Topf, files{"topf.yaml": oneNode, "all/a.yaml.tpl": "a: {{ .Node.Host }}"}, "a is copied to the servers"},
		{"the role of the only node", Topf, files{"topf.yaml": oneNode, "all/a.yaml.tpl": `{{ if ne .Node.Role "worker" }}a: b{{ end }}`}, "controlPlanes:\n  patches:"},
		{"a patch that adds an empty mapping", Topf, files{"topf.yaml": topfFile, "all/a.yaml": "machine: {kubelet: {extraConfig: {a: {}}}}"}, "extraConfig"},
		{"a random number", Topf, files{"topf.yaml": oneNode, "all/a.yaml.tpl": "a: {{ randInt 0 9 }}"}, `"randInt" not defined`},
		{"a misspelled folder", Topf, files{"topf.yaml": oneNode + "\npatchesDir: patchs"}, "topf.yaml:4: stat "},
		{"a folder of no node", Topf, files{"topf.yaml": oneNode, "node/b/a.yaml": "a: b"}, "topf.yaml:1: the patches in node/b"},
	})
}

func TestLinksAndFilesOutsideTheFolderAreReported(t *testing.T) {
	for _, c := range []struct{ link, target, want string }{
		{"b.yaml", "../../private.yaml", "b.yaml:1: the import read this file, which is outside"},
		{"loop", ".", "too many levels of symbolic links"},
	} {
		root := writeFiles(t, t.TempDir(), files{"private.yaml": "a: b", "talos/topf.yaml": topfFile, "talos/all/a.yaml": "c: d"})
		if err := os.Symlink(c.target, filepath.Join(root, "talos", "all", c.link)); err != nil {
			t.Fatal(err)
		}
		got := outputOrError(Topf(filepath.Join(root, "talos"), mockOptions))
		if !strings.Contains(got, c.want) || strings.Contains(got, "/a.yaml:1") {
			t.Errorf("%s: want %q in:\n%.500s", c.link, c.want, got)
		}
	}
}
