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

// This file is for what the library lets through, and a node refuses or dies of.

// nodeProblems lists it for a config and the Talos version that is to run it.
func nodeProblems(c config.Provider, talos string) []problem {
	out := slices.Concat(
		imageProblems(c, talos), argumentProblems(c, talos), kubeArgumentProblems(c, talos), etcdArgumentProblems(c, talos),
		admissionProblems(c), kubeFileProblems(c, talos),
	)
	if old := c.RawV1Alpha1(); old != nil && old.MachineConfig != nil {
		out = append(out, fileProblems(old.MachineConfig.MachineFiles, talos)...)
	}
	return slices.DeleteFunc(out, aboutUnknown)
}

// imagesChecked is the first minor whose nodes compare the tags of Kubernetes' images with the versions they support
// (ValidateKubernetesVersions in the machinery of v1.11.0). The library compares with its own version only.
const imagesChecked = 11

func imageProblems(c config.Provider, talos string) (out []problem) {
	contract, err := contractOf(talos)
	if err != nil || contract.Minor < imagesChecked {
		return nil
	}
	for _, i := range images(c) {
		if i.ref == "" {
			continue // Talos' own, or said by the library
		}
		if text, instead := checkImage(i.ref, talos); text != "" {
			out = append(out, problem{fmt.Sprintf("image of %s: %s", i.of, text), instead})
		}
	}
	return out
}

// component is a part of Kubernetes with the image that a config gives it.
type component struct{ of, ref string }

func images(c config.Provider) (out []component) {
	for _, d := range c.Documents() {
		switch d := d.(type) {
		case *k8s.KubeletConfigV1Alpha1:
			out = append(out, component{"kubelet", d.KubeletImage})
		case *k8s.KubeAPIServerConfigV1Alpha1:
			out = append(out, component{"kube-apiserver", d.PodImage})
		case *k8s.KubeControllerManagerConfigV1Alpha1:
			out = append(out, component{"kube-controller-manager", d.PodImage})
		case *k8s.KubeSchedulerConfigV1Alpha1:
			out = append(out, component{"kube-scheduler", d.PodImage})
		case *k8s.KubeProxyConfigV1Alpha1:
			out = append(out, component{"kube-proxy", d.ProxyImage})
		case *v1alpha1.Config:
			out = append(out, oldImages(d)...)
		}
	}
	return out
}

// oldImages are those in machine: and cluster:. Of the latter, workers use none.
func oldImages(c *v1alpha1.Config) (out []component) {
	if c.MachineConfig == nil {
		return nil
	}
	if k := c.MachineConfig.MachineKubelet; k != nil {
		out = append(out, component{"kubelet", k.KubeletImage})
	}
	if c.ClusterConfig == nil || !c.Machine().Type().IsControlPlane() {
		return out
	}
	if a := c.ClusterConfig.APIServerConfig; a != nil {
		out = append(out, component{"kube-apiserver", a.ContainerImage})
	}
	if m := c.ClusterConfig.ControllerManagerConfig; m != nil {
		out = append(out, component{"kube-controller-manager", m.ContainerImage})
	}
	if s := c.ClusterConfig.SchedulerConfig; s != nil {
		out = append(out, component{"kube-scheduler", s.ContainerImage})
	}
	return out
}

// checkImage says what a node has against the tag of an image of Kubernetes; "" for nothing.
func checkImage(ref, talos string) (text, instead string) {
	version, err := compatibility.KubernetesVersionFromImageRef(ref)
	tagged := err == nil
	t, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
	if tagged && err == nil {
		if err = version.SupportedWith(t); err == nil {
			return "", ""
		}
	}

	oldest, newest := KubernetesRange(talos) // too slow for images that are in order
	instead = fmt.Sprintf("leave the image out: it follows the cluster's Kubernetes version; or write a tag from %s to %s", oldest, newest)
	if !tagged {
		return fmt.Sprintf("%s has no tag with a version, which Talos %s wants", ref, talos), instead
	}
	return fmt.Sprintf("%s: %v: it takes Kubernetes %s to %s", ref, err, oldest, newest), instead
}

// KubernetesRange gives the oldest and the newest Kubernetes minor that a Talos version takes: v1.32, v1.37.
func KubernetesRange(talos string) (oldest, newest string) {
	t, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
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
	criPart   = "/etc/cri/conf.d/20-customization.part" // what containerd of Kubernetes reads beside its own config
	manifests = "/etc/kubernetes/manifests"
)

// fileProblems lists the files that stop a node at each boot: Talos writes them one by one, waits 35 minutes for a better
// config when one fails, and reboots (WriteUserFiles in v1alpha1_sequencer_tasks.go, the same from v1.6 to v1.14).
func fileProblems(files []*v1alpha1.MachineFile, talos string) (out []problem) {
	made := map[string]bool{}
	for _, f := range files {
		if f == nil {
			continue
		}
		if why, instead := fileProblem(f, made, talos); why != "" {
			out = append(out, problem{fmt.Sprintf("file %q: %s: each boot would stop there", f.FilePath, why), instead})
		}
		made[f.FilePath] = true
	}
	return out
}

// CheckFiles refuses a config whose files stop a node at each boot.
func CheckFiles(c config.Provider, talos string) error {
	old := c.RawV1Alpha1()
	if old == nil || old.MachineConfig == nil {
		return nil
	}
	for _, p := range fileProblems(old.MachineConfig.MachineFiles, talos) {
		return fleet.Errorf(fleet.Invalid, "%s", p.text).WithHint("%s", p.instead)
	}
	return nil
}

// fileProblem looks at one file; made are those that stand before it.
func fileProblem(f *v1alpha1.MachineFile, made map[string]bool, talos string) (why, instead string) {
	ops := []string{"create", "append", "overwrite"}
	inVar := strings.HasPrefix(path.Clean("/"+f.FilePath), "/var/")
	documents := !Later("v1.14", talos)
	switch {
	case f.FileOp == "":
		return "it has no op", "write op: create"
	case !slices.Contains(ops, f.FileOp):
		if near := fleet.SimilarWords(strings.ToLower(f.FileOp), ops); len(near) > 0 {
			return fmt.Sprintf("there is no op %q", f.FileOp), "write op: " + near[0]
		}
		return fmt.Sprintf("there is no op %q", f.FileOp), "write op: create, append or overwrite"
	case f.FilePath == "" || strings.HasSuffix(f.FilePath, "/"):
		return "its path names no file", "write path: /var/… with the name of the file at the end"
	case f.FilePath == criPart && made[criPart]:
		return "it is there twice, and Talos takes one", twoCustomizations(documents)
	case f.FilePath == criPart && documents && f.FileOp != "create":
		return "Talos v1.14 and newer have no such file to " + f.FileOp, "write op: create"
	case f.FilePath == criPart, path.Dir(f.FilePath) == manifests:
		return "", ""
	case !inVar && f.FileOp == "create":
		return "Talos creates files below /var only", outsideVar(f.FilePath, documents)
	case inVar && f.FileOp != "create" && !made[f.FilePath]:
		return "there is nothing to " + f.FileOp + " on a new node, whose /var is empty", "write op: create, with all of its content"
	}

	return "", ""
}

func twoCustomizations(documents bool) string {
	if documents {
		return "write a document CRICustomizationConfig for each instead, with a name and content: all of them count"
	}
	return "put the contents of both into one: later lists and tables go below the earlier ones"
}

// outsideVar says what to write instead of a file that cannot be created where it is to be.
func outsideVar(file string, documents bool) string {
	name, etc := strings.CutPrefix(path.Clean("/"+file), "/etc/")
	switch {
	case strings.HasPrefix(name, "cri/") && documents:
		return "settings of containerd are a document CRICustomizationConfig with name and content"
	case strings.HasPrefix(name, "cri/"):
		return "settings of containerd go to " + criPart
	case etc && documents && ownEtcFile(name):
		return "files in /etc are a document EtcFileConfig with name: " + name + ", mode and contents; or write path: /var/etc/" + name
	}
	return "write path: /var" + path.Clean("/"+file) + ", and have what reads it look there"
}

// ownEtcFile says whether Talos leaves a file below /etc to its user.
func ownEtcFile(name string) bool {
	_, err := runtime.NewEtcFileConfigV1Alpha1(name).Validate(metal{})
	return err == nil
}
