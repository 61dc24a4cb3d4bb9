package incoming

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Each file has the format of the tool that writes it. It is either read, or identified with a hint, and its values are never quoted.
func TestFilesOfOtherToolsAreRecognized(t *testing.T) {
	worker := "version: v1alpha1\nmachine:\n"
	files := map[string]struct {
		read       string // prefix of the result of ExtractConfig, ignoring empty lines
		what, hint string // or the error of CheckConfigFileType
		secrets    string // hint of CheckSecretsFileType, if different
	}{
		"talconfig.yaml":         {what: "talhelper talconfig.yaml", hint: "run talhelper genconfig", secrets: "talsecret.yaml"},
		"topf.yaml":              {what: "a topf.yaml", hint: "topf render", secrets: "secrets.yaml"},
		"talm-secrets.yaml":      {what: "encrypted with talm", hint: "talm init --decrypt"},
		"talm-node.yaml":         {read: "# talm:"},
		"omni-import.zip":        {what: "a zip archive", hint: "unzip FILE"},
		"talsecret.sops.yaml":    {what: "encrypted with SOPS", hint: "sops -d FILE"},
		"sops.json":              {what: "encrypted with SOPS", hint: "sops -d FILE"},
		"talenv.yaml":            {what: "an environment file", hint: "talhelper genconfig", secrets: "secrets.yaml"},
		"patch.age":              {what: "encrypted with age", hint: "age -d"},
		"vault.yml":              {what: "encrypted with ansible-vault", hint: "ansible-vault view FILE"},
		"vault-values.yml":       {what: "values encrypted by ansible-vault", hint: "ansible-vault decrypt"},
		"omni-template.yaml":     {what: "an Omni cluster template", hint: "the content of inline:", secrets: "secrets.yaml"},
		"omni-machine.yaml":      {what: "an Omni cluster template", hint: "the content of inline:", secrets: "secrets.yaml"},
		"omni-patch.yaml":        {read: "machine:\n  sysctls:"},
		"omni-patches.yaml":      {what: "2 Omni patches", hint: "omnictl get configpatch 500-hugepages"},
		"get-mc.yaml":            {read: worker},
		"get-mc-map.yaml":        {read: worker},
		"get-mc-persistent.yaml": {read: worker},
		"get-mc.json":            {read: worker},
		"get-mc-nodes.yaml":      {what: "the machine configs of 2 nodes", hint: "talosctl --nodes 198.51.100.21 get machineconfig v1alpha1"},
		"get-mc-spec.yaml":       {read: worker},
		"get-mc-specs.yaml":      {what: "2 machine configs", hint: "get machineconfig v1alpha1 -o yaml"},
		"both.yaml":              {what: "2 machine configs", hint: "get machineconfig v1alpha1 -o yaml"},
		"latin1.yaml":            {what: "line 2 is not valid UTF-8", hint: "iconv -f WINDOWS-1252 -t UTF-8 FILE"},
		"inline-variable.yaml":   {read: "machine: {network:"},
		"terraform-config.json":  {read: worker},
		"terraform-one.json":     {read: worker},
		"terraform-raw.txt":      {read: worker},
		"terraform-people.txt":   {what: "human-readable Terraform output", hint: "terraform output -json"},
		"main.tf":                {what: "the source of a Terraform module", hint: "terraform output -json"},
		"talosconfig":            {what: "a talosconfig", hint: "controlplane.yaml", secrets: "one client's key"},
		"kubeconfig":             {what: "a kubeconfig", hint: "controlplane.yaml", secrets: "secrets.yaml"},
		"secrets.yaml":           {what: "a secrets bundle", hint: "--with-secrets FILE"},
		"taloscontrolplane.yaml": {what: "a Cluster API resource", hint: "strategicPatches:", secrets: "kubectl get secret"},
		"kustomization.yaml":     {what: "a kustomization.yaml", hint: "kubectl kustomize", secrets: "secrets.yaml"},
		"values.yaml.tpl":        {what: "an unrendered template", hint: "helm template"},
		"flow.yaml.j2":           {what: "an unrendered template", hint: "${name}"},
		"configmap.yaml":         {what: "a Kubernetes manifest", hint: "kubectl apply -f FILE", secrets: "secrets.yaml"},
		"kubelet.yaml":           {what: "a Kubernetes component config", hint: "machine.kubelet.extraConfig", secrets: "secrets.yaml"},
		"kubeadm.yaml":           {what: "a kubeadm config", hint: "Talos fields", secrets: "--from-kubernetes-pki"},
		"compose.yaml":           {what: "a Docker Compose file", hint: "kompose convert -f FILE", secrets: "secrets.yaml"},
		"user-data":              {what: "for cloud-init", hint: "recipe list", secrets: "secrets.yaml"},
		"netplan.yaml":           {what: "a netplan file", hint: "recipe list", secrets: "secrets.yaml"},
		"schematic.yaml":         {what: "a schematic", hint: "schematic --help", secrets: "secrets.yaml"},
		"heredoc.txt":            {what: "a shell script", hint: "the YAML file that it writes", secrets: "secrets.yaml"},
		"merge.yaml":             {what: "Git merge conflicts", hint: "git diff"},
		"ca.crt":                 {what: "a standalone certificate or key", hint: "controlplane.yaml", secrets: "--from-kubernetes-pki"},
		"round-quotes.yaml":      {what: "line 3, column 22: curly quotes", hint: `use "`},
		"patch.yaml":             {read: "machine:\n  sysctls:"},
	}
	there, err := os.ReadDir("testdata")
	if err != nil || len(there) != len(files) {
		t.Errorf("%d files, %d in the table, %v", len(there), len(files), err)
	}

	for name, want := range files {
		raw, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Error(err)
			continue
		}
		text := ExtractConfig(raw)
		err = CheckConfigFileType(text)
		if want.read != "" {
			if err != nil || !strings.HasPrefix(strings.ReplaceAll(strings.TrimLeft(string(text), "\n"), "    ", "  "), want.read) {
				t.Errorf("%s: %v\n%s", name, err, text)
			}
			continue
		}
		checkIdentified(t, name, err, want.what, want.hint)
		if want.secrets != "" {
			checkIdentified(t, name+" for secrets", CheckSecretsFileType(raw), want.what, want.secrets)
		}
	}
}

func checkIdentified(t *testing.T, name string, err error, what, hint string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), what) || !strings.Contains(fleet.HintOf(err), hint) {
		t.Errorf("%s: %v (%s)", name, err, fleet.HintOf(err))
	} else if strings.Contains(err.Error()+fleet.HintOf(err), "made-up") {
		t.Errorf("%s: a value is shown: %v", name, err)
	}
}

// For a config embedded verbatim in a resource, findings refer to the lines of the file.
func TestEmbeddedConfigKeepsItsLineNumbers(t *testing.T) {
	raw, err := os.ReadFile("testdata/get-mc.yaml")
	if err != nil {
		t.Fatal(err)
	}
	lines, inside := strings.Split(string(raw), "\n"), strings.Split(string(ExtractConfig(raw)), "\n")
	for i, line := range inside {
		if strings.TrimSpace(line) != "" && strings.TrimSpace(line) != strings.TrimSpace(lines[i]) {
			t.Errorf("line %d: %q, in the file %q", i+1, line, lines[i])
		}
	}
}
