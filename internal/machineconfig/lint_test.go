package machineconfig

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// A Talos upgrade keeps the Kubernetes version, so lint must not report a gate that only a later Kubernetes lacks.
func TestLintOfAnUpgradeKeepsKubernetes(t *testing.T) {
	patch := []byte("machine: {kubelet: {extraArgs: {pod-infra-container-image: pause}}}") // removed in Kubernetes 1.35
	if found := LintUpgrade(patch, "v1.11.6", "v1.12.11", ""); len(found) > 0 {
		t.Errorf("with the Kubernetes of the present Talos: %v", found)
	}
	if found := LintUpgrade(patch, "v1.11.6", "v1.12.11", "v1.35.0"); len(found) != 1 {
		t.Errorf("with Kubernetes 1.35: %v", found)
	}
}

// Lint reports an error, on the right line, exactly when a save rejects the patch.
func TestTheLintRefusesWhatASaveRefuses(t *testing.T) {
	const volume = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning:\n  diskSelector:\n    match: "
	for _, tc := range []struct {
		why, talos, text, want string
		line                   int // 0 means no error
	}{
		{"an expression that does not parse", "v1.14.1", volume + "disk.size > 100GB\n  minSize: 10GB\n", "100u * GB", 6},
		{"one that does", "v1.14.1", volume + "disk.size > 100u * GB\n  minSize: 10GB\n", "", 0},
		{"labels that Kubernetes does not take", "v1.14.1", "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels:\n  example.com/rack: rack 7\n", "rack 7", 4},
		{"the same in the old field", "v1.13.9", "machine:\n  nodeLabels:\n    example.com/rack: rack 7\n", "rack 7", 3},
		{"a VLAN that there is not", "v1.14.1", "apiVersion: v1alpha1\nkind: VLANConfig\nname: vlan4000\nvlanID: 5000\nparent: eth0\n", "between 1 and 4094", 4},
		{"an address that is none", "v1.13.9", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        addresses: [10.0.0.300/24]\n", "10.0.0.300", 5},
		{"an image that is too old", "v1.14.1", "apiVersion: v1alpha1\nkind: KubeletConfig\nimage: ghcr.io/siderolabs/kubelet:v1.29.3\n", "too old", 3},
		{"a file that stops each boot", "v1.11.6", "machine:\n  files:\n    - {path: /data/x, op: create, permissions: 0o644, content: ''}\n", "only under /var", 3},
		{"an old field beside its document", "v1.14.1", "machine:\n  kubelet:\n    extraArgs: {max-pods: '200'}\n", "KubeletConfig", 2},
		{"the same on control planes only", "v1.14.1", "cluster:\n  apiServer:\n    extraArgs: {v: '2'}\n", "KubeAPIServerConfig", 2},
		{"a document for control planes only", "v1.14.1", "apiVersion: v1alpha1\nkind: KubeSchedulerConfig\nextraArgs: {v: '2'}\n", "", 0},
		{"the hostname of the guides, for which ours makes way", "v1.14.1", "machine: {network: {hostname: a}}\n", "", 0},
		{"a variable that somebody will give a value", "v1.13.9", "machine: {nodeLabels: {zone: '${zone}'}}\n", "", 0},
		{"one that nobody can", "v1.13.9", "machine: {sysctls: {a: '${BIN_PATH} ${ROOT}'}}\n", "and also ${ROOT}", 1},
		{"comments only", "v1.14.1", "# nothing for this node yet\n---\n", "", 0},
	} {
		var errors []schema.Finding
		for _, f := range Lint([]byte(tc.text), tc.talos) {
			if f.Severity == schema.Error {
				errors = append(errors, f)
			}
		}
		switch {
		case tc.line == 0 && len(errors) > 0, tc.line > 0 && len(errors) != 1:
			t.Errorf("%s: %v", tc.why, errors)
		case tc.line > 0 && (errors[0].Line != tc.line || !strings.Contains(errors[0].String(), tc.want)):
			t.Errorf("%s: %+v", tc.why, errors[0])
		}
	}
}

// Half a document is an error alone, but not together with the other half.
func TestPatchesThatBelongTogetherAreJudgedTogether(t *testing.T) {
	half := Patch{Name: "encryption", Text: "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n"}
	other := Patch{Name: "disk", Text: "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: '!system_disk'}, minSize: 10GB}\n"}
	if found := Lint([]byte(half.Text), "v1.14.1", half); len(found) != 1 || found[0].Severity != schema.Error {
		t.Errorf("half a document: %v", found)
	}
	if found := Lint([]byte(half.Text), "v1.14.1", half, other); len(found) != 0 {
		t.Errorf("both halves: %v", found)
	}
}

func TestAWholeConfigIsJudgedForItsTalos(t *testing.T) {
	config, err := Render(newInput(t, "v1.13.9", "v1.36.3", "worker"))
	if err != nil {
		t.Fatal(err)
	}
	if found := Lint(config, "v1.13.9"); len(found) != 0 {
		t.Errorf("as it was made: %v", found)
	}
	old := strings.Replace(string(config), "kubelet:v1.36.3", "kubelet:v1.29.3", 1)
	found := Lint([]byte(old), "v1.13.9")
	if len(found) != 1 || !strings.Contains(found[0].Message, "too old") || !strings.Contains(strings.Split(old, "\n")[found[0].Line-1], "image:") {
		t.Errorf("with an old kubelet: %+v", found)
	}
}
