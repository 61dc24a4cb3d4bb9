package machineconfig

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The library accepts all these files, but a file that a node cannot write blocks every boot. An empty want marks a valid file.
func TestFilesThatStopEachBootAreRefused(t *testing.T) {
	const cri = "path: /etc/cri/conf.d/20-customization.part, op: create"
	for _, tc := range []struct{ why, talos, files, want, instead string }{
		{"created below /var", "v1.14.1", "path: /var/etc/agent.env, op: create", "", ""},
		{"created elsewhere", "v1.11.6", "path: /data/proxy/.keep, op: create", "only under /var", "path: /var/data/proxy/.keep"},
		{"created in /etc", "v1.14.1", "path: /etc/multipath.conf, op: create", "only under /var", "EtcFileConfig document with name: multipath.conf"},
		{"created in /etc, before there were documents", "v1.13.9", "path: /etc/multipath.conf, op: create", "only under /var", "path: /var/etc/multipath.conf"},
		{"created where Talos writes", "v1.14.1", "path: /etc/kubernetes/authn.yaml, op: create", "only under /var", "path: /var/etc/kubernetes/authn.yaml"},
		{"created beside containerd's own", "v1.13.9", "path: /etc/cri/conf.d/30-mine.part, op: create", "only under /var", "20-customization.part"},
		{"created beside containerd's own, by a document", "v1.14.1", "path: /etc/cri/conf.d/30-mine.part, op: create", "only under /var", "CRICustomizationConfig"},
		{"out of /var by a detour", "v1.13.9", "path: /var/../opt/x, op: create", "only under /var", "path: /var/opt/x"},
		{"containerd's own", "v1.13.9", cri, "", ""},
		{"a static pod", "v1.13.9", "path: /etc/kubernetes/manifests/x.yaml, op: create", "", ""},
		{"no op", "v1.13.9", "path: /var/x", "op is missing", "op: create"},
		{"op in another case", "v1.13.9", "path: /var/x, op: Create", `unknown op "Create"`, "op: create"},
		{"op of another tool", "v1.13.9", "path: /var/x, op: replace", `unknown op "replace"`, "create, append or overwrite"},
		{"a folder", "v1.13.9", "path: /var/lib/x/, op: create", "has no file name", "/var/"},
		{"no path", "v1.13.9", "op: create", "has no file name", "/var/"},
		{"what Talos has is changed", "v1.13.9", "path: /etc/nfsmount.conf, op: overwrite", "", ""},
		{"nothing to append to", "v1.13.9", "path: /var/etc/hosts, op: append", "nothing to append", "op: create"},
		{"appended to what is created before it", "v1.13.9", "path: /var/x, op: create}, {path: /var/x, op: append", "", ""},
		{"containerd's own twice", "v1.13.9", cri + "}, {" + cri, "listed twice", "into one"},
		{"containerd's own twice, with documents", "v1.14.1", cri + "}, {" + cri, "listed twice", "CRICustomizationConfig"},
		{"containerd's own is not there before", "v1.14.1", "path: /etc/cri/conf.d/20-customization.part, op: append", "no such file", "op: create"},
	} {
		text := "machine:\n  files: [{" + strings.ReplaceAll(tc.files, "path:", "content: x, permissions: 0o644, path:") + "}]\n"
		in := newInput(t, tc.talos, DefaultKubernetesFor(tc.talos), fleet.Worker, Patch{`config prod, patch "all"`, text})
		expectError(t, tc.why, in, tc.want, tc.instead)
	}
}

// Each patch is valid alone; the error names the second.
func TestTwoPatchesForTheContainerdFileAreRejected(t *testing.T) {
	file := func(text string) string {
		return "machine:\n  files:\n    - {content: '" + text + "', path: /etc/cri/conf.d/20-customization.part, op: create}\n"
	}
	in := newInput(t, "v1.13.9", "v1.36.3", fleet.Worker, Patch{"metrics", file("[metrics]")}, Patch{`config prod, patch "all"`, file("[plugins]")})
	expectError(t, "two patches", in, "listed twice", "into one")
}

// Since v1.11 a node checks Kubernetes image tags against the versions it supports. The library checks only against the newest Talos.
func TestImagesOfKubernetesFitTheTalosVersion(t *testing.T) {
	image := func(section, name, tag string) string {
		return strings.NewReplacer("SECTION", section, "NAME", name, "TAG", tag).Replace("cluster: {SECTION: {image: 'registry.k8s.io/NAME:TAG'}}\n")
	}
	document := func(kind, image string) string {
		return "apiVersion: v1alpha1\nkind: " + kind + "\nimage: " + image + "\n"
	}
	for _, tc := range []struct {
		why, talos, patch, want string
		role                    fleet.Role
	}{
		{"kubelet of the guide", "v1.14.1", document("KubeletConfig", "ghcr.io/siderolabs/kubelet:v1.29.3"), "Kubernetes 1.29.3 is too old", fleet.Worker},
		{"kubelet that fits", "v1.14.1", document("KubeletConfig", "ghcr.io/siderolabs/kubelet:v1.35.2"), "", fleet.Worker},
		{"kubelet with a suffix and a digest", "v1.14.1", document("KubeletConfig", "ghcr.io/siderolabs/kubelet:v1.35.2-slim@sha256:"+strings.Repeat("0", 64)), "", fleet.Worker},
		{"kubelet without a version", "v1.14.1", document("KubeletConfig", "ghcr.io/siderolabs/kubelet:latest"), "no version tag", fleet.Worker},
		{"kube-apiserver", "v1.14.1", document("KubeAPIServerConfig", "registry.k8s.io/kube-apiserver:v1.31.9"), "too old", fleet.ControlPlane},
		{"kube-controller-manager", "v1.14.1", document("KubeControllerManagerConfig", "registry.k8s.io/kube-controller-manager:v1.38.0"), "too new", fleet.ControlPlane},
		{"kube-scheduler", "v1.14.1", document("KubeSchedulerConfig", "registry.k8s.io/kube-scheduler:v1.31.9"), "too old", fleet.ControlPlane},
		{"kube-proxy", "v1.14.1", document("KubeProxyConfig", "registry.k8s.io/kube-proxy:v1.31.9"), "too old", fleet.ControlPlane},
		{"the old fields", "v1.13.9", "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.30.1'}}\n", "too old", fleet.Worker},
		{"an old field of control planes", "v1.13.9", image("apiServer", "kube-apiserver", "v1.30.1"), "too old", fleet.ControlPlane},
		{"another one", "v1.12.4", image("scheduler", "kube-scheduler", "v1.36.0"), "too new", fleet.ControlPlane},
		{"newer than an old Talos", "v1.11.6", "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.37.0'}}\n", "too new", fleet.Worker},
		{"before nodes looked", "v1.10.7", "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:latest'}}\n", "", fleet.Worker},
		{"old, and right for its Talos", "v1.11.6", "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.29.3'}}\n", "", fleet.Worker},
	} {
		in := newInput(t, tc.talos, DefaultKubernetesFor(tc.talos), tc.role, Patch{`config prod, patch "all"`, tc.patch})
		expectError(t, tc.why, in, tc.want, "omit the image to follow")
	}
}

// The library accepts every value that the newest Talos does. Older nodes do not, wherever the value comes from.
func TestValuesNewerThanTheNodeAreRefused(t *testing.T) {
	const volume = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning:\n  diskSelector: {match: '!system_disk'}\n  minSize: 10GB\n  maxSize: "
	for _, tc := range []struct{ why, talos, patch, want, instead string }{
		{"a list of values for a flag", "v1.11.6", "machine: {kubelet: {extraArgs: {feature-gates: [AllBeta=true, WatchList=true]}}}\n", "extraArgs[\"feature-gates\"]", ""},
		{"the same where it is known", "v1.13.9", "machine: {kubelet: {extraArgs: {feature-gates: [AllBeta=true, WatchList=true]}}}\n", "", ""},
		{"a percentage", "v1.11.6", volume + "50%\n", "provisioning.maxSize", ""},
		{"a percentage by a variable", "v1.11.6", volume + "${size}\n", "line 7, column 12: UserVolumeConfig provisioning.maxSize", ""},
		{"a percentage where it is known", "v1.13.9", volume + "${size}\n", "", ""},
	} {
		in := newInput(t, tc.talos, DefaultKubernetesFor(tc.talos), fleet.Worker, Patch{`config prod, patch "all"`, tc.patch})
		in.Variables["size"] = "50%"
		expectError(t, tc.why, in, tc.want, tc.instead)
	}
}

// A patch may replace a document with its v1alpha1 section to use settings that only the section has. The settings of other
// patches must survive that, in any order.
func TestSettingsOfAReplacedDocumentAreKept(t *testing.T) {
	mounts := Patch{"mounts", `machine:
  kubelet:
    image: ghcr.io/siderolabs/kubelet:${kubernetes_version}
    extraMounts: [{destination: /var/lib/longhorn, type: bind, source: /var/lib/longhorn, options: [bind, rshared, rw]}]
---
apiVersion: v1alpha1
kind: KubeletConfig
$patch: delete
`}
	args := Patch{"args", "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {max-pods: '200'}\nconfig: {maxPods: 200}\n"}
	for _, patches := range [][]Patch{{args, mounts}, {mounts, args}} {
		text, err := Render(newInput(t, "v1.14.1", "v1.37.0", fleet.Worker, patches...))
		if err != nil {
			t.Fatalf("%s first: %v (%s)", patches[0].Name, err, fleet.HintOf(err))
		}
		c, err := loadConfig(text)
		if err != nil {
			t.Fatal(err)
		}
		kubelet := c.K8sKubeletConfig()
		if kubelet.ExtraArgs()["max-pods"][0] != "200" || len(kubelet.ExtraMounts()) != 1 || kubelet.ExtraConfig()["maxPods"] != 200 || strings.Contains(string(text), "kind: KubeletConfig") {
			t.Errorf("%s first:\n%s", patches[0].Name, text)
		}
	}

	volumes := Patch{"audit", "cluster:\n  apiServer:\n    image: registry.k8s.io/kube-apiserver:${kubernetes_version}\n---\napiVersion: v1alpha1\nkind: KubeAPIServerConfig\n$patch: delete\n"}
	in := newInput(t, "v1.14.1", "v1.37.0", fleet.ControlPlane, volumes, Patch{`config prod, patch "all"`, "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\napiPort: 7443\n"})
	if _, err := Render(in); err == nil || !strings.Contains(err.Error(), `patch "all": `) || !strings.Contains(err.Error(), "audit keeps cluster.apiServer") {
		t.Errorf("what the older section does not know: %v", err)
	}
}

// From Talos 1.8 on, settings from older guides are moved to where containerd 2 reads them.
func TestSettingsOfOlderContainerdHaveTheirEffect(t *testing.T) {
	const pause = "[plugins]\n  [plugins.\"io.containerd.grpc.v1.cri\"]\n    sandbox_image = \"registry.k8s.io/pause:3.8\"\n"
	for _, tc := range []struct{ why, toml, want string }{
		{"the pause image", pause, "[plugins]\n[plugins.\"io.containerd.cri.v1.images\".pinned_images]\n  sandbox = \"registry.k8s.io/pause:3.8\"\n"},
		{"the runtime of NVIDIA", "[plugins.\"io.containerd.grpc.v1.cri\".containerd]\n  default_runtime_name = \"nvidia\"\n", "[plugins.\"io.containerd.cri.v1.runtime\".containerd]\n  default_runtime_name = \"nvidia\"\n"},
		{"a runtime's options", "[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.nvidia.options]\nBinaryName = \"x\" # comment\n", "[plugins.\"io.containerd.cri.v1.runtime\".containerd.runtimes.nvidia.options]\n  BinaryName = \"x\" # comment\n"},
		{"several of several", "[plugins.\"io.containerd.grpc.v1.cri\"]\n  enable_selinux = true\n  max_concurrent_downloads = 5\n  stream_server_port = \"1\"\n[metrics]\n  address = \"a\"\n", "[plugins.\"io.containerd.cri.v1.runtime\"]\n  enable_selinux = true\n[plugins.\"io.containerd.cri.v1.images\"]\n  max_concurrent_downloads = 5\n[plugins.\"io.containerd.grpc.v1.cri\"]\n  stream_server_port = \"1\"\n[metrics]\n  address = \"a\"\n"},
		{"a list of several lines", "[plugins.\"io.containerd.grpc.v1.cri\"]\n  cdi_spec_dirs = [\n    \"/a\",\n  ]\n", "[plugins.\"io.containerd.cri.v1.runtime\"]\n  cdi_spec_dirs = [\n  \"/a\",\n  ]\n"},
	} {
		if got, changed := ConvertToContainerd2(tc.toml); got != tc.want || !changed {
			t.Errorf("%s:\n%s", tc.why, got)
		}
	}
	file := Patch{"pause", "machine:\n  files:\n    - path: /etc/cri/conf.d/20-customization.part\n      op: create\n      content: |\n        " + strings.ReplaceAll(pause, "\n", "\n        ") + "\n"}
	for talos, want := range map[string]string{"v1.7.6": "sandbox_image =", "v1.8.4": "pinned_images]", "v1.14.1": "pinned_images]"} {
		text, err := Render(newInput(t, talos, DefaultKubernetesFor(talos), fleet.Worker, file))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: %v\n%s", talos, err, text)
		}
	}
}
