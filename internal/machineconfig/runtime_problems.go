package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// This file checks for settings that the library accepts, but that a node rejects or fails with.

// runtimeProblems runs these checks for the Talos version that will run the config.
func runtimeProblems(c config.Provider, talos string) []problem {
	out := slices.Concat(
		imageProblems(c, talos), argumentProblems(c, talos), kubeArgumentProblems(c, talos), etcdArgumentProblems(c, talos),
		admissionProblems(c), kubeFileProblems(c, talos),
	)
	if old := c.RawV1Alpha1(); old != nil && old.MachineConfig != nil {
		out = append(out, fileProblems(old.MachineConfig.MachineFiles, talos)...)
	}
	return slices.DeleteFunc(out, mentionsUnknownValue)
}

// imageCheckSinceMinor is the first Talos minor version whose nodes check Kubernetes image tags against the versions they
// support (ValidateKubernetesVersions in machinery v1.11.0). The library checks only against its own version.
const imageCheckSinceMinor = 11

func imageProblems(c config.Provider, talos string) (out []problem) {
	contract, err := parseContract(talos)
	if err != nil || contract.Minor < imageCheckSinceMinor {
		return nil
	}
	for _, i := range listComponentImages(c) {
		if i.ref == "" {
			continue // Talos' default, or reported by the library
		}
		if text, hint := checkImage(i.ref, talos); text != "" {
			out = append(out, problem{fleet.Messagef("image of %s: %s", i.component, text), hint})
		}
	}
	return out
}

type componentImage struct{ component, ref string }

func listComponentImages(c config.Provider) (out []componentImage) {
	for _, d := range c.Documents() {
		switch d := d.(type) {
		case *k8s.KubeletConfigV1Alpha1:
			out = append(out, componentImage{"kubelet", d.KubeletImage})
		case *k8s.KubeAPIServerConfigV1Alpha1:
			out = append(out, componentImage{"kube-apiserver", d.PodImage})
		case *k8s.KubeControllerManagerConfigV1Alpha1:
			out = append(out, componentImage{"kube-controller-manager", d.PodImage})
		case *k8s.KubeSchedulerConfigV1Alpha1:
			out = append(out, componentImage{"kube-scheduler", d.PodImage})
		case *k8s.KubeProxyConfigV1Alpha1:
			out = append(out, componentImage{"kube-proxy", d.ProxyImage})
		case *v1alpha1.Config:
			out = append(out, v1alpha1Images(d)...)
		}
	}
	return out
}

// v1alpha1Images returns the images under machine: and cluster:. Workers do not use the images under cluster:.
func v1alpha1Images(c *v1alpha1.Config) (out []componentImage) {
	if c.MachineConfig == nil {
		return nil
	}
	if k := c.MachineConfig.MachineKubelet; k != nil {
		out = append(out, componentImage{"kubelet", k.KubeletImage})
	}
	if c.ClusterConfig == nil || !c.Machine().Type().IsControlPlane() {
		return out
	}
	if a := c.ClusterConfig.APIServerConfig; a != nil {
		out = append(out, componentImage{"kube-apiserver", a.ContainerImage})
	}
	if m := c.ClusterConfig.ControllerManagerConfig; m != nil {
		out = append(out, componentImage{"kube-controller-manager", m.ContainerImage})
	}
	if s := c.ClusterConfig.SchedulerConfig; s != nil {
		out = append(out, componentImage{"kube-scheduler", s.ContainerImage})
	}
	return out
}

// checkImage returns why a node rejects the tag of a Kubernetes image and how to fix it, or empty strings.
func checkImage(ref, talos string) (text, hint fleet.Message) {
	version, err := compatibility.KubernetesVersionFromImageRef(ref)
	tagged := err == nil
	t, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
	if tagged && err == nil {
		if err = version.SupportedWith(t); err == nil {
			return "", ""
		}
	}

	oldest, newest := KubernetesRange(talos) // too slow to compute for valid images
	hint = fleet.Messagef("omit the image to follow the cluster's Kubernetes version, or use a tag from %s to %s", oldest, newest)
	if !tagged {
		return fleet.Messagef("%s has no version tag, which Talos %s requires", ref, talos), hint
	}
	return fleet.Messagef("%s: %v: it supports Kubernetes %s to %s", ref, err, oldest, newest), hint
}

// KubernetesRange returns the oldest and newest Kubernetes minor version that a Talos version supports, such as v1.32 and v1.37.
func KubernetesRange(talosVersion string) (oldest, newest string) {
	t, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talosVersion})
	if err != nil {
		return "", ""
	}
	for minor := 20; minor < 99; minor++ {
		name := fmt.Sprintf("v1.%d", minor)
		v, err := compatibility.ParseKubernetesVersion(name[1:])
		if err != nil || v.SupportedWith(t) != nil {
			continue
		}
		if oldest == "" {
			oldest = name
		}
		newest = name
	}
	return oldest, newest
}

const (
	criCustomizationPath = "/etc/cri/conf.d/20-customization.part" // merged into the config of the CRI containerd
	staticPodDir         = "/etc/kubernetes/manifests"
)

// fileProblems reports the files that block every boot. Talos writes files one by one; if one fails, it waits 35 minutes for a
// new config and reboots (WriteUserFiles in v1alpha1_sequencer_tasks.go, unchanged from v1.6 to v1.14).
func fileProblems(files []*v1alpha1.MachineFile, talos string) (out []problem) {
	earlier := map[string]bool{}
	for _, f := range files {
		if f == nil {
			continue
		}
		if reason, hint := checkFile(f, earlier, talos); reason != "" {
			out = append(out, problem{fleet.Messagef("file %q: %s: every boot would fail", f.FilePath, reason), hint})
		}
		earlier[f.FilePath] = true
	}
	return out
}

// CheckFiles rejects a config whose machine.files would block every boot.
func CheckFiles(c config.Provider, talosVersion string) error {
	old := c.RawV1Alpha1()
	if old == nil || old.MachineConfig == nil {
		return nil
	}
	for _, p := range fileProblems(old.MachineConfig.MachineFiles, talosVersion) {
		return fleet.Errorf(fleet.Invalid, "%s", p.text).WithHint("%s", p.hint)
	}
	return nil
}

// checkFile returns why Talos cannot write f and how to fix it, or empty strings. earlier holds the paths of the preceding files.
func checkFile(f *v1alpha1.MachineFile, earlier map[string]bool, talos string) (reason, hint fleet.Message) {
	ops := []string{"create", "append", "overwrite"}
	inVar := strings.HasPrefix(path.Clean("/"+f.FilePath), "/var/")
	hasFileDocuments := !fleet.IsNewerMinor("v1.14", talos)
	switch {
	case f.FileOp == "":
		return "op is missing", "use op: create"
	case !slices.Contains(ops, f.FileOp):
		if near := fleet.SimilarWords(strings.ToLower(f.FileOp), ops); len(near) > 0 {
			return fleet.Messagef("unknown op %q", f.FileOp), fleet.Messagef("use op: %s", near[0])
		}
		return fleet.Messagef("unknown op %q", f.FileOp), "use op: create, append or overwrite"
	case f.FilePath == "" || strings.HasSuffix(f.FilePath, "/"):
		return "its path has no file name", "use path: /var/…, ending in the file name"
	case f.FilePath == criCustomizationPath && earlier[criCustomizationPath]:
		return "it is listed twice, and Talos accepts only one", duplicateCRIFileHint(hasFileDocuments)
	case f.FilePath == criCustomizationPath && hasFileDocuments && f.FileOp != "create":
		return fleet.Messagef("Talos v1.14 and newer have no such file to %s", f.FileOp), "use op: create"
	case f.FilePath == criCustomizationPath, path.Dir(f.FilePath) == staticPodDir:
		return "", ""
	case !inVar && f.FileOp == "create":
		return "Talos creates files only under /var", outsideVarHint(f.FilePath, hasFileDocuments)
	case inVar && f.FileOp != "create" && !earlier[f.FilePath]:
		return fleet.Messagef("there is nothing to %s on a new node, whose /var is empty", f.FileOp), "use op: create, with the full content"
	}

	return "", ""
}

func duplicateCRIFileHint(hasFileDocuments bool) fleet.Message {
	if hasFileDocuments {
		return "use a CRICustomizationConfig document for each, with name and content: all are applied"
	}
	return "merge both into one file, with later lists and tables after the earlier ones"
}

// outsideVarHint suggests an alternative to creating a file outside /var.
func outsideVarHint(file string, hasFileDocuments bool) fleet.Message {
	name, etc := strings.CutPrefix(path.Clean("/"+file), "/etc/")
	switch {
	case strings.HasPrefix(name, "cri/") && hasFileDocuments:
		return "containerd settings belong in a CRICustomizationConfig document with name and content"
	case strings.HasPrefix(name, "cri/"):
		return "containerd settings belong in " + criCustomizationPath
	case etc && hasFileDocuments && isUserEtcFile(name):
		return fleet.Messagef("for files in /etc, use an EtcFileConfig document with name: %s, mode and contents; or use path: /var/etc/%s", name, name)
	}
	return fleet.Messagef("use path: /var%s, and point its consumers there", path.Clean("/"+file))
}

// isUserEtcFile reports whether Talos lets users manage this file under /etc.
func isUserEtcFile(name string) bool {
	_, err := runtime.NewEtcFileConfigV1Alpha1(name).Validate(metalMode{})
	return err == nil
}
